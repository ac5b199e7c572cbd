/**
 * A simulated machine: a drive, a network address, and a node that can be started, killed and
 * paused.
 *
 * @module
 */

import { REQUEST_BUG_MESSAGE } from "../../server/common/mod.ts";
import { BOOTSTRAP_WAIT_MS, type Node, type NodeConfig, type NodeWorld } from "../../server/mod.ts";
import {
  type SegmentEvent,
  SegmentTrace,
  type TraceEvent,
} from "../../server/replication/segment/mod.ts";
import { dataFileNumber } from "../../storage/layout/mod.ts";
import { type Address, onBrokenInvariant } from "../../world/mod.ts";
import type { AppendEvent } from "../conformance/transactions/checker.ts";
import {
  type SeededRandom,
  type SimBucket,
  type SimClock,
  SimDrive,
  type SimNetwork,
} from "./world/mod.ts";
import { type Build, CURRENT_BUILD } from "./build.ts";
import { Gate, ProcessClock, ProcessDisk, ProcessNetwork, processStore } from "./process_world.ts";
import type { Shape } from "./shape.ts";
import { type Transcript, TranscriptLogger } from "./transcript.ts";

/** The message of an assertion that a test fails on purpose. */
export const PLANTED_INVARIANT = "planted by a test";

// Any other failed assertion fails the process at exit, even if a node caught it and no test
// looked.
onBrokenInvariant((error) => {
  // The unit tests of the simulated world misuse it on purpose, and may share this process.
  const isWorldTest = /tests\/sim\/world\/\w+_test\.ts/.test(error.stack ?? "");
  if (isWorldTest || error.message.endsWith(PLANTED_INVARIANT)) return;
  globalThis.addEventListener("unload", () => {
    throw error;
  });
});

/** The inter-node port and the client port of every node. */
export const RAFT_PORT = 6000;
export const CLIENT_PORT = 8080;

/** Matches the reasons of a node that exits because it lacks the cluster's metadata version. */
export const TOO_OLD = /version \d+.*: upgrade (this node|node \d+)/;

/** Time between two attempts to start a node on a failing disk. */
const RESTART_MS = 500;

/** The environment that all machines of a simulation share. */
export interface MachineEnvironment {
  readonly clock: SimClock;
  readonly network: SimNetwork;
  readonly random: SeededRandom;
  readonly shape: Shape;
  readonly transcript: Transcript;
  /** A host's name is this, and its node id. Default: "n". */
  readonly hostPrefix?: string;
  /** Nodes use this bucket if the shape has bucket settings. */
  readonly bucket?: Pick<SimBucket, "store">;
  /** Overrides for parts of the backup code. */
  readonly bucketCode?: Partial<Build["backup"]>;
  /** Called when a node violates an invariant. */
  readonly onFailure: (message: string) => void;
  /** Called with the nodes' trace events, in the terms of the TLA+ specification. */
  readonly onSpecEvent: (event: TraceEvent) => void;
  /** Called after `onSpecEvent` with the bytes that a leader appends. */
  readonly onAppend?: (event: AppendEvent) => void;
  /** Called with all bytes that a node writes to the network. Returns the bytes to send. */
  readonly onBytes: (machine: Machine, remote: string, bytes: Uint8Array) => Uint8Array;
  /** Called before a node changes its disk. It may power the machine off. */
  readonly onDisk: (machine: Machine, call: string) => void;
}

/** `off`: no process runs. `refused`: the node can't start with this disk. */
export type MachineState = "off" | "starting" | "up" | "stopping" | "refused";

/**
 * Owns a drive and the node process on it. The node id and host name are fixed; the drive can be
 * replaced.
 */
export class Machine {
  readonly nodeId: number;
  readonly host: string;
  drive: SimDrive;
  /** The node, while it serves clients. */
  node: Node | null = null;
  state: MachineState = "off";
  /** The reason why the node did not start. */
  refusal = "";
  /** Whether a disk fault was injected, so that the process is allowed to fail. */
  isDiskFaulty = false;
  /** Whether the disk was corrupted. */
  isCorrupt = false;
  /** Clock skew at the next start, in milliseconds. */
  dateErrorMs = 0;
  /** Upper bound on the free space that the file system reports. */
  freeBytes = Infinity;
  /**
   * The size that the file system reports; the drive's files count as used space. `Infinity` if it
   * is unknown.
   */
  volumeBytes = Infinity;
  /** The node's `--zone` and `--machine`, effective at the next start. */
  location: Pick<NodeConfig, "zone" | "machine"> = {};
  /**
   * The host that the node advertises to clients instead of its own, effective at the next start.
   */
  advertisedHost: string | undefined;
  /** The code that the node runs, effective at the next start. */
  build: Build = CURRENT_BUILD;
  /** The code of the latest start. */
  startedBuild: Build = CURRENT_BUILD;
  /** Resolves when the last start has succeeded or failed. */
  started: Promise<void> = Promise.resolve();
  /** Overrides for the settings from the shape, effective at the next start. */
  settings: Partial<NodeConfig> = {};
  /** Additions to the environment of the node, effective at the next start. */
  extensions: Pick<NodeWorld, "http" | "openSchemas" | "readConfigFile"> = {};
  /**
   * Number of power losses while a process was running, and the total number of cold logs at those
   * times.
   */
  powerCuts = 0;
  coldLogsAtPowerCuts = 0;
  readonly #in: MachineEnvironment;
  readonly #trace: SegmentTrace;
  /** Segments whose local replica is uncertain. `null` until the process has determined them. */
  #uncertain: readonly { partition: string; segment: number }[] | null = null;
  #join: Address | null;
  #gate: Gate;
  #clock: ProcessClock | null = null;
  /** Whether `start()` was called while the node was stopping. */
  #isStartedAgain = false;
  /** Functions that each restore a hidden data file. */
  #absent: (() => void)[] = [];
  #starts = 0;
  #boots = 1;
  #drives = 0;

  constructor(nodeId: number, join: Address | null, environment: MachineEnvironment) {
    this.nodeId = nodeId;
    this.host = `${environment.hostPrefix ?? "n"}${nodeId}`;
    this.#in = environment;
    this.#trace = new SegmentTrace(nodeId, (event) => environment.onSpecEvent(event));
    this.#join = join;
    this.#gate = new Gate(environment.clock);
    this.drive = this.#newDrive();
  }

  /** Whether the machine was ever started, with any drive. */
  get hasRun(): boolean {
    return this.#starts > 0;
  }

  /** Whether all its replicas of open segments are certain. */
  get isCertain(): boolean {
    const { partitions } = this.node?.inspect().metadata ?? {};
    if (partitions === undefined || this.#uncertain === null) return false;
    return this.#uncertain.every(({ partition, segment }) =>
      partitions.get(partition)?.segments.at(-1)?.number !== segment
    );
  }

  get isPaused(): boolean {
    return this.#gate.isPaused && this.state !== "off";
  }

  /** Starts a process. `state` reflects the result. */
  start(): void {
    if (this.state === "stopping") this.#isStartedAgain = true;
    if (this.state !== "off") return;
    const { bucket, clock, network, random, shape, transcript } = this.#in;
    const gate = new Gate(clock);
    this.#gate = gate;
    const start = ++this.#starts;
    const { build } = this;
    this.startedBuild = build;
    this.state = "starting";
    this.#uncertain = null;
    transcript.add(this.host, `start ${start}`);
    const tap = (remote: string, bytes: Uint8Array) => {
      transcript.addBytes(this.host, bytes);
      return this.#in.onBytes(this, remote, bytes);
    };
    this.#clock = new ProcessClock(clock, gate, this.#usualRate);
    this.#clock.scheduler = new build.world.Scheduler(this.#clock);
    this.#clock.dateErrorMs = this.dateErrorMs;
    const world = {
      clock: this.#clock,
      random: random.fork(`node ${this.nodeId} start ${start}`),
      network: new ProcessNetwork(network.host(this.host, { hasTls: true }), gate, {
        tap,
        busyPort: shape.isPipelined ? CLIENT_PORT : null,
      }),
      disk: new ProcessDisk(this.drive.mount(), gate, (call) => this.#in.onDisk(this, call)),
      logger: new TranscriptLogger(transcript, this.host, (level, message, fields) => {
        if (level === "error") this.#onError(message, fields);
      }),
      ...(bucket && shape.bucket &&
        {
          bucketCode: { ...build.backup, ...this.#in.bucketCode },
          objectStore: processStore(bucket.store(this.host), gate),
        }),
      volume: () => {
        const unusedBytes = Math.max(0, this.volumeBytes - this.drive.usedBytes);
        const freeBytes = Math.min(this.freeBytes, unusedBytes);
        return Promise.resolve({ sizeBytes: this.volumeBytes, freeBytes });
      },
      bootId: `${this.host} boot ${this.#boots}`,
      segmentEvents: {
        emit: (event: SegmentEvent) => {
          if (gate.isDead) return;
          if (event.kind === "ready") this.#uncertain = event.uncertain;
          this.#trace.emit(event);
          if (event.kind === "append") this.#in.onAppend?.(event);
        },
      },
    };
    const config = { ...this.#config(), ...this.settings };
    this.started = build.server.startNode(config, { ...world, ...this.extensions }).then((node) => {
      if (gate.isDead) return;
      this.node = node;
      this.state = "up";
      transcript.add(this.host, "up");
      node.stopped.then((reason) => reason && this.#onRejected(gate, reason));
    }, (error) => this.#onStartFailed(gate, error));
  }

  /** Makes the node's clock run `factor` times as fast as usual. */
  setClockRate(factor: number): void {
    this.#in.transcript.add(this.host, `clock × ${factor}`);
    this.#clock?.setRate(this.#usualRate * factor);
  }

  /** The time that {@link setClockRate} has cost the process's clock, in milliseconds. */
  get clockLostMs(): number {
    return this.#clock?.lostMs ?? 0;
  }

  /** Kills the process (SIGKILL). The page cache survives. */
  kill(): void {
    this.#end("killed");
    this.drive.kill();
  }

  /**
   * Cuts the power, which loses an arbitrary subset of the unsynced writes. Mode `lost` loses all
   * of them.
   */
  crash(mode?: "lost"): void {
    if (this.state !== "off") this.powerCuts++;
    this.coldLogsAtPowerCuts += this.node?.inspect().store.stats.coldLogs ?? 0;
    this.#end("lost power");
    this.drive.crash(mode);
    this.#boots++;
  }

  /**
   * Hides the data files from the next start, as if their disk were not mounted. The node must
   * refuse to start, and then the files reappear. Call it while the node is down.
   */
  hideDataFiles(): void {
    for (const name of this.drive.names()) {
      if (dataFileNumber(name) !== null) this.#absent.push(this.drive.hideFile(name));
    }
  }

  /** Pauses the process (SIGSTOP). */
  pause(): void {
    this.#in.transcript.add(this.host, "paused");
    this.#gate.pause();
    if (this.state !== "off") this.#in.network.freeze(this.host);
  }

  /** Resumes the process (SIGCONT). */
  resume(): void {
    if (!this.#gate.isPaused) return;
    this.#in.transcript.add(this.host, "resumed");
    this.#gate.resume();
    this.#in.network.thaw(this.host);
  }

  /** Shuts the node down gracefully (SIGTERM). */
  stop(): void {
    if (this.state !== "up") return;
    this.state = "stopping";
    const gate = this.#gate;
    this.#in.transcript.add(this.host, "stopping");
    this.node!.stop().then(() => {
      if (gate.isDead) return;
      const isStartedAgain = this.#isStartedAgain;
      this.kill(); // ends any remaining tasks of the process
      if (isStartedAgain) this.start();
    }, (error) => this.#in.onFailure(`${this.host} can't stop: ${error.stack}`));
  }

  /**
   * Replaces the drive with an empty one. The node then joins through `joinHost`, or starts without
   * `--join` if that is `null`.
   */
  wipe(joinHost: string | null): void {
    this.#end("gets another disk");
    this.drive.kill();
    this.drive = this.#newDrive();
    this.isCorrupt = false;
    this.#absent = [];
    this.#boots++;
    this.#join = joinHost === null ? null : { host: joinHost, port: RAFT_PORT };
  }

  get #usualRate(): number {
    return this.#in.shape.clockRates[this.nodeId - 1] ?? 1;
  }

  #newDrive(): SimDrive {
    const { clock, random, shape } = this.#in;
    return new SimDrive({
      clock,
      random: random.fork(`drive ${this.nodeId} ${++this.#drives}`),
      latencyMs: shape.diskLatencyMs,
    });
  }

  #config(): NodeConfig {
    const { shape } = this.#in;
    const movesEagerly = shape.moveBytesPerSecond !== undefined;
    return {
      nodeId: this.nodeId,
      raft: { host: this.host, port: RAFT_PORT },
      raftAdvertiseHost: this.host,
      clients: [{
        listen: { host: this.host, port: CLIENT_PORT },
        ...this.advertisedHost && { advertised: { host: this.advertisedHost, port: CLIENT_PORT } },
      }],
      ...this.location,
      join: this.#join,
      bootstrapWaitMs: this.#drives > 1 ? BOOTSTRAP_WAIT_MS : 0,
      replicationFactor: shape.replicationFactor,
      durability: shape.durability,
      maxSegmentEntries: shape.maxSegmentEntries,
      maxSegmentBytes: shape.maxSegmentBytes,
      ...shape.memoryBytes && { memoryBytes: shape.memoryBytes },
      monitorCheckMs: shape.monitorCheckMs,
      groupInitialDelayMs: 100,
      failureTimeoutMs: 1000,
      repairAfterMs: 2000,
      balanceAfterMs: shape.balanceAfterMs,
      ...movesEagerly && { moveBytesPerSecond: shape.moveBytesPerSecond! },
      maxFrameBytes: 1024 * 1024,
      version: this.build.name,
      ...(shape.bucket &&
        {
          clusterSettings: {
            "backup.interval.ms": `${shape.bucket.everyMs}`,
            "backup.retention.ms": `${shape.bucket.keepMs}`,
            ...shape.bucket.settings,
          },
        }),
      bounds: {
        storage: shape.storage,
        ...movesEagerly && { rebalance: { afterMs: 0, imbalanceBytesMin: 0 } },
        ...(shape.reserve && { reserve: shape.reserve }),
        raftSnapshotEntries: shape.raftSnapshotEntries,
        messageBytes: shape.messageBytes,
        producersEveryBytes: shape.producersEveryBytes,
        ...(shape.producersEveryBytes === 300 ? {} : { earlyGroupBytes: 0 }),
        offsetTombstoneMs: 6000,
        groupCacheBytes: 0,
        lists: { runsDelayed: 2, partBytes: 48, merged: 2 },
        ...(shape.bucketBounds && { bucket: shape.bucketBounds }),
        keyBytes: shape.keyBytes,
        tableBytes: 10 * shape.keyBytes,
        ...(shape.bucketBounds && { bucket: shape.bucketBounds }),
      },
    };
  }

  #end(how: string): void {
    this.#in.transcript.add(this.host, how);
    this.#gate.kill();
    this.#in.onSpecEvent({ node: this.nodeId, kind: "crash" });
    this.#in.network.killProcess(this.host);
    this.node = null;
    this.state = "off";
    this.#isStartedAgain = false;
    this.refusal = "";
  }

  /** Called when the node exits because the cluster rejects its data directory. */
  #onRejected(gate: Gate, reason: Error): void {
    if (gate.isDead || this.state !== "up") return;
    this.#in.transcript.add(this.host, `ended: ${reason.message}`);
    this.#end("ended");
    this.drive.kill();
    this.refusal = `${reason.name}: ${reason.message}`;
    this.state = "refused";
  }

  #onStartFailed(gate: Gate, error: Error): void {
    if (gate.isDead) return;
    this.#in.transcript.add(this.host, `would not start: ${error.message}`);
    this.#end("ended");
    this.drive.kill();
    const { DiskFullError, MissingFileError, StoreFailedError } = this.build.storage;
    const { DiskError } = this.build.world;
    if (error instanceof MissingFileError && this.#absent.length > 0) {
      for (const restoreCluster of this.#absent.splice(0)) restoreCluster();
      this.#in.clock.after(RESTART_MS, () => this.start());
      return;
    }
    const isStoreFailed = error instanceof StoreFailedError && this.isDiskFaulty;
    // The log store opens on a full disk, but the node needs free space for its startup writes.
    const isFull = error instanceof DiskFullError ||
      error instanceof DiskError && error.code === "NoSpace";
    if (isStoreFailed || isFull || error instanceof DiskError && this.isDiskFaulty) {
      // Retries, as a service manager does.
      this.#in.clock.after(RESTART_MS, () => this.start());
      return;
    }
    this.refusal = `${error.name}: ${error.message}`;
    this.state = "refused";
  }

  #onError(message: string, fields: Record<string, unknown>): void {
    const text = `${message} ${JSON.stringify(fields)}`;
    const isBug = message === REQUEST_BUG_MESSAGE || /Invariant broken/.test(text);
    if (isBug) return this.#in.onFailure(`${this.host}: ${text}`);
    if (this.isDiskFaulty || this.isCorrupt) return;
    // The node exits with this reason, and `refusal` reports it.
    if (TOO_OLD.test(text)) return;
    if (/stopped after a fatal error|storage failed|is corrupt/.test(message)) {
      this.#in.onFailure(`${this.host}: ${text}`);
    }
  }
}
