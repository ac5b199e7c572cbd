/**
 * Invalid traces of appends.
 *
 * @module
 */

import type { TraceEvent } from "../../../../server/replication/segment/mod.ts";
import {
  begin,
  cluster,
  commandAt,
  died,
  learn,
  lease,
  on,
  put,
  registration,
  restarted,
  write,
} from "../fixtures.ts";
import type { InvalidTrace } from "./invalid_trace.ts";

/** Moves node 1's lease refresh back to its registration, which makes the lease stale. */
function earlierLease(event: TraceEvent): TraceEvent[] {
  if (event.kind === "refreshLease") return [];
  return event.kind === "learn" && event.index === 1 ? [event, lease(event.node)] : [event];
}

/** Traces that each violate one append rule. */
export const APPENDS: readonly InvalidTrace[] = [
  {
    name: "A message is committed before a majority acknowledged it",
    rule: "MajorityBeforeAck",
    before: [...cluster(), ...write(0, [11], [])],
    invalidEvent: on(1, "commit", { length: 1 }),
    after: [
      on(2, "replicaAppend", { position: 0, records: [11] }),
      on(2, "acknowledge", { length: 1 }),
      on(1, "commit", { length: 1 }),
    ],
  },
  {
    name: "A node acknowledges more records than it has",
    rule: "Sync",
    before: [...cluster(), ...write(0, [11], [])],
    invalidEvent: on(2, "acknowledge", { length: 1 }),
    after: [on(2, "acknowledge", { length: 0 })],
  },
  {
    name: "A replica appends beyond its log end",
    rule: "AppendAtLogEnd",
    before: [...cluster(), ...write(0, [11, 12], [])],
    invalidEvent: on(2, "replicaAppend", { position: 1, records: [12] }),
    after: [on(2, "replicaAppend", { position: 0, records: [11, 12] })],
  },
  {
    name: "A replica appends a duplicate record",
    rule: "AppendAtLogEnd",
    before: [...cluster(), ...put(0, [11])],
    invalidEvent: on(2, "replicaAppend", { position: 0, records: [11] }),
    after: put(1, [12]),
  },
  {
    name: "A replica appends a record that the writer never wrote",
    rule: "ReplicasAgree",
    before: [...cluster(), ...write(0, [11], [])],
    invalidEvent: on(2, "replicaAppend", { position: 0, records: [12] }),
    after: [on(2, "replicaAppend", { position: 0, records: [11] })],
  },
  {
    name: "A node that is not the leader appends",
    rule: "AppendMessage",
    before: cluster(),
    invalidEvent: on(2, "append", { position: 0, records: [11] }),
    after: put(0, [11]),
  },
  {
    name: "A node appends without a lease",
    rule: "AppendsUnderLease",
    before: [...cluster(), ...put(0, [11]), lease(1, false)],
    invalidEvent: on(1, "append", { position: 1, records: [12] }),
    after: [lease(1), ...put(1, [12])],
  },
  {
    name: "A node appends under a lease that predates the segment",
    rule: "AppendsUnderLease",
    before: [...cluster().flatMap(earlierLease)],
    invalidEvent: on(1, "append", { position: 0, records: [11] }),
    after: [lease(1), ...put(0, [11])],
  },
  {
    name: "A process appends under the previous process's lease",
    rule: "AppendsUnderLease",
    before: [
      ...cluster({ replicas: [1] }),
      ...put(0, [11], []),
      died(1),
      ...restarted(1, 1),
      ...[1, 2, 3, 4].flatMap((index) => learn(index, commandAt(index, [1]), { nodes: [1] })),
      ...learn(5, registration(1, "run 1 again")),
      on(1, "openWriter", { length: 1 }),
    ],
    invalidEvent: on(1, "append", { position: 1, records: [12] }),
    after: [lease(1), on(1, "append", { position: 1, records: [12] })],
  },
  {
    name: "A segment gets a second writer",
    rule: "SingleWriterPerSegment",
    before: cluster(),
    invalidEvent: on(1, "openWriter", { length: 0 }),
    after: put(0, [11]),
  },
  {
    name: "The leader resumes its old segment after a restart",
    rule: "WriterNeverResumes",
    before: [
      ...cluster(),
      ...put(0, [11]),
      died(1),
      ...restarted(1, 1),
      ...[1, 2, 3, 4].flatMap((index) => learn(index, commandAt(index), { nodes: [1] })),
      ...learn(5, registration(1, "run 1 again")),
    ],
    invalidEvent: on(1, "openWriter", { length: 1 }),
    after: [],
  },
  {
    name: "The leader appends after a restart",
    rule: "AppendMessage",
    before: [...cluster(), ...put(0, [11]), died(1), ...restarted(1, 1)],
    invalidEvent: on(1, "append", { position: 1, records: [12] }),
    after: [],
  },
  {
    name: "A writer appends after it has applied BeginSeal",
    rule: "AppendMessage",
    before: [...cluster(), ...begin([2, 3, 1])],
    invalidEvent: on(1, "append", { position: 0, records: [11] }),
    after: [on(1, "abandon")],
  },
];
