/**
 * Invalid traces of reads, cursor moves, crashes and disk errors.
 *
 * @module
 */

import {
  begin,
  cluster,
  died,
  learn,
  on,
  put,
  registration,
  restarted,
  rollover,
  write,
} from "../fixtures.ts";
import type { InvalidTrace } from "./invalid_trace.ts";

const CURSOR_AT_1 = -2;
const CURSOR_AT_2 = -3;
const take = (offset: number, records: number[]) => on(1, "take", { offset, records });
const read = (node: number, offset: number, records: number[], known = offset + records.length) =>
  on(node, "read", { offset, known, records });
const move = (position: number, record: number) => on(1, "append", { position, records: [record] });

/** Traces that each violate one rule for reads, the cursor or disks. */
export const CURSORS_AND_DISKS: readonly InvalidTrace[] = [
  {
    name: "A message is read before it is committed",
    rule: "ReadsOnlyCommitted",
    before: [...cluster(), ...write(0, [11])],
    invalidEvent: take(0, [11]),
    after: [on(1, "commit", { length: 1 }), take(0, [11])],
  },
  {
    name: "A read returns a different message than was written",
    rule: "ReadsAgree",
    before: [...cluster(), ...put(0, [11])],
    invalidEvent: take(0, [12]),
    after: [take(0, [11])],
  },
  {
    name: "A follower serves an uncommitted message",
    rule: "ReadsOnlyCommitted",
    before: [...cluster(), ...write(0, [11])],
    invalidEvent: read(2, 0, [11]),
    after: [on(1, "commit", { length: 1 }), read(2, 0, [11])],
  },
  {
    name: "A follower overestimates the number of committed messages",
    rule: "ReadsOnlyCommitted",
    before: [...cluster(), ...put(0, [11]), ...write(1, [12])],
    invalidEvent: read(2, 0, [11], 2),
    after: [read(2, 0, [11], 1)],
  },
  {
    name: "A read goes beyond the node's high watermark",
    rule: "Readable",
    before: [...cluster(), ...put(0, [11, 12])],
    invalidEvent: read(3, 0, [11, 12], 1),
    after: [read(3, 0, [11], 1), read(3, 0, [11, 12], 2)],
  },
  {
    name: "A sealed replica is read beyond its message count",
    rule: "ReadsOnlyCommitted",
    before: [...cluster(), ...put(0, [11]), ...write(1, [12]), ...rollover(1)],
    invalidEvent: read(2, 1, [12]),
    after: [read(2, 0, [11])],
  },
  {
    name: "Two replicas return different messages",
    rule: "ReadsAgree",
    before: [...cluster(), ...put(0, [11, 12]), ...rollover(2), read(2, 0, [11, 12])],
    invalidEvent: read(3, 1, [13]),
    after: [read(3, 1, [12])],
  },
  {
    name: "A read counts a cursor move as a message",
    rule: "ReadsAgree",
    before: [
      ...cluster(),
      ...put(0, [11]),
      take(0, [11]),
      ...put(1, [CURSOR_AT_1]),
      ...put(2, [12]),
    ],
    invalidEvent: read(2, 1, [CURSOR_AT_1]),
    after: [read(2, 1, [12])],
  },
  {
    name: "The cursor skips a message that was not read",
    rule: "NoneSkipped",
    before: [...cluster(), ...put(0, [11, 12]), take(0, [11])],
    invalidEvent: move(2, CURSOR_AT_2),
    after: [move(2, CURSOR_AT_1)],
  },
  {
    name: "The cursor moves back",
    rule: "CursorIsMonotonic",
    before: [...cluster(), ...put(0, [11, 12]), take(0, [11, 12]), ...put(2, [CURSOR_AT_2])],
    invalidEvent: move(3, CURSOR_AT_1),
    after: put(3, [13]),
  },
  {
    name: "The cursor moves beyond the high watermark",
    rule: "Consume",
    before: [...cluster(), ...put(0, [11]), ...write(1, [12]), take(0, [11])],
    invalidEvent: move(2, CURSOR_AT_2),
    after: [move(2, CURSOR_AT_1)],
  },
  {
    name: "The cursor moves while a move is in flight",
    rule: "Consume",
    before: [
      ...cluster(),
      ...put(0, [11, 12]),
      take(0, [11, 12]),
      ...write(2, [CURSOR_AT_1], [2]),
    ],
    invalidEvent: move(3, CURSOR_AT_2),
    after: [on(1, "commit", { length: 3 }), move(3, CURSOR_AT_2)],
  },
  {
    name: "The cursor moves while a move is in flight, after a timed-out move",
    rule: "Consume",
    before: [
      ...cluster(),
      ...put(0, [11, 12]),
      take(0, [11, 12]),
      ...write(2, [CURSOR_AT_2], [2]),
      on(1, "doNotWait"),
      ...write(3, [CURSOR_AT_1], [2]),
    ],
    invalidEvent: move(4, CURSOR_AT_2),
    after: [on(1, "commit", { length: 4 }), move(4, CURSOR_AT_2)],
  },
  {
    name: "The cursor moves back after it has passed a timed-out move",
    rule: "CursorIsMonotonic",
    before: [
      ...cluster(),
      ...put(0, [11, 12]),
      take(0, [11, 12]),
      ...write(2, [CURSOR_AT_1], [2, 3]),
      on(1, "doNotWait"),
      ...put(3, [CURSOR_AT_2]),
    ],
    invalidEvent: move(4, CURSOR_AT_1),
    after: put(4, [13]),
  },
  {
    name: "A crash loses an acknowledged record",
    rule: "Crash",
    before: [...cluster(), ...put(0, [11]), died(2)],
    invalidEvent: restarted(2, 0)[0]!,
    after: restarted(2, 1),
  },
  {
    name: "A full disk rolls back an acknowledged record",
    rule: "AckedIsReplicated",
    before: [...cluster(), ...put(0, [11])],
    invalidEvent: on(2, "takeBack", { length: 0 }),
    after: [on(2, "takeBack", { length: 1 })],
  },
  {
    // The node has not applied the partition's deletion yet. It must continue at its current log
    // end.
    name: "A node appends after rolled-back records, in a deleted segment",
    rule: "AppendAtLogEnd",
    before: [
      ...cluster(),
      on(1, "append", { position: 0, records: [11, 12] }),
      on(2, "replicaAppend", { position: 0, records: [11, 12] }),
      ...learn(5, { kind: "deleteTopic", topic: "t", topicEpoch: 1 }, { nodes: [3] }),
      on(2, "takeBack", { length: 0 }),
    ],
    invalidEvent: on(2, "replicaAppend", { position: 2, records: [13] }),
    after: [on(2, "replicaAppend", { position: 0, records: [11, 12] })],
  },
  {
    name: "A node skips a metadata command",
    rule: "Learn",
    before: [...cluster(), ...begin([2]), ...put(0, [11])],
    invalidEvent: learn(6, registration(3, "run 3 b"), { nodes: [3] })[0]!,
    after: learn(5, { kind: "beginSeal", partition: "t", segment: 1 }, { nodes: [3, 1] }),
  },
  {
    name: "A node deletes a replica that is still in the replica set",
    rule: "Delete",
    before: [...cluster(), ...put(0, [11]), ...rollover(1)],
    invalidEvent: on(2, "delete"),
    after: [
      ...learn(6, {
        kind: "dropReplica",
        partition: "t",
        segment: 1,
        node: 2,
        expectedChanges: 0,
      }),
      on(2, "delete"),
      on(2, "deleted"),
    ],
  },
];
