/**
 * A test fixture for a follower, and records to replicate to it.
 *
 * @module
 */

import { type Digest, NO_TRANSACTIONS } from "../../../server/replication/segment/mod.ts";
import { NO_JITTER } from "../no_jitter.ts";
import { poolBytes } from "../../../server/common/mod.ts";
import { silentJobs } from "../silent_jobs.ts";
import {
  crc32cByTables,
  type LogStore,
  openLogStore,
  RecordBatchBuilder,
} from "../../../storage/mod.ts";
import { silentLogger } from "../../../world/mod.ts";
import { RealClock } from "../../../world/real/mod.ts";
import { SeededRandom, SimDrive } from "../../sim/world/mod.ts";
import { MetadataState } from "../../../server/metadata/mod.ts";
import {
  Fences,
  Replicas,
  type ReplicateResponse,
  type StreamedBatch,
} from "../../../server/replication/follower/mod.ts";
import { creation, registration, sealing } from "../metadata/mod.ts";
import { testFlowControl } from "../flow_control.ts";

export const LEADER = 1;
/** The segment that the follower replicates. */
export const target = { partition: "t", segment: 1 };

/** A node with a replica of t/1, on a drive that can lose power. */
export class TestFollower {
  readonly clock = new RealClock();
  readonly random = new SeededRandom(7);
  readonly drive = new SimDrive({ clock: this.clock, random: this.random });
  readonly state = new MetadataState();
  readonly jobs = silentJobs(this.clock);
  store!: LogStore;
  readonly logged: string[] = [];
  fences!: Fences;
  replicas!: Replicas;
  /** Stub for a peer's response when this node copies records, starting at `position`. */
  copyRecords = (position: number): Promise<StreamedBatch> =>
    Promise.resolve(located(position, "copied"));
  /** Segments below this number have ended, according to the state on disk. */
  endedBefore = 0;
  /** Stub for the peer's digest. */
  digestAt = (): Promise<Digest> => Promise.reject(new Error("nobody is there"));
  /** Called after records were copied, and before they are appended. */
  onCopied: () => void = () => {};
  /** The disk usage that the node measures. */
  volume = { sizeBytes: 1e12, freeBytes: 1e12 };

  static async start(durability: "none" | null = null): Promise<TestFollower> {
    const holder = new TestFollower();
    for (const id of [LEADER, 2, 3]) holder.state.apply(registration(id), []);
    holder.state.apply(creation([LEADER, 2, 3], { durability }), []);
    await holder.open();
    return holder;
  }

  async open({ isReady = true, copyBytesMax = poolBytes("copies") } = {}): Promise<void> {
    const { clock, random, state } = this;
    // The store has its own clock, so a test that replaces the timers sees only those of
    // `Replicas`.
    this.store = await openLogStore({ disk: this.drive.mount(), clock: new RealClock(), random });
    this.fences = await Fences.open(this.store);
    this.replicas = new Replicas({
      flowControl: testFlowControl(),
      isDeleteDeferred: () => false,
      random: NO_JITTER,
      jobs: this.jobs,
      nodeId: 2,
      store: this.store,
      fences: this.fences,
      metadata: () => state,
      isEnded: ({ segment }) => segment < this.endedBefore,
      others: {
        copy: (_from, { position }) => {
          this.onCopied();
          return this.copyRecords(position);
        },
        digest: () => this.digestAt(),
      },
      crc32c: crc32cByTables,
      copyBytesMax,
      measure: () => Promise.resolve(this.volume),
      onFenced: () => {},
      diskSpace: { rejectedLocally: async () => {} },
      clock,
      logger: { ...silentLogger, log: (_, message) => this.logged.push(message) },
    });
    if (isReady) this.replicas.start();
  }

  append(position: number, ...entries: string[]): Promise<ReplicateResponse> {
    return this.stream(LEADER, target, located(position, ...entries));
  }

  /** Delivers a replication batch from node `from`, and returns the response. */
  stream(from: number, to: typeof target, streamed: StreamedBatch): Promise<ReplicateResponse> {
    return this.replicas.append(from, { ...to, ...streamed });
  }
}

/** Applies the seal of a segment recovery to this node's metadata. */
export function sealAt(state: MetadataState, length: number, more: { bytes?: number } = {}): void {
  state.apply({ kind: "beginSeal", ...target }, []);
  state.apply(
    sealing(1, length, { expectedNodeEpoch: null, nextLeader: 3, nextReplicas: [3], ...more }),
    [],
  );
}

/** Returns a replication batch that starts at `position`. */
export function located(position: number, ...entries: string[]): StreamedBatch {
  const batch = new RecordBatchBuilder();
  for (const entry of entries) batch.add(new TextEncoder().encode(entry));
  return { position, batch: batch.copy(), committed: 0, transactions: NO_TRANSACTIONS };
}
