/**
 * Writes terabytes of sealed logs into a data directory within seconds, using the production
 * encoders.
 *
 * ⚠ The frames are holes in sparse files, and fail their checksums. Run nodes with
 * `WALRUS_SCRUB_BYTES_PER_SECOND=0`.
 *
 * @module
 */

import * as fs from "node:fs";
import { ColdBatch, ColdList } from "../../../storage/cold/mod.ts";
import { openDisk } from "../../../storage/disk/mod.ts";
import {
  alignExtent,
  CHECKPOINT_NAMES,
  dataFileName,
  dataFileNumber,
  DEFAULT_LIMITS,
  encodeCheckpoint,
  encodeFileFooter,
  encodeLog,
  type LogImage,
  newLogImage,
  type StoreImage,
} from "../../../storage/layout/mod.ts";
import { type Crc32c, openLogStore } from "../../../storage/mod.ts";
import { readCheckpoint } from "../../../storage/recovery/mod.ts";
import { assert, type Clock, type Disk, type Random } from "../../../world/mod.ts";
import { RealClock, RealRandom } from "../../../world/real/mod.ts";

/**
 * Number of logs that appear to have been written concurrently. Their extents are interleaved in
 * the files.
 */
const CONCURRENT_LOGS = 50;
const FIRST_EXTENT_BYTES = 64 * 1024;
const BATCH_BYTES = 8 << 20;

/** One sealed log. It has no control records, so each position is a message. */
export interface SealedLog {
  name: string;
  positions: number;
  /** Payload size, in bytes. */
  bytes: number;
}

/** Statistics about the written logs. */
export interface SealedLogsSummary {
  files: number;
  extents: number;
  /** Size of each copy of the cold list. */
  coldListBytes: number;
}

/** A real or a simulated data directory. */
export interface SealedLogsTarget {
  readonly disk: Disk;
  readonly crc: Crc32c;
  readonly clock: Clock;
  readonly random: Random;
  /** Creates a sparse file that contains only its footer. */
  readonly putFile: (name: string, end: { offset: number; footer: Uint8Array }) => void;
}

/**
 * Adds cold logs to the log store in `directory`, and creates the store if necessary. An existing
 * store must not be in use, must have been closed cleanly, and must have no cold logs yet.
 */
export async function writeSealedLogs(
  directory: string,
  logs: Iterable<SealedLog>,
): Promise<SealedLogsSummary> {
  const disk = await openDisk({ directory });
  const putFile: SealedLogsTarget["putFile"] = (name, { footer, offset }) => {
    const fd = fs.openSync(`${directory}/${name}`, "wx", 0o600);
    fs.writeSync(fd, footer, 0, footer.length, offset);
    fs.closeSync(fd);
  };
  const world = { disk, crc: disk.crc32c, clock: new RealClock(), random: new RealRandom() };
  return await writeSealedLogsTo({ ...world, putFile }, logs).finally(() => disk.close());
}

/** Like {@link writeSealedLogs}, but for any disk. The caller closes the disk. */
export async function writeSealedLogsTo(
  target: SealedLogsTarget,
  logs: Iterable<SealedLog>,
): Promise<SealedLogsSummary> {
  const { crc, disk } = target;
  const image = await cleanImageOf(target);
  const numbers = (await disk.list()).map(({ name }) => dataFileNumber(name) ?? 0);
  const files = new SparseFiles(target.putFile, { image, firstNumber: Math.max(...numbers) + 1 });
  const list = await ColdList.create(disk, { generation: 1, key: { crc, salt: image.salt } });
  let batch = new ColdBatch(list);
  for (const group of groupsOf(logs)) {
    for (const log of files.place(group)) batch.add((out) => encodeLog(out, log));
    if (batch.out.lengthBytes < BATCH_BYTES) continue;
    await list.append(disk, batch);
    batch = new ColdBatch(list);
  }
  await list.append(disk, batch);
  files.endFile();
  const { lengthBytes, records } = list;
  const live = new Uint8Array(Math.ceil(records / 8)).fill(0xff);
  const coldList = { generation: 1, lengthBytes, records, live };
  for (const sequence of [image.sequence + 1, image.sequence + 2]) {
    const name = CHECKPOINT_NAMES[sequence % CHECKPOINT_NAMES.length]!;
    await disk.writeSmall(name, encodeCheckpoint({ ...image, sequence, coldList }, crc));
  }
  return { files: files.count, extents: files.extents, coldListBytes: lengthBytes };
}

async function cleanImageOf(target: SealedLogsTarget): Promise<StoreImage> {
  const found = await readCheckpoint(target.disk, target.crc);
  if (found === null) {
    await (await openLogStore(target)).close();
    return await cleanImageOf(target);
  }
  assert(found.image.isClean, "the store was closed");
  assert(found.image.coldList === undefined, "the store has no cold logs yet");
  return found.image;
}

function* groupsOf(logs: Iterable<SealedLog>): Generator<SealedLog[]> {
  const group: SealedLog[] = [];
  for (const log of logs) if (group.push(log) === CONCURRENT_LOGS) yield group.splice(0);
  yield group;
}

/**
 * Fills data files of the maximum size with extents. As in a real log store, a log's extents double
 * in size.
 */
class SparseFiles {
  count = 0;
  extents = 0;
  readonly #putFile: SealedLogsTarget["putFile"];
  readonly #image: StoreImage;
  #number: number;
  #start = 0;

  constructor(
    putFile: SealedLogsTarget["putFile"],
    options: { image: StoreImage; firstNumber: number },
  ) {
    this.#putFile = putFile;
    this.#image = options.image;
    this.#number = options.firstNumber;
  }

  /** Assigns each log an id from the store's image, and allocates its extents. */
  place(group: readonly SealedLog[]): LogImage[] {
    const logs = group.map(({ bytes, name, positions }): LogImage => ({
      ...newLogImage(this.#image.nextLogId++, name, null),
      knownEnd: { position: positions, offset: positions, payload: bytes },
    }));
    for (let growing = logs; growing.length > 0;) {
      growing = growing.filter((log) => this.#maybeAddExtent(log));
    }
    return logs;
  }

  endFile(): void {
    if (this.#start === 0) return;
    const number = this.#number++;
    const footer = encodeFileFooter({ number, storeId: this.#image.storeId });
    this.#putFile(dataFileName(number), { offset: this.#start, footer });
    this.count++;
    this.#start = 0;
  }

  #maybeAddExtent({ extents, knownEnd: known }: LogImage): boolean {
    const { extentBytesMax, fileBytesMax } = DEFAULT_LIMITS;
    const last = extents.at(-1);
    const payload = last === undefined ? 0 : last.first.payload + last.sizeBytes;
    if (payload >= known.payload) return false;
    const wanted = Math.min(Math.max(FIRST_EXTENT_BYTES, payload), extentBytesMax);
    const sizeBytes = Math.min(
      wanted,
      alignExtent(known.payload - payload),
      fileBytesMax - this.#start,
    );
    const position = Math.floor(known.position * (payload / known.payload));
    extents.push({
      fileNumber: this.#number,
      start: this.#start,
      sizeBytes,
      journalEpoch: 1,
      generation: ++this.extents,
      first: { position, offset: position, payload },
      usedBytes: sizeBytes,
      lastControl: -1,
      hasStaleTail: false,
    });
    this.#start += sizeBytes;
    if (this.#start === fileBytesMax) this.endFile();
    return true;
  }
}
