import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { loopbackPeers } from "../../../tests/helpers/rpc/mod.ts";
import {
  InvalidTransactionStateError,
  ProducerFencedError,
  type TransactionEnd,
} from "../../common/mod.ts";
import type { SegmentInfo } from "../../metadata/mod.ts";
import type { Attempt } from "../../controller/mod.ts";
import {
  serveTransactions,
  TransactionCalls,
  type TransactionCallsDeps,
} from "./transaction_calls.ts";

/** Exceeds `Number.MAX_SAFE_INTEGER`. */
const TRANSACTION = 2n ** 60n + 1n;
const PRODUCER = { producerId: 7n, epoch: 3 };

/**
 * Returns node 1, whose partition has an open transaction. Node 2 coordinates the given
 * transactions.
 */
function callsWith(
  tracked: readonly bigint[],
): { calls: TransactionCalls; ends: TransactionEnd[] } {
  const ends: TransactionEnd[] = [];
  const idOf = (transaction: bigint) =>
    Promise.resolve(tracked.includes(transaction) ? "id" : null);
  const abort = (id: string) => Promise.resolve(id === "open");
  const coordinator = fake<TransactionCallsDeps["coordinator"]>({ idOf, abort });
  const deps = {
    coordinator,
    partitions: {
      producers: () =>
        Promise.resolve([{
          producerId: 7n,
          producerEpoch: 3,
          transaction: TRANSACTION,
          openFrom: 0,
        }]),
      end: (end: TransactionEnd) => {
        ends.push(end);
        return Promise.resolve();
      },
    },
    routes: {
      nodeId: 1,
      mustFindPartition: () => Promise.resolve({ topicEpoch: 1 }),
      callLeader: (_: string, attempt: Attempt<unknown>) =>
        attempt({ number: 1, leader: 2 } as SegmentInfo, 1000),
      peers: loopbackPeers(() => serveTransactions(coordinator)),
    },
  };
  const calls: TransactionCalls = new TransactionCalls(fake<TransactionCallsDeps>(deps));
  return { calls, ends };
}

Deno.test("TransactionCalls.abortHanging() aborts a transaction that the coordinator doesn't track", async () => {
  const { calls, ends } = callsWith([TRANSACTION - 1n]);
  await assert.rejects(calls.abortHanging("t", { ...PRODUCER, epoch: 2 }), ProducerFencedError);
  const other = { ...PRODUCER, producerId: 8n };
  await assert.rejects(calls.abortHanging("t", other), InvalidTransactionStateError);
  await calls.abortHanging("t", PRODUCER);
  assert.deepEqual(ends.map(({ isCommit, transaction }) => [transaction, isCommit]), [[
    TRANSACTION,
    false,
  ]]);
});

Deno.test("TransactionCalls.abortHanging() rejects a transaction that may be committed elsewhere", async () => {
  const { calls, ends } = callsWith([TRANSACTION]);
  await assert.rejects(calls.abortHanging("t", PRODUCER), /is not hanging/);
  assert.deepEqual(ends, []);
});

Deno.test("TransactionCalls.abort() fails if it aborts nothing, so that the audit log says so", async () => {
  const { calls } = callsWith([]);
  await calls.abort("open");
  await assert.rejects(calls.abort("committed"), InvalidTransactionStateError);
});
