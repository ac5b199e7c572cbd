/**
 * Transactions, between their coordinator and the leaders of partitions.
 *
 * | method | request | reply |
 * | ------ | ------- | ----- |
 * | 27 end transactions | {@link END} | for each: 0 (1) if the node doesn't lead the segment, or 1 (1) and an answer as to an append |
 * | 28 describe producers | {@link PRODUCERS} | 0 (1) for the same, or 1 (1) and the producers |
 *
 * @module
 */

import { bigU64, bool, list, mapped, orNull, string, struct, u32, u64 } from "../../world/mod.ts";
import {
  type ErrorCode,
  errorCodeOf,
  type OpenTransaction,
  type ProducerDescription,
  type TransactionalWrite,
  type TransactionEnd,
  TransactionEndingError,
  type TransactionPartitions,
  wireMessage,
} from "../common/mod.ts";
import type { AskCoordinator, BatchAnswer, SegmentTarget } from "../replication/mod.ts";
import { ask, type NodeCall } from "../rpc/mod.ts";
import { batchAnswer } from "./routing/messages.ts";
import { isNotLeading, type Routes } from "./routing/routes.ts";

/** Ends in one call. */
const ENDS_MAX = 4096;

/** What the coordinator says about the producer itself. After anything else the producer tries again. */
const REFUSALS: ReadonlySet<ErrorCode> = new Set([
  "forbidden",
  "invalidTransactionState",
  "producerFenced",
  "refused",
  "shareFull",
  "tooLarge",
  "transactionEnding",
  "unknownProducer",
]);

/** An end, for the leader of this segment. */
type EndRequest = TransactionEnd & Omit<SegmentTarget, "generation">;

/** Ends transactions. An answer is `null` if the node doesn't lead the segment, and 0 if it is done. */
export const END: Readonly<NodeCall<readonly EndRequest[], (BatchAnswer | null)[]>> = {
  method: "endTransactions",
  request: list(struct<EndRequest>({
    partition: string,
    bornSegment: u32,
    segment: u32,
    producerId: bigU64,
    producerEpoch: u32,
    transaction: bigU64,
    isCommit: bool,
  })),
  reply: list(orNull(batchAnswer)),
};

/** Asks for the producers of a partition. */
export const PRODUCERS: Readonly<NodeCall<SegmentTarget, ProducerDescription[] | null>> = {
  method: "describeProducers",
  request: struct({ partition: string, segment: u32 }),
  reply: orNull(list(struct<ProducerDescription>({
    producerId: bigU64,
    producerEpoch: u32,
    lastSequence: mapped(u32, { from: (last: number) => last + 1, to: (next) => next - 1 }),
    silentMs: u64,
    transaction: bigU64,
    openFrom: orNull(u64),
    openMs: u64,
  }))),
};

/** Ends that travel to a node together. */
interface EndCall {
  readonly ends: EndRequest[];
  readonly answers: Promise<(BatchAnswer | null)[]>;
}

/** One per node. */
export class TransactionRouter implements TransactionPartitions {
  readonly #routes: Routes;
  /** By node: the call that the next microtask sends. */
  readonly #calls: Map<number, EndCall> = new Map();

  constructor(routes: Routes) {
    this.#routes = routes;
  }

  async end(end: TransactionEnd): Promise<void> {
    const routes = this.#routes;
    if (routes.isDeleted(end)) return;
    try {
      await routes.callLeader(end.partition, async ({ leader, number: segment }) => {
        if (routes.isDeleted(end)) return true;
        // This node's metadata still has an earlier topic of that name.
        if (segment < end.bornSegment) return null;
        const request = { ...end, segment };
        const answer =
          await (leader === routes.nodeId ? endHere(routes, request) : this.#send(leader, request));
        if (answer instanceof Error) throw answer;
        return answer === null ? null : true;
      });
    } catch (error) {
      if (!routes.isDeleted(end)) throw error;
    }
  }

  async #send(node: number, end: EndRequest): Promise<BatchAnswer | null> {
    const known = this.#calls.get(node);
    const call = known !== undefined && known.ends.length < ENDS_MAX
      ? known
      : this.#beginCall(node);
    const index = call.ends.push(end) - 1;
    return (await call.answers)[index] ?? null;
  }

  #beginCall(node: number): EndCall {
    const ends: EndRequest[] = [];
    const answers = Promise.resolve().then(() => {
      this.#calls.delete(node);
      return ask(this.#routes.peers, node, END, ends);
    });
    const call = { ends, answers };
    this.#calls.set(node, call);
    return call;
  }

  producers(partition: string): Promise<ProducerDescription[]> {
    const routes = this.#routes;
    return routes.callLeader(partition, ({ leader, number: segment }, timeoutMs) => {
      const target = { partition, segment };
      if (leader === routes.nodeId) return producersHere(routes, target);
      return ask(routes.peers, leader, PRODUCERS, target, timeoutMs);
    }, { isRead: true });
  }

  oldestOpenHere(): OpenTransaction[] {
    const open: OpenTransaction[] = [];
    for (const [partition, led] of this.#routes.segments.allLed) {
      if (led.transactions.undecidedFrom === null) continue;
      const oldest = led.batches.describeOldest();
      const known = this.#routes.partitionNow(partition);
      if (oldest === null || known === undefined) continue;
      const place = { partition, bornSegment: known.bornSegment, endOffset: led.committedEnd };
      open.push({ ...oldest, ...place, openFrom: oldest.openFrom! });
    }
    return open;
  }
}

/** Answers {@link END}. */
export function endAllHere(
  routes: Routes,
  ends: readonly EndRequest[],
): Promise<(BatchAnswer | null)[]> {
  return Promise.all(ends.map((end) => endHere(routes, end)));
}

/** Never rejects. */
async function endHere({ segments }: Routes, end: EndRequest): Promise<BatchAnswer | null> {
  const led = segments.led(end.partition);
  if (led?.number !== end.segment) return null;
  try {
    await led.batches.end(end);
    return 0;
  } catch (error) {
    return isNotLeading(error) ? null : error as Error;
  }
}

/** Answers {@link PRODUCERS}. */
export async function producersHere(
  { segments }: Routes,
  { partition, segment }: SegmentTarget,
): Promise<ProducerDescription[] | null> {
  const led = segments.led(partition);
  return led?.number === segment && led.writer.hasLease ? await led.batches.describe() : null;
}

/** How the leader of a partition asks the coordinator for the batches of a request. */
export function joinFor(
  routes: Routes,
  partition: string,
  write: TransactionalWrite,
): AskCoordinator {
  const bornSegment = routes.partitionNow(partition)?.bornSegment ?? 0;
  return ({ producerEpoch, producerId }) =>
    routes.joinTransaction({ ...write, partition, bornSegment, producerId, producerEpoch }).catch(
      (error) => {
        if (REFUSALS.has(errorCodeOf(error))) throw error;
        throw new TransactionEndingError(
          `the coordinator can't be asked now: ${wireMessage(error)}`,
        );
      },
    );
}
