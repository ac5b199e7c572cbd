/**
 * A simulated cluster with a bucket, in its own `World`: either the source cluster or one restored
 * from its bucket.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import type { ClusterBroker } from "../../../server/broker/mod.ts";
import type { BackupStatus } from "../../../server/features/backup/mod.ts";
import { withLimit } from "../../../server/common/mod.ts";
import type { MetadataState } from "../../../server/metadata/mod.ts";
import type { Node } from "../../../server/mod.ts";
import { backupProblems } from "../../../server/features/backup/problems.ts";
import { problemLine } from "../../../server/common/problem.ts";
import { sleep } from "../../../world/mod.ts";
import { Machine, type MachineEnvironment, RAFT_PORT } from "../machine.ts";
import { framesIn, joinFrames, type MethodName } from "../rpc_tap.ts";
import { type StepListener, steppedBackup } from "./stepped_backup.ts";
import type { Shape } from "../shape.ts";
import { Transcript } from "../transcript.ts";
import {
  type SeededRandom,
  SimBucket,
  SimClock,
  SimNetwork,
  SimStalledError,
} from "../world/mod.ts";

/** Timeout of a step without faults, in simulated milliseconds. */
const STEP_MS_MAX = 60_000;
const RESPONSE_MS_MAX = 1500;
const RETRY_MS = 40;
const POLL_MS = 100;
const STEPS_MAX = 5_000_000;

/** A guarantee was violated. Ends the simulation. */
export class GuaranteeViolationError extends Error {
  override readonly name = "GuaranteeViolationError";
}

/** See {@link Site}. */
export interface SiteOptions extends Partial<Pick<MachineEnvironment, "onAppend" | "onSpecEvent">> {
  readonly random: SeededRandom;
  readonly shape: Shape;
  readonly onLine?: ((line: string) => void) | undefined;
  /**
   * Shares the given site's clock and bucket, but not its network. The bucket identifies its nodes
   * as `clone n1` etc.
   */
  readonly cloneOf?: Site;
}

/** Whether the bytes contain the string in UTF-8. */
export function hasText(bytes: Uint8Array, text: string): boolean {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).includes(text);
}

/**
 * Owns the machines, network and bucket of one cluster. The constructor does not start the
 * machines.
 */
export class Site {
  readonly clock: SimClock;
  readonly network: SimNetwork;
  readonly bucket: SimBucket;
  readonly machines: readonly Machine[];
  readonly random: SeededRandom;
  readonly shape: Shape;
  readonly transcript: Transcript;
  readonly problems: string[] = [];
  /**
   * Called before a node sends a request to another node. Returns whether the request is delivered.
   */
  onMessage: (method: MethodName, from: Machine, to: Machine) => boolean = () => true;
  /** Called before a node changes its disk. It may power machines off. */
  onDisk: (machine: Machine) => void = () => {};

  /**
   * Called before each backup step on a node. The step waits for the returned promise, and fails if
   * it rejects.
   */
  onStep: StepListener = () => {};
  /** For each call that has not returned: whether its node still runs. */
  readonly #openCalls: Set<() => boolean> = new Set();

  constructor({ cloneOf, onLine, ...options }: SiteOptions) {
    const clock = cloneOf?.clock ?? new SimClock({ stepsMax: STEPS_MAX });
    this.clock = clock;
    const { random, shape } = options;
    this.random = random;
    this.shape = shape;
    const transcript = new Transcript(() => clock.nowMs(), onLine);
    this.transcript = transcript;
    const network = new SimNetwork(clock, random.fork("network"), {
      latencyMsMin: shape.latencyMs.min,
      latencyMsMax: shape.latencyMs.max,
    });
    this.network = network;
    this.bucket = cloneOf?.bucket ?? new SimBucket({ clock, random: random.fork("bucket") });
    if (cloneOf === undefined) {
      this.bucket.onFate = ({ from, kind, name }, fate) =>
        transcript.add(from, `${kind} ${name}: ${fate}`);
    }
    const bucket = { store: (host: string) => this.bucket.store(cloneOf ? `clone ${host}` : host) };
    const environment: MachineEnvironment = {
      bucket,
      clock,
      network,
      transcript,
      onFailure: (message) => this.fail(message),
      onSpecEvent: () => {},
      onBytes: (...all) => this.#onBytes(...all),
      onDisk: (machine) => this.onDisk(machine),
      bucketCode: { Backup: steppedBackup((step) => this.onStep(step)) },
      ...options,
    };
    this.machines = Array.from(
      { length: shape.nodes },
      (_, at) =>
        new Machine(at + 1, at === 0 ? null : { host: "n1", port: RAFT_PORT }, environment),
    );
  }

  #onBytes(from: Machine, remote: string, bytes: Uint8Array): Uint8Array {
    const to = this.machines.find(({ host }) => remote.startsWith(`${host}:`));
    const frames = to ? framesIn(bytes) : null;
    if (!to || frames === null) return bytes;
    const passing = frames.filter(({ method }) =>
      method === null || this.onMessage(method, from, to)
    );
    return passing.length === frames.length ? bytes : joinFrames(passing);
  }

  /** The broker of any running node. */
  get broker(): ClusterBroker {
    return this.#running.broker as ClusterBroker;
  }

  /** The metadata of any running node. */
  get metadata(): MetadataState {
    return this.#running.inspect().metadata;
  }

  get #running(): Node {
    return this.machines.find(({ isPaused, state }) => state === "up" && !isPaused)!.node!;
  }

  fail(message: string): void {
    this.transcript.add("FAILED", message);
    this.problems.push(message);
  }

  /** Starts the first machines, by default all, and waits until they are voters. */
  async start(count: number = Infinity): Promise<void> {
    const machines = this.machines.slice(0, count);
    for (const machine of machines) machine.start();
    await this.until(
      () => `the cluster forms ${machines.map(({ refusal }) => refusal).join(" ")}`,
      () => machines.every(({ node }) => node?.inspect().voters.length === machines.length),
    );
  }

  /**
   * Snapshots all drives atomically. Returns a function that writes the snapshots to a site's
   * drives.
   */
  copyDrives(): (to: Site) => void {
    const copies = this.machines.map(({ drive }) =>
      drive.names().map((name) => [name, drive.copyFile(name)] as const)
    );
    return (to) => {
      for (const [at, { drive }] of to.machines.entries()) {
        for (const name of drive.names()) drive.loseFile(name);
        for (const [name, bytes] of copies[at]!) drive.putFile(name, bytes.slice());
      }
    };
  }

  /** Returns the files and objects that contain the string. */
  search(text: string): string[] {
    const files = this.machines.flatMap(({ drive, host }) =>
      drive.names().filter((name) => hasText(drive.copyFile(name), text)).map((name) =>
        `${host}/${name}`
      )
    );
    const objects = [...this.bucket.objects].filter(([, { bytes }]) => hasText(bytes, text));
    return [...files, ...objects.map(([name]) => name)];
  }

  /** Returns the backup problems that `check` reports, excluding notes. */
  backupProblems(): string[] {
    const metrics = this.machines.flatMap(({ node, nodeId: id }) => {
      if (node === null) return [];
      const { backup: bucket, raft } = node.inspect();
      return { id, bucket, raftLeader: raft.leader, uptimeMs: 0, awaitsBucket: false };
    });
    return backupProblems(metrics).filter(({ severity }) => severity !== "note").map(problemLine);
  }

  /** The backup status according to any running node. */
  get backup(): BackupStatus {
    return this.#running.inspect().backup!;
  }

  end(): void {
    for (const machine of this.machines) machine.kill();
  }

  /** The machines that clients call. */
  protected get targets(): readonly Machine[] {
    return this.machines;
  }

  /**
   * Calls the broker of a random node, as an HTTP handler does. Rejects if the node is down or the
   * call times out.
   */
  async call<T>(random: SeededRandom, call: (broker: ClusterBroker) => Promise<T>): Promise<T> {
    const machine = random.pick(this.targets);
    const { host, isPaused, node } = machine;
    if (node === null || isPaused) throw new Error(`${host} doesn't run`);
    const made = Promise.try(call, node.broker as ClusterBroker);
    const ended = made.catch((error) => {
      if (error instanceof TypeError || error.name === "AssertionError") this.fail(error.stack);
    });
    const isOpen = () => machine.node === node;
    this.#openCalls.add(isOpen);
    ended.then(() => this.#openCalls.delete(isOpen));
    if (await withLimit(this.clock, RESPONSE_MS_MAX, ended)) return await made;
    throw new Error(`${host} doesn't response`);
  }

  /**
   * Waits for all calls, including those that their clients have abandoned. Any of them may still
   * append, or delete a topic.
   */
  awaitOpenCalls(): Promise<void> {
    return this.until("all calls end", () => !this.#openCalls.values().some((isOpen) => isOpen()));
  }

  /** Retries a call until a node responds. */
  async insist<T>(random: SeededRandom, call: (broker: ClusterBroker) => Promise<T>): Promise<T> {
    for (;; await sleep(this.clock, RETRY_MS)) {
      try {
        return await this.call(random, call);
      } catch (error) {
        this.transcript.add("client", (error as Error).message);
      }
    }
  }

  /**
   * Advances time until `condition` holds.
   * @throws {GuaranteeViolationError} on a timeout or any other failure.
   */
  async until(what: string | (() => string), condition: () => boolean): Promise<void> {
    const { clock, problems } = this;
    try {
      await clock.runUntil(() => problems.length > 0 || condition(), { maxMs: STEP_MS_MAX });
    } catch (error) {
      if (!(error instanceof SimStalledError)) throw error;
      this.fail(`not in time: ${typeof what === "string" ? what : what()} (${error.message})`);
    }
    if (problems.length > 0) throw new GuaranteeViolationError(problems.join("\n"));
  }

  /** Like `until`, for a condition that is too expensive to evaluate after each event. */
  poll(what: string | (() => string), condition: () => boolean): Promise<void> {
    let dueMs = 0;
    return this.until(what, () => {
      if (this.clock.nowMs() < dueMs) return false;
      dueMs = this.clock.nowMs() + POLL_MS;
      return condition();
    });
  }

  /** Advances time until `work` completes. Throws like `until`. */
  async settle<T>(what: string, work: Promise<T>): Promise<T> {
    let isDone = false;
    work.finally(() => isDone = true).catch(() => {});
    await this.until(what, () => isDone);
    return await work;
  }

  /** Advances time by the given number of milliseconds. */
  wait(ms: number): Promise<void> {
    return this.settle("time passes", sleep(this.clock, ms));
  }
}
