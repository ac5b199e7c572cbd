import assert from "node:assert/strict";
import fc from "fast-check";
import {
  CursorTable,
  encodeMove,
  encodeTransactionalId,
  GROUP_ITSELF,
  type PartitionIdentity,
  POSITION_BYTES,
} from "./cursor_table.ts";

const NAMES = ["a", "b", "c"];

/**
 * A move, or a copy of all positions. The copy is written when the log's next segment begins, and arrives little by
 * little, some moves later.
 */
type Step =
  | { kind: "move"; topic: number; cursor: number; offset: number | null }
  | { kind: "delete"; topic: number }
  | { kind: "copy"; delay: number; kept: number };

const steps: fc.Arbitrary<Step[]> = fc.array(
  fc.oneof(
    {
      weight: 6,
      arbitrary: fc.record({
        kind: fc.constant("move" as const),
        topic: fc.nat(2),
        cursor: fc.nat(2),
        offset: fc.option(fc.nat(100), { freq: 5 }),
      }),
    },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant("delete" as const), topic: fc.nat(2) }) },
    {
      weight: 2,
      arbitrary: fc.record({
        kind: fc.constant("copy" as const),
        delay: fc.nat(4),
        kept: fc.nat(3),
      }),
    },
  ),
  { maxLength: 40 },
);

Deno.test("CursorTable has the newest moves, from whichever entry the copies allow it to begin", () => {
  fc.assert(
    fc.property(steps, (steps) => {
      const log: Uint8Array[] = [];
      const topics: PartitionIdentity[] = NAMES.map((name) => ({ name, bornSegment: 1 }));
      const expected = NAMES.map(() => new Map<string, number>());
      /** The last state of each group, and the note of each commit. */
      const groups = new Map<string, string>();
      const notes = new Map<string, string>();
      const written = new CursorTable();
      const append = (entry: Uint8Array) => {
        log.push(entry);
        written.read(entry);
      };
      const isDeleted = ({ name, bornSegment }: PartitionIdentity) =>
        topics[NAMES.indexOf(name)]!.bornSegment > bornSegment;
      /** The entries from here on have all positions. */
      let first = 0;
      let coming: { entries: Iterator<Uint8Array>; from: number; delay: number } | null = null;
      /** A copy that was encoded, and arrives after the next move. */
      let late: Uint8Array[] = [];
      for (const step of steps) {
        if (step.kind === "move") {
          const { offset } = step;
          const cursor = NAMES[step.cursor]!;
          const text = `${log.length}`;
          const note = { leaderEpoch: -1, committedMs: 5, metadata: text };
          append(encodeMove({ partition: topics[step.topic]!, cursor, offset, note }));
          if (offset !== null) notes.set(`${step.topic} ${cursor}`, text);
          append(encodeMove({ partition: GROUP_ITSELF, cursor, offset, note }));
          if (offset === null) groups.delete(cursor);
          else groups.set(cursor, text);
          if (offset === null) expected[step.topic]!.delete(cursor);
          else expected[step.topic]!.set(cursor, offset);
        } else if (step.kind === "delete") {
          topics[step.topic] = { name: NAMES[step.topic]!, bornSegment: log.length + 2 };
          expected[step.topic] = new Map();
        } else {
          // Whole segments are trimmed, so some entries that were copied stay.
          const from = Math.max(first, written.end - step.kept);
          coming ??= {
            entries: written.copies({ first, isDeleted })[Symbol.iterator](),
            from,
            delay: step.delay,
          };
        }
        if (coming === null) continue;
        do {
          late.forEach(append);
          const { done, value } = coming.entries.next();
          late = done ? [] : [value];
        } while (coming.delay <= 0 && late.length > 0);
        if (coming.delay-- > 0) continue;
        first = coming.from;
        written.drop({ first, isDeleted });
        coming = null;
      }
      const shortened = new CursorTable();
      shortened.restart(first);
      for (const entry of log.slice(first)) shortened.read(entry);
      for (const book of [written, shortened]) {
        assert.deepEqual(topics.map((topic) => book.cursorsOf(topic)), expected);
        const saved = [...book.groups].flatMap(([name, { note }]) =>
          note === null ? [] : [[name, note.metadata] as const]
        );
        assert.deepEqual(new Map(saved), groups);
        expected.forEach((cursors, i) => {
          for (const cursor of cursors.keys()) {
            const { note } = book.placeOf(topics[i]!, cursor)!;
            assert.equal(note?.metadata, notes.get(`${i} ${cursor}`));
          }
        });
      }
    }),
    { numRuns: 10_000 },
  );
});

Deno.test("CursorTable.drop() removes forgotten cursors and those of deleted topics", () => {
  const book = new CursorTable();
  const topic = { name: "t", bornSegment: 1 };
  for (let i = 0; i < 1000; i++) {
    for (const offset of [i, null]) {
      book.read(encodeMove({ partition: topic, cursor: `job-${i}`, offset, note: null }));
    }
  }
  const kept = (first: number) => [...book.copies({ first, isDeleted: () => false })].length;
  assert.equal(kept(0), 1000);
  book.drop({ first: 1000, isDeleted: () => false });
  assert.equal(kept(0), 500);
  book.drop({ first: 1000, isDeleted: () => true });
  assert.equal(kept(0), 0);
});

Deno.test("CursorTable counts for each owner what its cursors and groups take, whatever happened before", () => {
  const step = fc.record({
    what: fc.constantFrom("move", "commit", "forget", "save", "end", "delete", "copy", "drop"),
    topic: fc.constantFrom("t", "u"),
    cursor: fc.constantFrom("a", "b"),
    owner: fc.constantFrom("", "alice", "bob"),
  });
  fc.assert(fc.property(fc.array(step), (steps) => {
    const table = new CursorTable();
    const born = { t: 1, u: 1 };
    const isDeleted = ({ name, bornSegment }: PartitionIdentity) => born[name as "t"] > bornSegment;
    const partitionOf = (name: string) => ({ name, bornSegment: born[name as "t"] });
    for (const { cursor, owner, topic, what } of steps) {
      const note = ["commit", "save"].includes(what)
        ? { leaderEpoch: 1, committedMs: 1, metadata: owner }
        : null;
      if (what === "delete") born[topic as "t"]++;
      else if (what === "drop") table.drop({ first: table.end, isDeleted });
      else if (what === "save" || what === "end") {
        const offset = what === "end" ? null : 0;
        table.read(encodeMove({ partition: GROUP_ITSELF, cursor, offset, note }, owner));
      } else if (what === "copy") {
        for (const copy of [...table.copies({ first: 0, isDeleted })]) table.read(copy);
      } else {
        const offset = what === "forget" ? null : 1;
        table.read(encodeMove({ partition: partitionOf(topic), cursor, offset, note }, owner));
      }
    }
    const byOwner = new Map<string, number>();
    const count = (name: string, bytes: number) => {
      const { owner } = table.names.get(name)!;
      byOwner.set(owner, (byOwner.get(owner) ?? 0) + POSITION_BYTES + name.length + bytes);
    };
    for (const { cursor, note } of table.places()) count(cursor, note?.metadata.length ?? 0);
    for (const owner of ["", "alice", "bob"]) {
      assert.equal(table.shares.usedBy(owner), byOwner.get(owner) ?? 0, owner);
    }
    table.restart(0);
    assert.deepEqual([table.shares.total, table.names.size], [0, 0]);
  }));
});

Deno.test("CursorTable knows the owner from a copy that stands behind a later move", () => {
  const topic = { name: "t", bornSegment: 1 };
  const table = new CursorTable();
  table.restart(7);
  const move = { partition: topic, cursor: "billing", note: null };
  table.read(encodeMove({ ...move, offset: 2 }));
  table.read(encodeMove({ ...move, offset: 1, movedAt: 5 }, "alice"));
  assert.equal(table.names.get("billing")?.owner, "alice");
  assert.equal(table.placeOf(topic, "billing")?.offset, 2);
});

Deno.test("CursorTable has the newest state of each transactional id, also after copies and a trim", () => {
  const state = (byte: number) => new Uint8Array([byte]);
  const table = new CursorTable();
  for (const name of NAMES) table.read(encodeTransactionalId(name, state(1)));
  table.read(encodeMove({ partition: GROUP_ITSELF, cursor: "a", offset: null, note: null }));
  const copies = [...table.copies({ first: 4, isDeleted: () => false })];
  assert.equal(table.keptCount(() => false), 3);
  // The copies arrive behind later entries, and all before these is trimmed.
  table.restart(table.end);
  const later = [encodeTransactionalId("a", state(2)), encodeTransactionalId("b", null)];
  for (const entry of [...later, ...copies]) table.read(entry);
  const states = () => [...table.transactionalIds].map(([name, { state }]) => [name, state?.[0]]);
  assert.deepEqual(states(), [["a", 2], ["b", undefined], ["c", 1]]);
  // The old copy of b may outlive the entry that has forgotten it.
  assert.equal([...table.copies({ first: 4, isDeleted: () => false })].length, 3);
  table.drop({ first: table.end, isDeleted: () => false });
  assert.deepEqual(states(), [["a", 2], ["c", 1]]);
});
