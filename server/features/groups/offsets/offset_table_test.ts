import assert from "node:assert/strict";
import fc from "fast-check";
import { type KeyedMessage, keyedMessagesOf } from "../../../../tests/helpers/keyed_messages.ts";
import { crc32cByTables } from "../../../../storage/mod.ts";
import { ValueBatches } from "../../../records/mod.ts";
import { decodeOffsetRecord, GROUP_STATE } from "./offset_record.ts";
import { OffsetTable } from "./offset_table.ts";
import { OffsetAppend } from "./offset_writer.ts";
import { diskBytesOf } from "./stored_group.ts";
import { storedCharge } from "./stored_charge.ts";

/** Two epochs of one topic, whose records arrive in any order. */
const PARTITIONS = [
  { name: "t", topicEpoch: 1 },
  { name: "t", topicEpoch: 9 },
  { name: "u", topicEpoch: 1 },
  GROUP_STATE,
];
const OWNERS = ["", "alice", "bob"];

const steps = fc.array(
  fc.record({
    /** `null` for a transactional id. */
    partition: fc.option(fc.constantFrom(...PARTITIONS)),
    name: fc.constantFrom("a", "b"),
    offset: fc.option(fc.nat(100), { freq: 4 }),
    metadata: fc.option(fc.constantFrom("", "é".repeat(100))),
    flags: fc.constantFrom({}, { isEarliest: true } as const, { isMirrored: true } as const),
    owner: fc.constantFrom(...OWNERS),
  }),
  { maxLength: 40, size: "max" },
);

type Steps = typeof steps extends fc.Arbitrary<infer T> ? T : never;

/** Returns the log, and the latest offset or state for each key. */
function written(steps: Steps): { log: KeyedMessage[]; expected: Map<string, unknown> } {
  const storageQuotas = { isLimited: () => false, charge: () => {} };
  const deps = { storedBefore: () => -1, isNew: () => true, storageQuotas };
  const append = new OffsetAppend(0, { deps, quotaOwner: "" });
  const expected = new Map<string, unknown>();
  for (const { flags, metadata, name, offset, owner, partition } of steps) {
    const commitMetadata = metadata === null
      ? null
      : { leaderEpoch: -1, committedMs: 5, metadata, ...flags };
    if (partition === null) {
      append.saveId(name, offset === null ? null : new Uint8Array(40).with(-1, offset));
    } else append.commit({ partition, groupId: name, offset, commitMetadata }, owner);
    const key = JSON.stringify([partition, name]);
    if (offset === null) expected.delete(key);
    else expected.set(key, partition === null ? offset : { offset, commitMetadata });
  }
  return { log: keyedMessagesOf(append.entries, 0), expected };
}

function contentsOf(table: OffsetTable): Map<string, unknown> {
  const found = new Map<string, unknown>();
  const records = table.groups.values().flatMap(({ records }) => records.values());
  for (const { groupId, commitMetadata, offset, partition: { name, topicEpoch } } of records) {
    found.set(JSON.stringify([{ name, topicEpoch }, groupId]), { offset, commitMetadata });
  }
  for (const { name, state } of table.transactionalIds.values()) {
    found.set(JSON.stringify([null, name]), state.at(-1));
  }
  return found;
}

Deno.test("OffsetTable has the latest record of each key, wherever it resumes in a compacted log", async () => {
  await fc.assert(
    fc.property(steps, fc.nat(40), (steps, read) => {
      const { expected, log } = written(steps);
      const last = new Map(log.map((message) => [`${message.key}`, message]));
      const compacted = log.filter((message) => last.get(`${message.key}`) === message);
      const readers = [
        [...log.slice(0, read), ...compacted.filter(({ offset }) => offset >= read)],
        compacted.filter(({ value }) => value !== null),
      ];
      for (const messages of readers) {
        const table = new OffsetTable({ cacheBytes: 0, chunkBytes: 4096 });
        for (const message of messages) table.apply(decodeOffsetRecord(message), message.offset);
        assert.deepEqual(contentsOf(table), expected);
      }
    }),
    { numRuns: 500 },
  );
});

Deno.test("OffsetTable tracks each owner's memory usage for any sequence of records", async () => {
  await fc.assert(fc.property(steps, (steps) => {
    const table = new OffsetTable({ cacheBytes: 0, chunkBytes: 4096 });
    for (const message of written(steps).log) {
      table.apply(decodeOffsetRecord(message), message.offset);
    }
    const byOwner = new Map<string, number>();
    for (const { owner, records } of table.groups.values()) {
      const diskBytes = records.values().reduce((sum, record) => sum + diskBytesOf(record), 0);
      const bytes = storedCharge(diskBytes, table.quotas.max);
      byOwner.set(owner, (byOwner.get(owner) ?? 0) + bytes);
    }
    for (const owner of OWNERS) {
      assert.equal(table.quotas.usedBy(owner), byOwner.get(owner) ?? 0, owner);
    }
    table.clear();
    assert.deepEqual([table.quotas.total, table.idQuotas.total, table.groups.size], [0, 0, 0]);
  }));
});

Deno.test("OffsetAppend compresses long group ids, and prepays tombstones", async () => {
  let charged = 0;
  const charge = (_user: string, _account: string, bytes: number) => {
    charged += bytes;
  };
  const storageQuotas = { isLimited: () => true, charge };
  const deps = { storedBefore: () => -1, isNew: () => true, storageQuotas };
  const append = new OffsetAppend(0, { deps, quotaOwner: "ann" });
  const groupId =
    (await fc.sample(fc.string({ minLength: 1000, maxLength: 1000 }), { seed: 1 }))[0]!;
  for (let index = 0; index < 1000; index++) {
    append.commit({
      partition: { name: `t/${index}`, topicEpoch: 1 },
      groupId,
      offset: 1,
      commitMetadata: null,
    });
  }
  const batches = new ValueBatches({ clock: { wallMs: () => 0 }, crc32c: crc32cByTables });
  assert.ok(batches.pack(append.entries, 0).bytes.length < 100_000);
  assert.deepEqual(keyedMessagesOf(append.entries, 0).map(decodeOffsetRecord), append.records);
  assert.ok(charged > 2 * 1000 * groupId.length);
});
