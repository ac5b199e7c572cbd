/**
 * The writer of a segment on a simulated disk, without a node around it.
 *
 * @module
 */

import { fake } from "../fake.ts";
import type { LogStore, RecordBatch } from "../../../storage/mod.ts";
import { simulatedStore } from "../storage/mod.ts";
import type { SimClock, SimDrive } from "../../sim/world/mod.ts";
import {
  ANSWERED,
  type AppendMeter,
  type Leases,
  SegmentWriter,
} from "../../../server/replication/leader/mod.ts";
import {
  type Control,
  lastControlOf,
  NO_CONTROL,
} from "../../../server/replication/segment/mod.ts";

/** A writer, and what is around it. */
export interface TestWriter {
  clock: SimClock;
  drive: SimDrive;
  store: LogStore;
  writer: SegmentWriter;
  /** Opens another writer for the same log, as after a restart of a node without others. */
  resume: () => Promise<SegmentWriter>;
  /** Why the writer abandoned its segment. */
  abandoned: string[];
  /** Lengths of the appends for which the node's disk was reported full. */
  refused: number[];
  /** Decides whether too few nodes have room. */
  setFullEverywhere: (isFull: boolean) => void;
}

/** Opens segment 1 of the partition `t` on node 1. */
export async function openWriter(
  replicas: readonly number[],
  entriesMax = 100_000,
  { mayFit = () => false, textEntries }: {
    textEntries?: number;
    mayFit?: (lengthBytes: number) => boolean;
  } = {},
): Promise<TestWriter> {
  const { clock, drive, store } = await simulatedStore();
  const abandoned: string[] = [];
  const refused: number[] = [];
  let isClusterDiskFull = false;
  const log = store.create("segment/t/1");
  const context = {
    nodeId: 1,
    onReadable: () => {},
    store,
    leases: { isValid: true } as Leases,
    leadershipChecks: { ask: () => ANSWERED },
    coarseClock: clock,
    meter: fake<AppendMeter>({ add: () => {} }),
    room: {
      isFull: false,
      mayFit,
      taken: () => {},
      refused: (lengthBytes: number) => {
        refused.push(lengthBytes);
        return Promise.resolve();
      },
      rejectedByReplicas: () => {},
    },
    isClusterDiskFull: () => isClusterDiskFull,
  };
  const open = (control: Control) =>
    new SegmentWriter(context, {
      partition: "t",
      number: 1,
      baseOffset: 0,
      replicas,
      log,
      control,
      limits: { entries: entriesMax, textEntries, bytes: 1e9 },
      streams: { append: () => {}, wake: () => {} },
      onBusy: () => {},
      onClosed: () => {},
      onAbandoned: (reason) => abandoned.push(reason),
    });
  const writer = open(NO_CONTROL);
  return {
    clock,
    drive,
    store,
    writer,
    resume: async () => open(await lastControlOf(log) ?? NO_CONTROL),
    abandoned,
    refused,
    setFullEverywhere: (isFull: boolean) => isClusterDiskFull = isFull,
  };
}

/** Calls the writer as `BatchAppender` does, for records of any kind. Resolves with the first offset. */
export async function appendTo(writer: SegmentWriter, records: RecordBatch): Promise<number> {
  for (let wait = writer.mustWait(); wait !== null; wait = writer.mustWait()) await wait;
  writer.mustHaveCapacityFor(records.bytes.length);
  return await new Promise((resolve, reject) => writer.appendWhole({ resolve, reject }, records));
}
