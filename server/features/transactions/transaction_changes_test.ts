import assert from "node:assert/strict";
import fc from "fast-check";
import { type KeyedMessage, keyedMessagesOf } from "../../../tests/helpers/keyed_messages.ts";
import { decodeOffsetRecord, OffsetAppend, OffsetTable } from "../groups/offsets/mod.ts";
import { type CurrentTime, TransactionalId } from "./transactional_id.ts";

const MOMENT: CurrentTime = {
  wallMs: 1,
  transaction: 1n,
  newProducerId: () => 7n,
  isOwnProducerId: () => true,
};
const PARTS = {
  storedBefore: () => -1,
  isNew: () => true,
  storageQuotas: { isLimited: () => false, charge: () => {} },
};

/** A test harness that persists an id in the same way as the coordinator. */
class Written {
  id = TransactionalId.unknown("id");
  readonly log: KeyedMessage[] = [];
  bytes = 0;

  constructor() {
    this.change((id) => id.start({ timeoutMs: 1000 }, MOMENT));
  }

  change(change: (id: TransactionalId) => unknown): void {
    const copy = this.id.copy();
    const append = new OffsetAppend(0, { deps: PARTS, quotaOwner: "" });
    change(copy);
    if (!copy.isChanged) return;
    copy.writeTo(append);
    copy.onWritten();
    this.id = copy;
    this.bytes += append.entries.bytes.length;
    this.log.push(...keyedMessagesOf(append.entries, this.log.length));
  }

  addOffsets(indexes: readonly number[], { groupId = "g", valueBytes = 20 } = {}): void {
    const value = new Uint8Array(valueBytes).fill(this.log.length % 256);
    const offsets = indexes.map((index) => (
      { groupId, partition: `t/${index}`, topicEpoch: 1, storedAt: this.log.length, value }
    ));
    const now = { ...MOMENT, wallMs: this.log.length };
    this.change((id) => id.add(id.saved.producer, { offsets }, now));
  }
}

function load(messages: readonly KeyedMessage[]): TransactionalId {
  const table = new OffsetTable();
  for (const message of messages) table.apply(decodeOffsetRecord(message), message.offset);
  return TransactionalId.decode("id", table.transactionalIds.get("id")!);
}

const upTo = (length: number) => Array.from({ length }, (_, index) => index);

Deno.test("TransactionalId.writeTo() writes bytes in proportion to the additions", () => {
  const written = new Written();
  written.addOffsets(upTo(460), { valueBytes: 4096 });
  const before = written.bytes;
  for (let i = 0; i < 300; i++) written.addOffsets([0]);
  assert.ok(written.bytes - before < 300 * 200, `${written.bytes - before}`);

  const longName = new Written();
  longName.addOffsets(upTo(1000), { groupId: "g".repeat(1000) });
  assert.ok(longName.bytes < 100_000, `${longName.bytes}`);
});

const steps = fc.array(
  fc.oneof(
    { weight: 12, arbitrary: fc.record({ index: fc.nat(8), valueBytes: fc.constantFrom(1, 900) }) },
    { weight: 4, arbitrary: fc.nat(8) },
    { weight: 1, arbitrary: fc.constantFrom("commit", "reload") },
  ),
  { maxLength: 80, size: "max" },
);

Deno.test("TransactionalId.decode() restores the id, wherever a reader resumes in a compacted log", async () => {
  await fc.assert(fc.property(steps, fc.nat(100), (steps, read) => {
    const written = new Written();
    for (const step of steps) {
      const { producer, state } = written.id.saved;
      if (typeof step === "object") written.addOffsets([step.index], step);
      else if (typeof step === "number") {
        const partitions = [{ partition: `t/${step}`, topicEpoch: 1 }];
        written.change((id) => id.add(producer, { partitions }, MOMENT));
      } else if (step === "reload") written.id = load(written.log);
      else if (state === "open") {
        written.change((id) => id.end(producer, { isCommit: true }, MOMENT));
        for (const { partition } of written.id.ends()) written.id.onEnded(partition);
        written.change((id) => id.save());
      }
    }
    const { id, log } = written;
    const last = new Map(log.map((message) => [`${message.key}`, message]));
    const compacted = log.filter((message) => last.get(`${message.key}`) === message);
    const live = compacted.filter(({ value }) => value !== null);
    const continued = [...log.slice(0, read), ...compacted.filter(({ offset }) => offset >= read)];
    for (const messages of [log, live, continued]) {
      assert.deepEqual(load(messages).encode(), id.encode());
    }
    assert.equal(decodeOffsetRecord(live[0]!).kind, "id", "no outdated change stays in the log");
    const bytes = live.reduce((sum, { value }) => sum + value!.length, 0);
    assert.ok(bytes <= 2 * live[0]!.value!.length, "changes take no more than their state");
  }));
});
