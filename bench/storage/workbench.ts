/**
 * A store in its own folder, with clients that keep many appends waiting.
 *
 * @module
 */

import { RealClock, RealRandom } from "../../world/real/mod.ts";
import { openDisk, type RealDisk } from "../../storage/disk/mod.ts";
import { type Durability, type Log, type LogStore, openLogStore } from "../../storage/mod.ts";
import { type RecordBatch, RecordBatchBuilder } from "../../storage/common/mod.ts";

/** Options of a measurement. */
export interface WorkbenchOptions {
  /** Temporary folders are created in here. */
  directory: string;
  /** Time after which a row stops. */
  seconds: number;
  disableUring: boolean;
  /** Size of the sustained rows and of the large reopening. */
  gigabytes: number;
}

/** The result of a row. */
export interface Measured {
  row: string;
  entries: number;
  payloadBytes: number;
  seconds: number;
  /** Latencies of one operation in milliseconds; 0: not measured. */
  p50Ms: number;
  p99Ms: number;
  p999Ms: number;
  /** The highest p99.9 of all stretches of a gigabyte; 0: not measured. */
  worstP999Ms: number;
  /** Bytes of files per byte of payload. */
  diskPerByte: number;
  note: string;
}

/** Number of batches that are made beforehand, so that making them is not measured. */
const BATCHES = 64;
/** One in so many operations is timed. */
const SAMPLE_EVERY = 16;
/** Long rows report the worst stretch of so many payload bytes. */
const STRETCH_BYTES = 1e9;

/** One store to measure. */
export class Workbench {
  readonly options: WorkbenchOptions;
  readonly directory: string;
  store!: LogStore;
  #disk!: RealDisk;
  readonly #durability: Durability;

  private constructor(options: WorkbenchOptions, directory: string, durability: Durability) {
    this.options = options;
    this.directory = directory;
    this.#durability = durability;
  }

  static async open(options: WorkbenchOptions, durability: Durability): Promise<Workbench> {
    await Deno.mkdir(options.directory, { recursive: true });
    const directory = await Deno.makeTempDir({ dir: options.directory });
    const bench = new Workbench(options, directory, durability);
    await bench.openStore();
    return bench;
  }

  /** Returns how long it took, in milliseconds. */
  async openStore(): Promise<number> {
    const startMs = performance.now();
    const { disableUring } = this.options;
    this.#disk = await openDisk({ directory: this.directory, disableUring });
    const world = { disk: this.#disk, clock: new RealClock(), random: new RealRandom() };
    this.store = await openLogStore({ ...world, crc: this.#disk.crc32c }, {
      durability: this.#durability,
    });
    return performance.now() - startMs;
  }

  async closeStore(): Promise<void> {
    await this.store.close();
    await this.#disk.close();
  }

  async remove(): Promise<void> {
    await this.closeStore();
    await Deno.remove(this.directory, { recursive: true });
  }

  logs(count: number): Log[] {
    return Array.from({ length: count }, (_, index) => {
      const name = `log ${index}`;
      return this.store.get(name) ?? this.store.create(name);
    });
  }

  /** Batches of `perBatch` entries with 500 to 1024 random bytes each, or `sizeBytes`. */
  batches(perBatch: number, sizeBytes?: number): RecordBatch[] {
    return Array.from({ length: BATCHES }, (_, index) => {
      const builder = new RecordBatchBuilder();
      for (let at = 0; at < perBatch; at++) {
        const size = sizeBytes ?? 500 + (index * 7919 + at * 104729) % 525;
        const payload = new Uint8Array(size);
        for (let from = 0; from < size; from += 65536) {
          crypto.getRandomValues(payload.subarray(from, Math.min(size, from + 65536)));
        }
        builder.add(payload);
      }
      return builder.copy();
    });
  }

  /** Keeps `waiting` appends in flight, over all logs in turn, until the time is over or `bytesMax` is reached. */
  async append(
    row: string,
    work: {
      logs: Log[];
      waiting: number;
      batches: RecordBatch[];
      bytesMax?: number;
      note?: string;
    },
  ): Promise<Measured> {
    const { logs, waiting, batches, bytesMax = Infinity } = work;
    const samples: number[] = [];
    /** Index in `samples` at which each stretch ends. */
    const stretchEnds: number[] = [];
    let entries = 0, payloadBytes = 0, isOver = false;
    const timer = bytesMax === Infinity
      ? setTimeout(() => isOver = true, this.options.seconds * 1000)
      : undefined;
    const startMs = performance.now();
    await Promise.all(Array.from({ length: waiting }, async (_, client) => {
      for (let turn = client; !isOver; turn += waiting) {
        const batch = batches[turn % BATCHES]!;
        const isTimed = entries % SAMPLE_EVERY === 0;
        const fromMs = isTimed ? performance.now() : 0;
        await logs[turn % logs.length]!.append(batch);
        if (isTimed) samples.push(performance.now() - fromMs);
        entries += batch.count;
        payloadBytes += batch.bytes.length - 4 * batch.count;
        if (payloadBytes >= (stretchEnds.length + 1) * STRETCH_BYTES) {
          stretchEnds.push(samples.length);
        }
        if (payloadBytes >= bytesMax) isOver = true;
      }
    }));
    const seconds = (performance.now() - startMs) / 1000;
    clearTimeout(timer);
    const { fileBytes } = this.store.stats;
    const diskPerByte = fileBytes / payloadBytes;
    const { note = "" } = work;
    const worstP999Ms = worstStretch(samples, stretchEnds);
    const latencies = { ...quantiles(samples), worstP999Ms };
    return { row, entries, payloadBytes, seconds, diskPerByte, note, ...latencies };
  }
}

/** The highest p99.9 of the stretches. The last one includes the remaining samples. 0 if there is only one. */
function worstStretch(samples: number[], ends: readonly number[]): number {
  if (ends.length < 2) return 0;
  let worst = 0;
  for (let index = 0, from = 0; index < ends.length; index++) {
    const end = index === ends.length - 1 ? samples.length : ends[index]!;
    worst = Math.max(worst, quantiles(samples.slice(from, end)).p999Ms);
    from = end;
  }
  return worst;
}

/** Quantiles of latencies in milliseconds. */
export function quantiles(
  samples: number[],
): { p50Ms: number; p99Ms: number; p999Ms: number } {
  const sorted = Float64Array.from(samples).sort();
  const at = (share: number) => sorted[Math.floor(share * (sorted.length - 1))] ?? 0;
  return { p50Ms: at(0.5), p99Ms: at(0.99), p999Ms: at(0.999) };
}
