/**
 * Reads the complete client-visible state of a cluster.
 *
 * @module
 */

import { errorCodeOf } from "../../../server/common/mod.ts";
import { isInternal, leaderEpochOf, type PartitionInfo } from "../../../server/metadata/mod.ts";
import { sleep } from "../../../world/mod.ts";
import type { ObservedCluster, ObservedMessage, ObservedPartition } from "./checks.ts";
import { BILLING, JOBS, ORDERS, QUEUE, read, take } from "./clients.ts";
import { type BucketHistory, catalogOf, textOf } from "./history.ts";
import type { Site } from "./site.ts";
import { committedOffset } from "../clients/committed_offset.ts";

const PAUSE_MS = 10;

/**
 * Reads the state. `mayHaveHoles` skips unreadable segments. `readsQueue` acquires all available
 * orders.
 */
export function observeCluster(
  site: Site,
  history: BucketHistory,
  { readsQueue = true, mayHaveHoles = false }: { readsQueue?: boolean; mayHaveHoles?: boolean },
): Promise<ObservedCluster> {
  const { metadata, random } = site;
  const readAll = async (): Promise<ObservedCluster> => {
    const catalog = catalogOf(metadata);
    const all = [...metadata.partitions.values()].filter(({ name }) => !isInternal(name));
    const cursor = metadata.partitions.get(ORDERS)?.cursor ?? 0;
    const found = await Promise.all(
      all.map((each) => readPartition(site, each, { history, mayHaveHoles })),
    );
    const partitions = new Map(found.map((each, at) => [all[at]!.name, each]));
    const positions = new Map<string, number>();
    for (const { name, source } of [...JOBS, { name: BILLING, source: ORDERS }]) {
      if (!partitions.has(source)) continue;
      const offset = await site.insist(random, (broker) => committedOffset(broker, name, source));
      positions.set(name, offset ?? 0);
    }
    const hasQueue = readsQueue && !mayHaveHoles && metadata.queues.byId.size > 0;
    return { catalog, cursor, partitions, positions, queue: hasQueue ? await drain(site) : null };
  };
  return site.settle("everything is read", readAll());
}

async function readPartition(
  site: Site,
  partition: PartitionInfo,
  { history, mayHaveHoles }: { history: BucketHistory; mayHaveHoles: boolean },
): Promise<ObservedPartition> {
  const { topicEpoch, name, segments } = partition;
  const { random } = site;
  const offsets = await site.insist(random, (broker) => broker.listOffsets(name));
  const messages = new Map<number, ObservedMessage>();
  for (let offset = offsets.logStartOffset; offset < offsets.lastStableOffset;) {
    const found = await site.insist(
      random,
      (broker) =>
        read(broker, name, offset).catch((error) => {
          if (errorCodeOf(error) === "offsetOutOfRange") return null;
          if (errorCodeOf(error) !== "corrupt") throw error;
          if (!mayHaveHoles) site.fail(`${name} can't be read at ${offset}: ${error.message}`);
          const behind = segments.find(({ baseOffset }) => baseOffset > offset)!;
          return { messages: [], next: behind.baseOffset };
        }),
    );
    // Retention has deleted it in the meantime.
    if (found === null) return await readPartition(site, partition, { history, mayHaveHoles });
    for (const message of found.messages) {
      messages.set(message.offset, { text: textOf(message), sent: history.find(message) });
    }
    if (found.next === offset) await sleep(site.clock, PAUSE_MS);
    offset = found.next;
  }
  const { highWatermark: next, lastStableOffset: stable, logStartOffset: first, ...rest } = offsets;
  return {
    ...rest,
    first,
    next,
    stable,
    topicEpoch,
    leaderEpoch: leaderEpochOf(partition),
    messages,
  };
}

/** Acquires all messages that the queue delivers. */
export async function drain(site: Site): Promise<NonNullable<ObservedCluster["queue"]>> {
  const wanted = { holder: "checker", count: 1000 };
  for (const free: number[] = [];;) {
    const taken = await site.insist(site.random, (broker) => take(broker, wanted));
    free.push(...taken);
    if (taken.length > 0) continue;
    const [report] = await site.insist(site.random, ({ queues }) => queues.reports([QUEUE]));
    if (report!.available + report!.unavailable === 0) return { free, delayed: report!.delayed };
    await sleep(site.clock, PAUSE_MS);
  }
}
