/**
 * A standalone segment writer on a simulated disk.
 *
 * @module
 */

import { fake } from "../fake.ts";
import { DEFAULT_TIMEOUTS } from "../../../server/common/mod.ts";
import type { LogStore, RecordBatch } from "../../../storage/mod.ts";
import { simulatedStore } from "../storage/mod.ts";
import type { SimClock, SimDrive } from "../../sim/world/mod.ts";
import {
  type AppendMeter,
  CONFIRMED,
  type Leases,
  SegmentWriter,
} from "../../../server/replication/leader/mod.ts";
import {
  type Control,
  lastControlOf,
  NO_CONTROL,
} from "../../../server/replication/segment/mod.ts";

/** A segment writer and its test hooks. */
export interface TestWriter {
  clock: SimClock;
  drive: SimDrive;
  store: LogStore;
  writer: SegmentWriter;
  /** Opens a new writer on the same log, as a single node does after a restart. */
  resume: () => Promise<SegmentWriter>;
  /** The reasons for which the writer abandoned its segment. */
  abandoned: string[];
  /** Sizes of the appends that reported a full disk. */
  rejectedLocally: number[];
  /** Sets whether too few nodes have free space. */
  setFullEverywhere: (isFull: boolean) => void;
}

/** Opens segment 1 of the partition `t` on node 1. */
export async function openWriter(
  replicas: readonly number[],
  entriesMax = 100_000,
  { isDiskFull = false, leases = { isValid: true } as Leases, mayFit = () => false, textEntries }: {
    isDiskFull?: boolean;
    leases?: Leases;
    textEntries?: number;
    mayFit?: (lengthBytes: number) => boolean;
  } = {},
): Promise<TestWriter> {
  const { clock, drive, store } = await simulatedStore();
  const abandoned: string[] = [];
  const rejectedLocally: number[] = [];
  let isClusterDiskFull = false;
  const log = store.create("segment/t/1");
  const context = {
    nodeId: 1,
    onReadable: () => {},
    store,
    leases,
    leadershipChecks: { request: () => CONFIRMED },
    clock,
    timeouts: DEFAULT_TIMEOUTS,
    meter: fake<AppendMeter>({ add: () => {}, work: { addDelay: () => {} } }),
    diskSpace: {
      isFull: isDiskFull,
      mayFit,
      committed: () => {},
      rejectedLocally: (lengthBytes: number) => {
        rejectedLocally.push(lengthBytes);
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
    rejectedLocally,
    setFullEverywhere: (isFull: boolean) => isClusterDiskFull = isFull,
  };
}

/** Appends records of any kind, as `BatchAppender` does. Resolves with the base offset. */
export async function appendTo(writer: SegmentWriter, records: RecordBatch): Promise<number> {
  for (let wait = writer.mustWait(); wait !== null; wait = writer.mustWait()) await wait;
  writer.requireCapacityFor(records.bytes.length);
  return await new Promise((resolve, reject) =>
    writer.appendAtomically({ resolve, reject }, records)
  );
}
