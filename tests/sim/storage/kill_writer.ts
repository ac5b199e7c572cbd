/**
 * Appends to a store until it is killed, even if the disk is full or has failed. Prints the
 * acknowledged end of each topic as `TOPIC INDEX`, and `failed` when the store stops accepting
 * appends. Arguments: the directory, and the backend (`auto` or `file`).
 *
 * @module
 */

import { setTimeout as delay } from "node:timers/promises";
import { openDisk } from "../../../storage/disk/mod.ts";
import { DiskFullError, openLogStore, RecordBatchBuilder } from "../../../storage/mod.ts";
import { DiskError } from "../../../world/mod.ts";
import { RealClock, RealRandom } from "../../../world/real/mod.ts";

const TOPICS = 5;
const BATCH_MAX = 4;
/** Older records are trimmed, so that a small disk suffices for any duration. */
const RECORDS_MAX = 10_000;
const FULL_RETRY_MS = 5;

const encoder = new TextEncoder();
const [directory, backend] = Deno.args;
const disk = await openDisk({ directory: directory!, disableUring: backend === "file" });
const world = { disk, clock: new RealClock(), random: new RealRandom(), crc: disk.crc32c };
const store = await openLogStore(world, {
  limits: {
    fileBytesMin: 1 << 20,
    extentBytesMax: 1 << 18,
    extentWriteBytesMin: 8192,
    bypassLogBytesMin: 1024,
    bypassCycleBytesMin: 2048,
    bypassSampleCommits: 4,
    singleLogBytesMin: 32 * 1024,
    checkpointEveryJournalBytesMin: 65536,
  },
}).catch((error) => {
  // Linux 7.3 fails reads of a range whose write was lost, until the file system is remounted
  // (docs/internals/crash-recovery.md).
  if (!(error instanceof DiskError && error.op === "read" && error.code === "Io")) throw error;
  return reportFailure();
});

/**
 * Reports a store failure. The process stays alive like a node, and operations in flight continue.
 */
function reportFailure(): Promise<never> {
  Deno.stdout.writeSync(encoder.encode("failed\n"));
  return new Promise(() => setInterval(() => {}, 1000));
}

async function write(topic: number): Promise<never> {
  const log = store.get(`t${topic}`) ?? store.create(`t${topic}`);
  const batch = new RecordBatchBuilder();
  for (;;) {
    const index = log.endPosition;
    batch.clear();
    const count = 1 + index % BATCH_MAX;
    for (let at = 0; at < count; at++) {
      const text = `${topic} ${index + at} ${"k".repeat((index + at) % 900)}`;
      batch.add(encoder.encode(text));
    }
    try {
      await log.append(batch);
      Deno.stdout.writeSync(encoder.encode(`${topic} ${index + count}\n`));
      if (index - log.startPosition > RECORDS_MAX) await log.trimHead(index - RECORDS_MAX / 2);
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      await delay(FULL_RETRY_MS);
    }
  }
}

await Promise.all(Array.from({ length: TOPICS }, (_, topic) => write(topic))).catch((error) => {
  if (store.failure === null) throw error;
  return reportFailure();
});
