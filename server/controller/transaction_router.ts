/**
 * Routes the transaction coordinator's requests to partition leaders: writing markers and
 * describing producers.
 *
 * @module
 */

import { bigU64, bool, list, orNull, string, struct, u32 } from "../../world/mod.ts";
import type {
  OpenTransaction,
  ProducerDescription,
  TransactionEnd,
  TransactionPartitions,
} from "../common/mod.ts";
import type { BatchResult, SegmentTarget } from "../replication/mod.ts";
import { binary, defineService, type Endpoints, jsonWithBigints, rpc, serve } from "../rpc/mod.ts";
import { batchResult } from "./routing/messages.ts";
import { ifLeading, isNotLeading, type Routes } from "./routing/routes.ts";

/** Maximum number of transaction markers per RPC. */
const MARKERS_MAX = 4096;

/** A request to the leader of a segment to write a transaction marker. */
type MarkerRequest = TransactionEnd & Omit<SegmentTarget, "generation">;

/** A `null` result means that the node is not the segment's leader. */
export const MARKER_RPC = defineService("partitions", {
  /** The result for a marker is 0 on success. */
  endTransactions: rpc<readonly MarkerRequest[], (BatchResult | null)[]>({
    request: binary(list(struct<MarkerRequest>({
      partition: string,
      topicEpoch: u32,
      segment: u32,
      producerId: bigU64,
      producerEpoch: u32,
      transaction: bigU64,
      isCommit: bool,
    }))),
    response: binary(list(orNull(batchResult))),
  }),
  describeProducers: rpc<SegmentTarget, ProducerDescription[] | null>({
    response: jsonWithBigints(),
    isIdempotent: true,
  }),
});

/** Serves {@link MARKER_RPC}. */
export function serveMarkers(routes: Routes): Endpoints {
  return serve(MARKER_RPC, {
    endTransactions: (ends) => Promise.all(ends.map((end) => endAsLeader(routes, end))),
    describeProducers: (target) => ifLeading(describeAsLeader(routes, target)),
  });
}

/** A batch of marker requests for one node. */
interface MarkerBatch {
  readonly ends: MarkerRequest[];
  readonly results: Promise<(BatchResult | null)[]>;
}

/**
 * Sends transaction markers to partition leaders, batched per node. Called by the transaction
 * coordinator.
 */
export class TransactionRouter implements TransactionPartitions {
  readonly #routes: Routes;
  /** The batch for each node that the next microtask sends. */
  readonly #calls: Map<number, MarkerBatch> = new Map();

  constructor(routes: Routes) {
    this.#routes = routes;
  }

  async end(end: TransactionEnd): Promise<void> {
    const routes = this.#routes;
    if (routes.isDeleted(end)) return;
    try {
      await routes.callLeader(end.partition, async ({ leader, number: segment }) => {
        if (routes.isDeleted(end)) return true;
        // Local metadata is stale: it still has an earlier topic with the same name.
        if (segment < end.topicEpoch) return null;
        const request = { ...end, segment };
        const result =
          await (leader === routes.nodeId
            ? endAsLeader(routes, request)
            : this.#send(leader, request));
        if (result instanceof Error) {
          throw result;
        }
        return result === null ? null : true;
      });
    } catch (error) {
      if (!routes.isDeleted(end)) throw error;
    }
  }

  async #send(node: number, end: MarkerRequest): Promise<BatchResult | null> {
    const open = this.#calls.get(node);
    const call = open !== undefined && open.ends.length < MARKERS_MAX ? open : this.#newBatch(node);
    const index = call.ends.push(end) - 1;
    return (await call.results)[index] ?? null;
  }

  #newBatch(node: number): MarkerBatch {
    const ends: MarkerRequest[] = [];
    const results = Promise.resolve().then(() => {
      this.#calls.delete(node);
      return MARKER_RPC.endTransactions.call(this.#routes.peers, node, ends);
    });
    const call = { ends, results };
    this.#calls.set(node, call);
    return call;
  }

  producers(partition: string): Promise<ProducerDescription[]> {
    const routes = this.#routes;
    return routes.callLeader(partition, ({ leader, number: segment }, timeoutMs) => {
      const target = { partition, segment };
      if (leader === routes.nodeId) return describeAsLeader(routes, target);
      return MARKER_RPC.describeProducers.call(routes.peers, leader, target, { timeoutMs });
    }, { isRead: MARKER_RPC.describeProducers.isIdempotent });
  }

  /** Returns the oldest known open transaction of each partition that this node leads. */
  oldestOpenLocally(): OpenTransaction[] {
    const open: OpenTransaction[] = [];
    for (const [partition, led] of this.#routes.segments.allLeaderSegments) {
      if (led.transactions.firstUnstableOffset === null) continue;
      const oldest = led.batches.describeOldest();
      const info = this.#routes.partitionNow(partition);
      if (oldest === null || info === undefined) continue;
      const position = { partition, topicEpoch: info.topicEpoch, endOffset: led.highWatermark };
      open.push({ ...oldest, ...position, openFrom: oldest.openFrom! });
    }
    return open;
  }
}

/** Writes a marker as the leader. Returns errors instead of rejecting. */
async function endAsLeader({ segments }: Routes, end: MarkerRequest): Promise<BatchResult | null> {
  const led = segments.leaderSegment(end.partition);
  if (led?.number !== end.segment) return null;
  try {
    await led.batches.end(end);
    return 0;
  } catch (error) {
    return isNotLeading(error) ? null : error as Error;
  }
}

async function describeAsLeader(
  { segments }: Routes,
  { partition, segment }: SegmentTarget,
): Promise<ProducerDescription[] | null> {
  const led = segments.leaderSegment(partition);
  return led?.number === segment && led.writer.hasLease ? await led.batches.describe() : null;
}
