/**
 * Invalid traces of failovers: fences, fence responses, uncertain replicas and tail copies.
 *
 * @module
 */

import type { TraceEvent } from "../../../../server/replication/segment/mod.ts";
import {
  begin,
  cluster,
  commandAt,
  decide,
  died,
  fence,
  learn,
  on,
  propose,
  put,
  restarted,
  sealing,
  write,
} from "../fixtures.ts";
import type { InvalidTrace } from "./invalid_trace.ts";

/** Traces that each violate one failover rule. */
export const FAILOVERS: readonly InvalidTrace[] = [
  {
    name: "A fenced replica acknowledges",
    rule: "NoAckWhenFenced",
    before: [
      ...cluster(),
      ...write(0, [11], []),
      on(2, "replicaAppend", { position: 0, records: [11] }),
      ...begin(),
      on(2, "fence"),
    ],
    invalidEvent: on(2, "acknowledge", { length: 1 }),
    after: [],
  },
  {
    name: "A fenced writer counts its own replica",
    rule: "NoAckWhenFenced",
    before: [
      ...cluster(),
      on(1, "append", { position: 0, records: [11] }),
      ...begin(),
      on(1, "fence"),
    ],
    invalidEvent: on(1, "acknowledge", { length: 1 }),
    after: [on(1, "abandon")],
  },
  {
    name: "A fenced replica appends",
    rule: "FenceRejectsAppends",
    before: [...cluster(), ...write(0, [11], []), ...begin(), on(2, "fence")],
    invalidEvent: on(2, "replicaAppend", { position: 0, records: [11] }),
    after: [],
  },
  {
    name: "A replica responds before its fence is durable",
    rule: "FenceIsDurable",
    before: [...cluster(), ...begin()],
    invalidEvent: fence(2, 0)[1]!,
    after: fence(2, 0),
  },
  {
    name: "A segment is fenced before BeginSeal",
    rule: "Fence",
    before: cluster(),
    invalidEvent: on(2, "fence"),
    after: [...begin(), on(2, "fence")],
  },
  {
    name: "A restart loses a fence",
    rule: "FenceIsDurable",
    before: [...cluster(), ...begin(), ...fence(2, 0), died(2), restarted(2, 0)[0]!],
    invalidEvent: restarted(2, 0)[1]!,
    after: restarted(2, 0, { fenced: true }).slice(1),
  },
  {
    name: "A replica reports fewer records than it acknowledged",
    rule: "HandleFence",
    before: [...cluster(), ...put(0, [11]), ...begin(), on(2, "fence")],
    invalidEvent: fence(2, 0)[1]!,
    after: [fence(2, 1)[1]!],
  },
  {
    name: "Without fsync, a replica reports fewer records than it acknowledged",
    rule: "FenceSyncsLog",
    before: [...cluster({ durability: "none" }), ...put(0, [11]), ...begin(), on(2, "fence")],
    invalidEvent: fence(2, 0)[1]!,
    after: [fence(2, 1)[1]!],
  },
  {
    name: "An uncertain replica counts toward the quorum",
    rule: "QuorumExcludesUncertain",
    before: [
      ...forgetful(),
      ...begin([3, 1], 3),
      on(2, "fence"),
    ],
    invalidEvent: fence(2, 0)[1]!,
    after: [fence(2, 0, false)[1]!],
  },
  {
    name: "A replica that has lost acknowledged records counts as unproven",
    rule: "QuorumExcludesUncertain",
    before: [...forgetful(), ...begin([3, 1], 3), ...fence(2, 0, false), ...fence(3, 1)],
    invalidEvent: presume(1),
    after: [],
  },
  {
    name: "A presumed seal has no flag",
    rule: "CommitSealSegment",
    before: [
      ...cluster(),
      ...begin(),
      ...fence(2, 0, false),
      ...fence(3, 0),
      presume(0),
      { ...propose(0), node: 3 },
    ],
    invalidEvent: learn(6, sealing({ run: null, count: 0 }), { nodes: [3] })[0]!,
    after: [],
  },
  {
    name: "A replica that has lost acknowledged records counts as certain",
    rule: "UncleanStopIsUncertain",
    before: [
      ...forgetful(),
    ],
    invalidEvent: { node: 2, kind: "ready", uncertain: [] },
    after: [{ node: 2, kind: "ready", uncertain: [{ partition: "t", segment: 1 }] }],
  },
  {
    name: "An uncertain replica appends",
    rule: "UncertainRejectsAppends",
    before: [
      ...forgetful(),
      { node: 2, kind: "ready", uncertain: [{ partition: "t", segment: 1 }] },
      ...[1, 2, 3, 4].flatMap((index) => learn(index, commandAt(index), { nodes: [2] })),
    ],
    invalidEvent: on(2, "replicaAppend", { position: 0, records: [11] }),
    after: [],
  },
  {
    name: "A recovery decides with one response out of three",
    rule: "RecoveryQuorum",
    before: [...cluster(), ...put(0, [11]), ...begin(), ...fence(2, 1)],
    invalidEvent: decide([2, 1]),
    after: [...fence(3, 1), decide([2, 1], [3, 1])],
  },
  {
    name: "A recovery decides with a response that no replica sent",
    rule: "HandleFence",
    before: [...cluster(), ...put(0, [11]), ...begin(), ...fence(2, 1)],
    invalidEvent: decide([2, 1], [3, 0]),
    after: [...fence(3, 1), decide([2, 1], [3, 1])],
  },
  {
    name: "A recovery chooses the shorter log",
    rule: "LongestLogWins",
    before: [...cluster(), ...put(0, [11], [2]), ...begin(), ...fence(2, 1), ...fence(3, 0)],
    invalidEvent: { ...decide([2, 1], [3, 0]), length: 0 } as TraceEvent,
    after: [decide([2, 1], [3, 0])],
  },
  {
    name: "A recovery proposes a length other than that of the longest log",
    rule: "CountFromFencedLogs",
    before: [
      ...cluster(),
      ...put(0, [11]),
      ...begin(),
      ...fence(2, 1),
      ...fence(3, 1),
      decide([2, 1], [3, 1]),
    ],
    invalidEvent: propose(0),
    after: [propose(1), ...learn(6, sealing({ run: null, count: 1 }), { nodes: [2, 3] })],
  },
  {
    name: "A recovery proposes its seal before the tail is copied",
    rule: "TailCopiedToQuorum",
    before: [
      ...cluster(),
      ...put(0, [11], [2]),
      ...begin(),
      ...fence(2, 1),
      ...fence(3, 0),
      // The writer's disk is lost, so only one node still has the tail.
      died(1),
      decide([2, 1], [3, 0]),
      { ...restarted(1, 1)[0]!, incarnation: "disk 1 b", logs: [] } as TraceEvent,
    ],
    invalidEvent: propose(1),
    after: [
      on(3, "copy", { position: 0, records: [11], from: 2 }),
      on(3, "sync", { length: 1 }),
      propose(1),
    ],
  },
  {
    name: "A tail is copied to a replica that is not fenced",
    rule: "CopyTail",
    before: [...cluster(), ...put(0, [11], [2]), ...begin()],
    invalidEvent: on(3, "copy", { position: 0, records: [11], from: 2 }),
    after: [
      ...fence(2, 1),
      ...fence(3, 0),
      decide([2, 1], [3, 0]),
      on(3, "copy", { position: 0, records: [11], from: 2 }),
    ],
  },
  {
    name: "A copy goes beyond a known sealed length",
    rule: "SealedRejectsCopies",
    before: [
      ...cluster(),
      ...write(0, [11], [2]).slice(0, 2),
      ...begin(),
      ...fence(3, 0),
      on(1, "fence"),
      on(1, "handleFence", { length: 0, entries: 0, isCertain: true, cursor: null }),
      decide([1, 0], [3, 0]),
      ...fence(2, 1),
      propose(0),
      ...learn(6, sealing({ run: null, count: 0 }), { nodes: [2, 3] }),
    ],
    invalidEvent: on(3, "copy", { position: 0, records: [11], from: 2 }),
    after: [on(2, "cut", { length: 0 })],
  },
  {
    name: "Possible data loss is not reported",
    rule: "LossIsReported",
    before: [
      ...cluster(),
      ...begin(),
      ...fence(1, 0, false),
      ...fence(2, 0, false),
      ...fence(3, 0),
    ],
    invalidEvent: on(2, "decide", {
      answers: [1, 2, 3].map((node) => ({ node, length: 0, isCertain: node === 3 })),
      length: 0,
      mayHaveLost: false,
    }),
    after: [
      on(2, "decide", {
        answers: [1, 2, 3].map((node) => ({ node, length: 0, isCertain: node === 3 })),
        length: 0,
        mayHaveLost: true,
      }),
    ],
  },
];

/**
 * Node 2 loses an acknowledged record in a power loss. It has not yet determined which segments are
 * uncertain.
 */
function forgetful(): TraceEvent[] {
  return [
    ...cluster({ durability: "none" }),
    ...put(0, [11]),
    died(2),
    restarted(2, 0, { durability: "none" })[0]!,
    { node: 2, kind: "remember", fenced: [], uncertain: [], isCertain: false },
  ];
}

/** Node 3 decides on its own replica, and on the empty, unproven one of node 2. */
function presume(length: number): TraceEvent {
  const answers = [
    { node: 2, length: 0, isCertain: false, isPresumed: true as const },
    { node: 3, length, isCertain: true },
  ];
  return on(3, "decide", { answers, length, mayHaveLost: false });
}
