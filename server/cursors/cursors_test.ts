import assert from "node:assert/strict";
import { type Command, type Metadata, MetadataState, type SegmentInfo } from "../metadata/mod.ts";
import { creation, sealing, stateAfter } from "../../tests/helpers/metadata/mod.ts";
import type { Attempt, Routes } from "../partitions/mod.ts";
import { encodeMove } from "./cursor_table.ts";
import { Cursors, CURSORS_TOPIC, inBatches } from "./cursors.ts";
import { NO_TRANSACTIONS } from "../replication/mod.ts";

Deno.test("Cursors.refresh() ends if a recovery loses moves after their end was read", async () => {
  const state = new MetadataState();
  for (const topic of ["t", CURSORS_TOPIC]) {
    const command: Command = {
      kind: "createTopic",
      topic,
      replicationFactor: 1,
      durability: null,
      partitions: [{ leader: 1, replicas: [1] }],
      firstSegment: 1,
      settings: {},
      owner: "",
    };
    state.apply(command, []);
  }
  const replies = [{ end: 3 }, {
    bytes: new Uint8Array(0),
    count: 0,
    transactions: NO_TRANSACTIONS,
  }, { end: 0 }];
  const routes = {
    partitionNow: (topic: string) => state.partitions.get(topic),
    mustFindPartition: (topic: string) => Promise.resolve(state.partitions.get(topic)),
    topicIds: { of: () => "" },
    mayMissTombstones: () => false,
    segments: {
      led: () => undefined,
      replicas: { committedEntries: () => 0, transactionsOf: () => null },
    },
    callLeader: () => {
      assert.ok(replies.length > 0, "it fetches again and again");
      return Promise.resolve(replies.shift());
    },
  } as unknown as Routes;
  const metadata = { state } as unknown as Metadata;
  const cursors = new Cursors({ routes, metadata });
  await cursors.refresh();
  assert.deepEqual(cursors.of(state.partitions.get("t")!), new Map());
});

Deno.test("inBatches() puts no entry beside one that may fill an append alone", () => {
  const lengths = [100_000, 100_000, 100_000, 16_000_000, 1, 2];
  const batches = [...inBatches(lengths.map((length) => new Uint8Array(length)))];
  assert.deepEqual(batches.map((batch) => batch.map(({ length }) => length)), [
    [100_000, 100_000],
    [100_000],
    [16_000_000],
    [1, 2],
  ]);
});

/** A node with 400 cursors, whose names fill more than one batch. It leads their topic, which has two segments. */
function compaction({ copiedMoves, onAppend = () => {} }: {
  copiedMoves: number;
  onAppend?: (cursors: Cursors) => void;
}) {
  const state = stateAfter([
    creation([1], { topic: CURSORS_TOPIC }),
    sealing(1, 400, { partition: CURSORS_TOPIC }),
  ]);
  const calls: string[] = [];
  const writer = {
    hasLease: true,
    append: () => {
      calls.push("append");
      onAppend(cursors);
      return Promise.resolve(0);
    },
  };
  const segment = { leader: 1, number: 2 } as SegmentInfo;
  const routes = {
    nodeId: 1,
    partitionNow: (topic: string) => state.partitions.get(topic),
    segments: { led: () => ({ baseOffset: 0, number: 2, writer }) },
    callLeader: (_: string, attempt: Attempt<unknown>, isRead?: object) =>
      isRead ? Promise.resolve({ end: cursors.table.end }) : attempt(segment, 1),
  } as unknown as Routes;
  const propose = ({ kind }: Command) => Promise.resolve(void calls.push(kind));
  const cursors = new Cursors({
    routes,
    metadata: { state, propose } as unknown as Metadata,
    copiedMovesMin: 1,
  });
  const topic = { name: "t", bornSegment: 3 };
  for (let i = 0; i < 400 + copiedMoves; i++) {
    const cursor = `${i % 400}`.padStart(1000, "-");
    cursors.table.read(encodeMove({ partition: topic, cursor, offset: i, note: null }));
  }
  return { calls, cursors };
}

Deno.test("Cursors.compact() trims the moves that it has copied, and encodes no copies before they are due", async () => {
  const due = compaction({ copiedMoves: 400 });
  await due.cursors.compact();
  assert.deepEqual(due.calls, ["append", "append", "trimPartition"]);
  const early = compaction({ copiedMoves: 399 });
  early.cursors.table.copies = () => assert.fail("that takes seconds with a million cursors");
  await early.cursors.compact();
  assert.deepEqual(early.calls, []);
});

Deno.test("Cursors.compact() trims nothing if positions are read again meanwhile", async () => {
  const onAppend = ({ table }: Cursors) => table.restart(0);
  const { calls, cursors } = compaction({ copiedMoves: 400, onAppend });
  await cursors.compact();
  assert.deepEqual(calls, ["append"]);
});
