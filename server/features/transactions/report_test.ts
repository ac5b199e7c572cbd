import assert from "node:assert/strict";
import { type OpenTransaction, problemLine } from "../../common/mod.ts";
import type { TransactionReport } from "./mod.ts";
import { transactionProblems, transactionsReport, waitingPartitions } from "./report.ts";

const OPEN: OpenTransaction = {
  partition: "orders/1",
  topicEpoch: 1,
  producerId: 7n,
  producerEpoch: 0,
  transaction: 5n,
  lastSequence: 0,
  silentMs: 0,
  openFrom: 10,
  openMs: 30_000,
  endOffset: 14,
};
const KNOWN: TransactionReport = {
  transactionalId: "billing-1",
  producerId: 7n,
  epoch: 0,
  state: "open",
  owner: "alice",
  timeoutMs: 60_000,
  startedMs: 1000,
  partitions: ["orders/1"],
  groups: [],
};

/**
 * Returns the output of `check`. `isStillOpen` is the result of the second query to the partition.
 */
async function check(known: TransactionReport | null, { isStillOpen = true } = {}) {
  const report = await transactionsReport({
    statuses: [{ openTransactions: waitingPartitions([OPEN]) }],
    calls: {
      list: () => Promise.resolve(known === null ? [] : [known]),
      idOf: () => Promise.resolve(known?.transactionalId ?? null),
      producers: () => Promise.resolve([{ ...OPEN, openFrom: isStillOpen ? 10 : null }]),
    },
    positionsIn: () =>
      Promise.resolve(
        new Map([["mail", 10], ["uncommitted", 11], ["audit", 3], ["past a marker", 9]]),
      ),
    hasMessageAt: (_, offset) => Promise.resolve(offset < 9),
    queuesOf: () => ["senders"],
    wallMs: 32_000,
  });
  return transactionProblems(report).map((each) => `${each.severity}: ${problemLine(each)}`);
}

Deno.test("transactionProblems() names an old transaction, its user, and the blocked groups", async () => {
  assert.deepEqual(await check(KNOWN), [
    "note: the transaction billing-1 of user alice has been open for 31 s: it blocks " +
    "read_committed consumers of orders/1 (groups: mail, past a marker; queues: senders). It times out after 60 s. If its producer is down, run: " +
    "walrus cli transactions abort 7",
  ]);
  assert.match(`${await check({ ...KNOWN, groups: ["g"] })}`, /and holds the offsets of group g\./);
  assert.deepEqual(await check({ ...KNOWN, startedMs: 31_000 }), []);
  assert.match(
    `${await check({ ...KNOWN, state: "committing" })}`,
    /^warning: .* completes when writes to orders\/1 succeed/,
  );
});

Deno.test("transactionsReport() distinguishes a hanging transaction from one that has just completed", async () => {
  assert.match(`${await check(null)}`, /^error: the transaction of producer 7 .* It is hanging/);
  assert.deepEqual(await check(null, { isStillOpen: false }), []);
});
