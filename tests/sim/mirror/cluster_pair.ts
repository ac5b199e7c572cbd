/**
 * Two simulated clusters on one network. The target mirrors the source.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { MirrorSpec, MirrorStatus } from "../../../server/features/mirror/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { type DirectedCluster, directedCluster, STEP_MS_MAX } from "../directed_cluster.ts";
import { CLIENT_PORT } from "../machine.ts";
import type { Shape } from "../shape.ts";
import type { Broker } from "../../../server/broker/mod.ts";
import { NON_MEMBER } from "../../../server/features/groups/mod.ts";

/** The name of the mirror. */
export const MIRROR = "default";

/** Owns both clusters. Its calls run the simulation until they are done. */
export class ClusterPair {
  readonly source: DirectedCluster;
  readonly target: DirectedCluster;

  private constructor(seed: string, nodes: number) {
    this.target = directedCluster(seed, { nodes });
    this.source = directedCluster(`${seed} source`, {
      nodes,
      beside: { ...this.target, hostPrefix: "s" },
    });
  }

  /** Starts the clusters, and creates the source's topic `t`. */
  static async start(
    seed: string,
    { nodes = 1, partitions = 1, sourceShape = {} }: {
      nodes?: number;
      partitions?: number;
      sourceShape?: Partial<Shape>;
    } = {},
  ): Promise<ClusterPair> {
    const pair = new ClusterPair(seed, nodes);
    const { source, target } = pair;
    Object.assign(target.shape, { replicationFactor: nodes, maxSegmentEntries: 12 });
    Object.assign(source.shape, { replicationFactor: nodes, maxSegmentEntries: 20 }, sourceShape);
    await target.start();
    await source.start();
    await source.administer((broker) => broker.createTopic("t", { partitions, settings: {} }));
    return pair;
  }

  /** The spec that copies everything. */
  get spec(): MirrorSpec {
    const bootstrap = this.source.machines.map(({ host }) => `${host}:${CLIENT_PORT}`).join();
    return {
      name: MIRROR,
      bootstrap,
      configFile: "",
      include: ".*",
      exclude: "",
      bytesPerSecond: 0,
      copiesAcls: false,
    };
  }

  async startMirror(changes: Partial<MirrorSpec> = {}): Promise<void> {
    await this.target.administer(({ mirrors }) =>
      mirrors.start({ ...this.spec, ...changes }, { allowsAnonymous: true })
    );
  }

  /** Appends one batch to the source. */
  async produce(partition: string, ...values: string[]): Promise<void> {
    await this.source.administer((broker) =>
      broker.openAppends().append(partition, batchOf(values))
    );
  }

  /** Runs until the mirror's status satisfies the condition, and returns it. */
  async until(isReached: (status: MirrorStatus) => boolean): Promise<MirrorStatus> {
    const { administer, clock } = this.target;
    for (const startMs = clock.nowMs();;) {
      await clock.runFor(1000);
      const [status] = await administer(({ mirrors }) => mirrors.list());
      if (isReached(status!)) return status!;
      assert.ok(clock.nowMs() - startMs < STEP_MS_MAX, JSON.stringify(status));
    }
  }

  /** Waits until the mirror has caught up, and compares the partitions. */
  async assertCopied(...partitions: string[]): Promise<void> {
    await this.until(({ lagMs, lagRecords, problems }) =>
      lagRecords === 0 && lagMs + problems.length === 0
    );
    for (const partition of partitions) {
      assert.deepEqual(
        await readAll(this.target, partition),
        await readAll(this.source, partition),
      );
    }
  }

  finish(): void {
    this.source.finish();
    this.target.finish();
  }
}

/** Returns a batch whose keys are the first letters of its values. */
export function batchOf(
  values: readonly string[],
  options?: Parameters<typeof keyedBatch>[1],
): Uint8Array {
  return keyedBatch(values.map((value) => ({ key: value[0]!, value })), options);
}

/**
 * Returns the committed messages by offset, and the partition's range, as a Kafka consumer sees
 * them.
 */
export async function readAll(
  cluster: DirectedCluster,
  partition: string,
): Promise<{ start: number; end: number; messages: Map<number, string> }> {
  const range = await cluster.administer((broker) => broker.listOffsets(partition));
  const { lastStableOffset: end, logStartOffset: start } = range;
  const messages = new Map<number, string>();
  const client = await cluster.connectKafka();
  for (let offset = start, stalls = 0; offset < end;) {
    const fetched = await client.fetch(partition, offset, { isReadCommitted: true, waitMs: 100 });
    for (const [at, value] of fetched.messages) messages.set(at, value);
    assert.ok(
      fetched.nextOffset > offset || ++stalls < 20,
      `${partition} at ${offset}: ${fetched.status}`,
    );
    offset = fetched.nextOffset;
  }
  return { start, end, messages };
}

/** Commits an offset of a group, by default `g`, as a consumer without membership does. */
export async function commit(
  { groups }: Broker,
  { group = "g", ...position }: { group?: string; partition: string; offset: number },
): Promise<void> {
  await groups.coordinator();
  assert.deepEqual(
    await groups.commit(group, NON_MEMBER, [{ ...position, leaderEpoch: -1, metadata: "" }]),
    [null],
  );
}

/** Returns the committed offset of a group. */
export async function committed(
  cluster: DirectedCluster,
  partition: string,
  group = "g",
): Promise<number | undefined> {
  const found = (await cluster.administer(({ groups }) => groups.fetchOffsets(group, null))).get(
    partition,
  );
  if (found instanceof Error) throw found;
  return found?.offset;
}
