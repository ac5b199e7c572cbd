import assert from "node:assert/strict";
import {
  ConcurrentTransactionsError,
  InvalidTransactionStateError,
  LimitExceededError,
  ProducerFencedError,
  UnknownProducerError,
} from "../../common/mod.ts";
import {
  type CurrentTime,
  EPOCH_MAX,
  type ProducerEpoch,
  TRANSACTION_PARTS_MAX,
  TransactionalId,
} from "./transactional_id.ts";

const A = { partition: "a", topicEpoch: 1 };
const B = { partition: "b", topicEpoch: 1 };
const COMMIT = { isCommit: true };
const ABORT = { isCommit: false };
const OLD_COMMIT = { isCommit: true, isOldProtocol: true };
const OLD_ABORT = { isCommit: false, isOldProtocol: true };

/** An id with a producer. Producer ids start at 1, and each call gets a distinct time. */
class Started {
  readonly id = TransactionalId.unknown("id");
  #producers = 0n;
  #moments = 0;
  readonly first = this.start();

  get now(): CurrentTime {
    const wallMs = ++this.#moments;
    return {
      wallMs,
      transaction: BigInt(wallMs),
      newProducerId: () => ++this.#producers,
      isOwnProducerId: () => true,
    };
  }

  start(current: ProducerEpoch | null = null): ProducerEpoch {
    const { epoch, producerId } = this.id.start({ timeoutMs: 1000, current }, this.now);
    return { producerId, epoch };
  }

  write(producer: ProducerEpoch, partitions = [A]): bigint {
    return this.id.add(producer, { partitions }, this.now);
  }

  endEverywhere(): void {
    for (const { partition } of this.id.ends()) this.id.onEnded(partition);
  }
}

const epoch = (epoch: number, producerId = 1n) => ({ producerId, epoch });

Deno.test("TransactionalId.start() aborts the open transaction, and fences its producer", () => {
  const it = new Started();
  const transaction = it.write(it.first);
  assert.throws(() => it.start(), ConcurrentTransactionsError);
  assert.deepEqual(it.id.ends(), [
    { ...A, producerId: 1n, producerEpoch: 1, transaction, isCommit: false },
  ]);
  // The old producer can't get an epoch, even between the two steps.
  assert.throws(() => it.id.end(it.first, ABORT, it.now), ProducerFencedError);
  assert.throws(() => it.start(it.first), ProducerFencedError);
  it.endEverywhere();
  assert.deepEqual(it.start(), epoch(2));
  assert.throws(() => it.write(it.first), ProducerFencedError);
  assert.throws(() => it.write(epoch(2, 9n)), UnknownProducerError);
});

Deno.test("TransactionalId.start() bumps a recovering producer's epoch once, despite retries", () => {
  const it = new Started();
  it.write(it.first);
  assert.throws(() => it.start(it.first), ConcurrentTransactionsError);
  it.endEverywhere();
  assert.deepEqual([it.start(it.first), it.start(it.first)], [epoch(1), epoch(1)]);
  // A delayed duplicate of the request doesn't affect the next transaction.
  it.write(epoch(1));
  assert.throws(() => it.start(it.first), ProducerFencedError);
  assert.equal(it.id.saved.state, "open");
});

Deno.test("TransactionalId begins a transaction only after all markers of the previous one are committed", () => {
  const it = new Started();
  const first = it.write(it.first, [A, B]);
  const next = it.id.end(it.first, COMMIT, it.now);
  it.id.onEnded("a");
  assert.throws(() => it.write(next), ConcurrentTransactionsError);
  it.id.onEnded("b");
  assert.ok(it.write(next) > first);
});

Deno.test("TransactionalId.add() retains the partition with the newest topic epoch", () => {
  const it = new Started();
  for (const topicEpoch of [1, 7, 1]) it.write(it.first, [{ ...A, topicEpoch }]);
  it.id.end(it.first, COMMIT, it.now);
  assert.deepEqual(it.id.ends().map(({ topicEpoch }) => topicEpoch), [7]);
});

Deno.test("TransactionalId.end() distinguishes a retry from the next transaction with KIP-890", () => {
  const it = new Started();
  it.write(it.first);
  assert.deepEqual(it.id.end(it.first, COMMIT, it.now), epoch(1));
  assert.deepEqual(it.id.end(it.first, COMMIT, it.now), epoch(1));
  assert.throws(() => it.id.end(it.first, ABORT, it.now), InvalidTransactionStateError);
  it.endEverywhere();
  assert.throws(() => it.id.end(epoch(1), COMMIT, it.now), InvalidTransactionStateError);
  assert.deepEqual(it.id.end(epoch(1), ABORT, it.now), epoch(2));
  it.write(epoch(2));
  assert.throws(() => it.id.end(epoch(1), ABORT, it.now), ProducerFencedError);
  assert.equal(it.id.saved.state, "open");
});

Deno.test("TransactionalId keeps the epoch with the old protocol, and accepts only added partitions", () => {
  const it = new Started();
  assert.throws(() => it.id.end(it.first, OLD_ABORT, it.now), InvalidTransactionStateError);
  const transaction = it.write(it.first);
  assert.equal(it.id.requireOpen(it.first, A), transaction);
  for (const other of [B, { ...A, topicEpoch: 2 }]) {
    assert.throws(() => it.id.requireOpen(it.first, other), InvalidTransactionStateError);
  }
  assert.deepEqual(it.id.end(it.first, OLD_COMMIT, it.now), it.first);
  assert.throws(() => it.id.requireOpen(it.first, A), InvalidTransactionStateError);
  it.endEverywhere();
  assert.deepEqual(it.id.end(it.first, OLD_COMMIT, it.now), it.first);
  assert.throws(() => it.id.end(it.first, OLD_ABORT, it.now), InvalidTransactionStateError);
});

Deno.test("TransactionalId.abort() lets the timed-out producer recover, but not commit", () => {
  const it = new Started();
  assert.equal(it.id.abort(it.now), false);
  it.write(it.first);
  assert.equal(it.id.abort(it.now), true);
  it.endEverywhere();
  assert.throws(() => it.write(it.first), ProducerFencedError);
  for (const decision of [COMMIT, OLD_COMMIT]) {
    assert.throws(() => it.id.end(it.first, decision, it.now), ProducerFencedError);
  }
  assert.deepEqual(it.id.end(it.first, ABORT, it.now), epoch(1));
});

Deno.test("TransactionalId assigns a new producer id on epoch overflow", () => {
  const it = new Started();
  let last = it.first;
  while (last.epoch < EPOCH_MAX) last = it.id.end(last, ABORT, it.now);
  it.write(last);
  assert.deepEqual(it.id.end(last, COMMIT, it.now), epoch(0, 2n));
  const [{ producerEpoch, producerId }] = it.id.ends() as [ReturnType<typeof it.id.ends>[0]];
  assert.deepEqual([producerId, producerEpoch], [1n, 32_767]);
  assert.deepEqual(it.id.end(last, COMMIT, it.now), epoch(0, 2n));
  assert.throws(() => it.write(last), ProducerFencedError);
});

Deno.test("TransactionalId fences an old-protocol producer at the maximum epoch, on a restart or a timeout", () => {
  for (const isTimeout of [false, true]) {
    const it = new Started();
    let last = it.first;
    while (last.epoch < EPOCH_MAX) last = it.start(last);
    it.write(last);
    if (isTimeout) assert(it.id.abort(it.now));
    else assert.throws(() => it.start(), ConcurrentTransactionsError);
    const markers = it.id.ends().map((
      { producerEpoch, producerId },
    ) => [producerId, producerEpoch]);
    assert.deepEqual(markers, [[1n, 32_767]]);
    it.endEverywhere();
    assert.equal(it.start().producerId, 2n);
    assert.throws(() => it.id.end(last, OLD_COMMIT, it.now));
  }
});

Deno.test("TransactionalId.start() is idempotent on epoch overflow", () => {
  const it = new Started();
  let last = it.first;
  while (last.epoch < EPOCH_MAX) last = it.start(last);
  assert.deepEqual([it.start(last), it.start(last)], [epoch(0, 2n), epoch(0, 2n)]);
});

Deno.test("TransactionalId stores the result of a commit, but not of an abort", () => {
  const it = new Started();
  const once = () => it.id.start({ timeoutMs: 1000, isIdempotent: true }, it.now);
  it.write(it.first, []);
  it.id.end(it.first, { ...ABORT, result: "no" }, it.now);
  const second = once();
  assert.equal(second.result, null);
  it.write(second);
  it.id.end(second, { ...COMMIT, result: "yes" }, it.now);
  assert.deepEqual([once().result, once().result], ["yes", "yes"]);
});

Deno.test("TransactionalId rejects an oversized transaction without changing its state", () => {
  const it = new Started();
  const many = Array.from(
    { length: TRANSACTION_PARTS_MAX },
    (_, i) => ({ ...A, partition: `t/${i}` }),
  );
  it.write(it.first, many);
  const before = it.id.encode();
  assert.throws(() => it.write(it.first), LimitExceededError);
  const offsets = [{
    groupId: "g",
    partition: "t",
    topicEpoch: 1,
    storedAt: 0,
    value: new Uint8Array(3_000_000),
  }];
  assert.throws(() => it.id.add(it.first, { offsets }, it.now), LimitExceededError);
  assert.deepEqual(it.id.encode(), before);
});

Deno.test("TransactionalId.decode() restores the encoded state, and a copy is independent", () => {
  const it = new Started();
  const offsets = [{
    groupId: "g",
    partition: "t",
    topicEpoch: 1,
    storedAt: 0,
    value: new Uint8Array([1, 2]),
  }];
  it.id.add(it.first, { offsets, partitions: [A, B] }, it.now);
  it.id.add(it.first, { offsets }, it.now);
  const copy = it.id.copy();
  copy.end(it.first, COMMIT, it.now);
  assert.deepEqual(copy.committedOffsets, offsets);
  for (const id of [it.id, copy]) {
    const decoded = TransactionalId.decode("id", { state: id.encode(), changes: [] });
    assert.deepEqual([decoded.saved, decoded.sizeBytes], [id.saved, id.sizeBytes]);
  }
  assert.deepEqual([it.id.saved.state, it.id.saved.offsets.size], ["open", 1]);
});
