/**
 * Invalid traces of rollovers, seals and replica set changes.
 *
 * @module
 */

import type { TraceEvent } from "../../../../server/replication/segment/mod.ts";
import {
  begin,
  cluster,
  learn,
  on,
  put,
  restarted,
  rollover,
  sealing,
  write,
} from "../fixtures.ts";
import type { InvalidTrace } from "./invalid_trace.ts";

const changeOf = (kind: "addReplica" | "dropReplica", node: number) =>
  ({ kind, partition: "t", segment: 1, node, expectedChanges: 0 }) as const;
const copied = (node: number, records: number[]) => [
  on(node, "copy", { position: 0, records, from: 1 }),
  on(node, "sync", { length: records.length }),
];
const withAnotherDisk = (node: number): TraceEvent =>
  ({ ...restarted(node, 0)[0]!, incarnation: `disk ${node} b`, logs: [] }) as TraceEvent;
/** Nodes 1 and 2 have a sealed segment with two messages. */
const sealedOnTwo = [...cluster({ replicas: [1, 2] }), ...put(0, [11, 12], [2]), ...rollover(2)];
/**
 * Node 3 loses the disk with its copy. The command that adds it as a replica commits afterwards.
 */
const countedTooLate = [
  ...sealedOnTwo,
  ...copied(3, [11, 12]),
  withAnotherDisk(3),
  ...learn(6, changeOf("addReplica", 3), { nodes: [1, 2] }),
];

/** Traces that each violate one rule for seals or replica sets. */
export const SEALS: readonly InvalidTrace[] = [
  {
    name: "A message is acknowledged after the seal was proposed",
    rule: "CountIsFinal",
    before: [
      ...cluster(),
      ...put(0, [11]),
      ...write(1, [12]),
      on(1, "close"),
      on(1, "takeCount", { count: 1, length: 1, cursor: 0 }),
    ],
    invalidEvent: on(1, "commit", { length: 2 }),
    after: learn(5, sealing({ run: "run 1", count: 1 })),
  },
  {
    name: "A message is appended to a closed segment",
    rule: "AppendMessage",
    before: [...cluster(), ...put(0, [11]), on(1, "close")],
    invalidEvent: on(1, "append", { position: 1, records: [12] }),
    after: [on(1, "takeCount", { count: 1, length: 1, cursor: 0 })],
  },
  {
    name: "A rollover proposes a count other than the committed one",
    rule: "ProposeRollover",
    before: [...cluster(), ...put(0, [11]), on(1, "close")],
    invalidEvent: on(1, "takeCount", { count: 0, length: 0, cursor: 0 }),
    after: [on(1, "takeCount", { count: 1, length: 1, cursor: 0 })],
  },
  {
    name: "A rollover proposes an incorrect cursor",
    rule: "CursorIsCarriedOver",
    before: [...cluster(), ...put(0, [11]), on(1, "close")],
    invalidEvent: on(1, "takeCount", { count: 1, length: 1, cursor: 1 }),
    after: [on(1, "takeCount", { count: 1, length: 1, cursor: 0 })],
  },
  {
    name: "A segment is sealed at a count that was not proposed",
    rule: "CommitSealSegment",
    before: [...cluster(), ...put(0, [11]), ...rollover(1).slice(0, 2)],
    invalidEvent: learn(5, sealing({ run: "run 1", count: 2 }))[0]!,
    after: learn(5, sealing({ run: "run 1", count: 1 })),
  },
  {
    name: "Nodes apply different seals",
    rule: "SealedCountsStable",
    before: [
      ...cluster(),
      ...put(0, [11]),
      ...rollover(1).slice(0, 2),
      ...learn(5, sealing({ run: "run 1", count: 1 }), { nodes: [2] }),
    ],
    invalidEvent: learn(5, sealing({ run: "run 1", count: 1, leader: 3 }), { nodes: [3] })[0]!,
    after: learn(5, sealing({ run: "run 1", count: 1 }), { nodes: [3] }),
  },
  {
    name: "A leader's seal is applied while a recovery seals the segment",
    rule: "SealChecksSegment",
    before: [...cluster(), ...put(0, [11]), ...rollover(1).slice(0, 2), ...begin()],
    invalidEvent: learn(6, sealing({ run: "run 1", count: 1 }), { nodes: [2] })[0]!,
    after: learn(6, sealing({ run: "run 1", count: 1 }), { nodes: [2], isDone: false }),
  },
  {
    name: "BeginSeal is applied without a proposal",
    rule: "CommitBeginSeal",
    before: cluster(),
    invalidEvent: begin()[1]!,
    after: begin(),
  },
  {
    name: "An open segment's replica set changes",
    rule: "ReplicaSetIsFixed",
    before: cluster(),
    invalidEvent: learn(5, changeOf("dropReplica", 3))[0]!,
    after: put(0, [11]),
  },
  {
    name: "An incomplete copy is added as a replica",
    rule: "RepairCopiesAll",
    before: [...cluster({ replicas: [1, 2] }), ...put(0, [11], [2]), ...rollover(1)],
    invalidEvent: learn(6, changeOf("addReplica", 3))[0]!,
    after: [
      on(3, "copy", { position: 0, records: [11], from: 1 }),
      ...learn(6, changeOf("addReplica", 3)),
    ],
  },
  {
    name: "A copy on a lost disk is added as a replica",
    rule: "RepairCopiesAll",
    before: [...sealedOnTwo, ...copied(3, [11]), withAnotherDisk(3)],
    invalidEvent: learn(6, changeOf("addReplica", 3))[0]!,
    after: [...copied(3, [11, 12]), ...learn(6, changeOf("addReplica", 3), { nodes: [1, 2] })],
  },
  {
    name: "A copy on a lost disk is added a second time",
    rule: "RepairCopiesAll",
    before: [...countedTooLate, ...learn(7, changeOf("dropReplica", 3), { nodes: [1, 2] })],
    invalidEvent: learn(8, changeOf("addReplica", 3))[0]!,
    after: [],
  },
  {
    name: "A replica is removed in favor of a copy on a lost disk",
    rule: "RepairKeepsAMajority",
    before: countedTooLate,
    invalidEvent: learn(7, changeOf("dropReplica", 2))[0]!,
    after: learn(7, changeOf("dropReplica", 3), { nodes: [1, 2] }),
  },
  {
    name: "A replica is truncated to a length other than the sealed one",
    rule: "TruncateSealed",
    before: [...cluster(), ...put(0, [11]), ...write(1, [12]), ...rollover(1)],
    invalidEvent: on(2, "cut", { length: 0 }),
    after: [on(2, "cut", { length: 1 })],
  },
  {
    name: "A replica is truncated before its node applies the seal",
    rule: "TruncateSealed",
    before: [...cluster(), ...put(0, [11]), ...write(1, [12])],
    invalidEvent: on(2, "cut", { length: 1 }),
    after: [],
  },
];
