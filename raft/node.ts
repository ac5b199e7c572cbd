/**
 * The driver of the Raft core. It feeds ticks and messages to the core, processes each `Ready`, and
 * returns results as promises. All protocol decisions are made by the core.
 *
 * @module
 */

import type { LogStore } from "../storage/common/mod.ts";
import {
  assert,
  type Clock,
  copyToSharedBuffer,
  type Logger,
  MalformedError,
  type Random,
  type Timer,
} from "../world/mod.ts";
import { bootstrapState, EMPTY_STATE, RaftCore } from "./core.ts";
import { DurableRaftLog } from "./durable_log.ts";
import type { RestoredState } from "./core_state.ts";
import type { Entry } from "./entry.ts";
import {
  busy,
  CommandTooLargeError,
  MembershipChangeError,
  NotRaftLeaderError,
  OutcomeUnknownError,
  RaftStoppedError,
  RaftTimeoutError,
  rejectedProposal,
} from "./errors.ts";
import {
  type CoreLimits,
  DEFAULT_LIMITS,
  MAX_COMMAND_BYTES,
  MAX_SNAPSHOT_BYTES,
  MAX_WAITING_PROPOSALS,
  MAX_WAITING_READS,
} from "./limits.ts";
import {
  type Configuration,
  isJoint,
  isMember,
  isNodeId,
  type MembershipChange,
} from "./membership.ts";
import { decodeMessage, encodeMessage } from "./message_codec.ts";
import type { Message, Persist, Ready, SnapshotChunk } from "./messages.ts";
import { isSoleLeader, QuorumContact } from "./quorum_contact.ts";
import { ReadQueue } from "./read_queue.ts";
import { SnapshotPolicy } from "./snapshot_policy.ts";
import { snapshotCompletedBy } from "./snapshot_transfer.ts";
import { type RaftStatus, statusKey, statusOf } from "./status.ts";
import { type Applied, ConditionWaiters, ProposalWaiters, type QueuedProposal } from "./waiting.ts";

/** Tick interval, in milliseconds. An election timeout is 10 to 20 ticks. */
const TICK_MS = 50;
/** Delay between the campaigns of successive voters after the leader goes down, in milliseconds. */
const CAMPAIGN_STAGGER_MS = 20;
/** Default number of applied entries that triggers a snapshot. */
const DEFAULT_SNAPSHOT_ENTRIES = 1024;
/**
 * Size of applied entries that triggers a snapshot. A large state raises the thresholds
 * (snapshot_policy.ts).
 */
const SNAPSHOT_BYTES = 4 * 1024 * 1024;

/** The replicated state machine. It must be deterministic and must not throw. */
export interface StateMachine {
  /**
   * Applies one committed command. If it was proposed on this node, `propose` resolves with the
   * returned value.
   */
  apply(index: number, command: Uint8Array): unknown;
  /**
   * Serializes the state, to at most 256 MiB. For a large state, returns an iterator of steps that
   * run over several event loop turns. The first step runs immediately. ⛔ The result must be the
   * state at that time, even if commands are applied between steps.
   */
  snapshot(): Uint8Array | Iterator<void, Uint8Array>;
  /** While this is false, log compaction waits. Default: true. */
  readonly canSnapshot?: boolean;
  /**
   * Replaces the state with a snapshot that covers all commands up to `index`. An empty snapshot is
   * the initial state.
   */
  restore(snapshot: Uint8Array, index: number): void;
  /**
   * Decodes a snapshot from the leader incrementally, without changing the state. The resulting
   * function is either called instead of `restore`, or discarded.
   */
  prepareRestore?(snapshot: Uint8Array, index: number): Iterator<void, () => void>;
  /**
   * Called when the snapshot at `index` is durable, so that a restart will load it or a later one.
   * For a restored snapshot, this call may come some time after `restore`.
   */
  snapshotIsDurable?(index: number): void;
}

/** Options of {@link RaftNode.open}. */
export interface RaftOptions {
  /** Node id, from 1 to 4294967295. */
  id: number;
  /** Contains the node's log, `raft/log`. */
  store: LogStore;
  /** Drives ticks and deadlines. */
  clock: Clock;
  /** Randomizes election timeouts and read request ids. */
  random: Random;
  logger: Logger;
  /** Applies every committed command, in order. */
  stateMachine: StateMachine;
  /** Sends a message. The transport may drop, duplicate or delay it, but must not corrupt it. */
  send(to: number, message: Uint8Array): void;
  /**
   * Applies only to an empty log. If true, starts a new group with this node as the only voter.
   * Otherwise the node waits to be added to a group.
   */
  bootstrap?: boolean;
  /** Aborts {@link RaftNode.open} while the bootstrap of a new group waits for free disk space. */
  signal?: AbortSignal;
  /** Number of applied entries that triggers a snapshot. */
  snapshotEntries?: number;
  /** Called after each snapshot attempt, with the error or `null`. */
  onSnapshot?(error: Error | null): void;
  /**
   * Minimum time without contact after which the leader is replaced, in milliseconds. Default and
   * minimum: 500.
   */
  leaderTimeoutMs?: number;
  /** Limits of the core, for tests and tuning. */
  limits?: Partial<CoreLimits>;
  /** Called when the status has changed. It must not call the node synchronously. */
  onStatus?(status: RaftStatus): void;
}

/** Options of calls that block until a result is available. */
export interface WaitOptions {
  /** Timeout, in milliseconds. */
  timeoutMs: number;
}

/**
 * One member of a Raft group. Owns the core, its durable log and pending calls. Use
 * {@link RaftNode.open}.
 */
export class RaftNode {
  readonly #options: RaftOptions;
  readonly #core: RaftCore;
  readonly #durable: DurableRaftLog;
  readonly #contact: QuorumContact;
  readonly #proposals = new ProposalWaiters();
  readonly #conditions = new ConditionWaiters();
  readonly #reads: ReadQueue;
  readonly #snapshots: SnapshotPolicy;
  #queue: QueuedProposal[] = [];
  /** Timer for the next tick, or `null` if the node is idle. */
  #tick: Timer | null = null;
  /** Timer for this node's delayed campaign (see `onLeaderDown`). */
  #campaignTimer: Timer | null = null;
  /**
   * Whether a local snapshot is being encoded, and whether a snapshot from the leader is being
   * decoded.
   */
  #isEncoding = false;
  #isDecoding = false;
  /** A decoded snapshot that is ready to install. `#drain` clears it. */
  #preparedRestore: { index: number; restore: () => void } | null = null;
  #drainScheduled = false;
  #stopped = false;
  #failure: Error | null = null;
  /** The last write, or `null` if all writes are durable. */
  #lastWrite: Promise<void> | null = null;
  #lastStatusKey = "";

  private constructor(options: RaftOptions, core: RaftCore, durable: DurableRaftLog) {
    this.#options = options;
    this.#core = core;
    this.#durable = durable;
    this.#contact = new QuorumContact({
      contactGapMsMax: core.state.limits.electionTicks * TICK_MS, // the minimum election timeout
      catchUp: (timeoutMs) => this.readIndex({ timeoutMs }),
    });
    this.#reads = new ReadQueue(options.random);
    const { snapshotEntries: entries = DEFAULT_SNAPSHOT_ENTRIES } = options;
    this.#snapshots = new SnapshotPolicy({ entries, bytes: SNAPSHOT_BYTES });
  }

  /**
   * Opens a node from the state in its store. Restores the state machine, and then asynchronously
   * applies the commands that are known to be committed.
   *
   * @throws {RaftLogCorruptError | StoreFailedError}
   * @throws the reason of `signal`.
   */
  static async open(options: RaftOptions): Promise<RaftNode> {
    assert(isNodeId(options.id), `${options.id} is a valid node id`);
    const { clock, logger, random, id } = options;
    const { log, state } = await DurableRaftLog.open(options.store, { clock, logger });
    let restored = state;
    if (restored === null && options.bootstrap) {
      restored = bootstrapState([id]);
      await begin(log, restored, options.signal);
    }
    restored ??= EMPTY_STATE;
    const leaderTicks = Math.ceil((options.leaderTimeoutMs ?? 0) / TICK_MS);
    const leaderGraceTicks = Math.max(0, leaderTicks - DEFAULT_LIMITS.electionTicks);
    const limits = { leaderGraceTicks, ...options.limits };
    const node = new RaftNode(options, new RaftCore({ id, random, restored, limits }), log);
    node.#start();
    return node;
  }

  #start(): void {
    const { state, state: { snapshot } } = this.#core;
    if (snapshot !== null) {
      this.#options.stateMachine.restore(snapshot.data, snapshot.index);
      this.#options.stateMachine.snapshotIsDurable?.(snapshot.index);
    }
    this.#options.logger.log("info", "raft: open", {
      term: state.term,
      lastIndex: state.log.lastIndex,
      snapshotIndex: state.snapshot?.index ?? 0,
    });
    // A sole voter does not need to wait for an election timeout.
    if (state.config.voters.length === 1 && state.config.votersOutgoing.length === 0) {
      this.#core.campaign();
    }
    this.#schedule();
  }

  /** The node's current status. */
  get status(): RaftStatus {
    return statusOf(this.#core, this.#failure);
  }

  /**
   * Whether this node is the leader. Cheaper than `status`, because it is checked for every applied
   * command.
   */
  get isLeader(): boolean {
    return this.#failure === null && this.#core.role === "leader";
  }

  /**
   * Whether this node is the leader and the only voter. If so, no entry can commit without this
   * node.
   */
  get isSoleVoter(): boolean {
    return isSoleLeader(this.#core);
  }

  /**
   * Milliseconds since the last confirmed contact with a quorum, or `Infinity`. The leader measures
   * from the send time of the last heartbeat round that a quorum acknowledged (0 for a single
   * voter). A follower measures from the leader's last message. After a loss of contact, new
   * contact counts only once this node has applied the entries that were committed in the meantime.
   */
  quorumContactMs(): number {
    return this.#contact.ageMs(this.#core, this.#options.clock.nowMs());
  }

  /**
   * Leader only: milliseconds for which a member that lacks committed entries has made no progress.
   * Returns 0 if the member is not stalled, or if this node is not the leader.
   */
  stalledMs(id: number): number {
    const { leaderTimeoutTicks, progress } = this.#core.state;
    const checks = progress.get(id)?.stalledChecks ?? 0;
    return checks * leaderTimeoutTicks * TICK_MS;
  }

  /**
   * Reports that the process of node `id` appears to be down. If it is the leader, an election
   * starts without waiting for the timeout. A false report is safe, and has no effect while a
   * majority has contact with the leader.
   *
   * Voters campaign one after another, highest id first, because they all detect the failure at the
   * same time. Otherwise two could win their pre-votes and split the vote, leaving no leader for a
   * full timeout.
   */
  onLeaderDown(id: number): void {
    const core = this.#core;
    this.#guard(() => {
      if (!core.clearLeader(id)) return;
      const { config: { voters }, term } = core.state;
      const before = voters.filter((voter) => voter > this.#options.id && voter !== id).length;
      const campaign = () => {
        const hasNoLeader = core.term === term && core.role === "follower" && core.leader === null;
        if (hasNoLeader) this.#guard(() => core.campaign());
        this.#schedule();
      };
      this.#campaignTimer?.cancel();
      if (before === 0) campaign();
      else this.#campaignTimer = this.#options.clock.after(before * CAMPAIGN_STAGGER_MS, campaign);
      this.#schedule();
    });
  }

  /**
   * Steps down without a successor. Unlike a transfer, this needs no follower that has the whole
   * log.
   */
  resign(): void {
    this.#guard(() => {
      this.#core.resign();
      this.#schedule();
    });
  }

  /** Handles a message from node `from`. An invalid message is logged and dropped. */
  step(from: number, bytes: Uint8Array): void {
    if (this.#stopped) return;
    let message: Message;
    try {
      message = decodeMessage(bytes);
      if (message.from !== from) {
        throw new MalformedError(`unexpected sender id ${message.from}`);
      }
      if (message.to !== this.#options.id) {
        throw new MalformedError(`unexpected recipient id ${message.to}`);
      }
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error;
      const reason = error.message;
      this.#options.logger.log("warn", "raft: dropped an invalid message", { from, reason });
      return;
    }
    if (message.type === "SnapshotChunk") this.#guard(() => this.#decodeAndStep(message));
    else this.#step(message);
  }

  #step(message: Message): void {
    this.#guard(() => {
      this.#core.step(message);
      this.#contact.onMessage(this.#core, message, this.#options.clock.nowMs());
    });
    this.#schedule();
  }

  /**
   * Passes a snapshot chunk to the Raft core. The last chunk is held back until the state machine
   * has decoded the complete snapshot in the background. The core treats a snapshot as applied as
   * soon as it has that chunk, so the decoded state must be ready by then. To Raft, the wait looks
   * like a network delay.
   */
  #decodeAndStep(chunk: SnapshotChunk): void {
    // The leader resends a chunk that gets no reply.
    if (this.#isDecoding) return;
    const data = snapshotCompletedBy(this.#core.state, chunk);
    const { index } = chunk;
    const steps = data && this.#options.stateMachine.prepareRestore?.(data, index);
    if (!steps) return this.#step(chunk);
    this.#isDecoding = true;
    this.#runSteps(steps, (restore) => {
      this.#isDecoding = false;
      this.#preparedRestore = { index, restore };
      this.#step({ ...chunk, data: data!.subarray(chunk.offset) });
    });
  }

  /** Runs the first step immediately, and the others in the scheduler's background lane. */
  #runSteps<T>(steps: Iterator<void, T>, onDone: (result: T) => void): void {
    const { scheduler } = this.#options.clock;
    const { done, value } = steps.next();
    if (done) return onDone(value);
    scheduler.next("background").then(() => {
      if (this.#stopped) steps.return?.();
      this.#guard(() => this.#runSteps(steps, onDone));
    });
  }

  /**
   * Proposes a command of at most 1 MiB. The caller must not modify it afterwards. Resolves with
   * the state machine's result once the command is applied on this node.
   *
   * @param options `check` is called once all earlier entries are applied, directly before the
   * append. So it sees the state that the command will be applied to. If it throws, nothing is
   * appended, and the call rejects with that error. Later proposals wait for it.
   * @throws {NotRaftLeaderError} the command was not appended
   * @throws {ProposalDroppedError} the command will never be committed
   * @throws {OutcomeUnknownError} the call timed out, or the node stopped
   * @throws {BusyError | CommandTooLargeError} the command was not appended
   */
  propose(
    command: Uint8Array,
    options: WaitOptions & { check?: (() => void) | undefined },
  ): Promise<Applied> {
    return new Promise((resolve, reject) => {
      this.#requireLeader();
      if (command.length > MAX_COMMAND_BYTES) {
        throw new CommandTooLargeError(
          `The command size of ${command.length} bytes exceeds the limit of ${MAX_COMMAND_BYTES}.`,
        );
      }
      if (this.#proposals.size + this.#queue.length >= MAX_WAITING_PROPOSALS) {
        throw busy(`${MAX_WAITING_PROPOSALS} proposals are pending`);
      }
      const deadlineMs = this.#deadline(options);
      this.#queue.push({ command, check: options.check, deadlineMs, resolve, reject });
      this.#schedule();
    });
  }

  /**
   * A barrier for linearizable reads. Resolves when the local state machine has applied everything
   * that was acknowledged before this call. Returns the read index.
   *
   * @throws {RaftTimeoutError | BusyError | RaftStoppedError}
   */
  async readIndex(options: WaitOptions): Promise<number> {
    if (this.#stopped) throw this.#stoppedError();
    if (this.#reads.size >= MAX_WAITING_READS) {
      throw busy(`${MAX_WAITING_READS} reads are pending`);
    }
    const deadlineMs = this.#deadline(options);
    const index = await new Promise<number>((resolve, reject) => {
      this.#reads.add({ resolve, reject, deadlineMs });
      this.#schedule();
    });
    await this.#waitApplied(index, deadlineMs);
    return index;
  }

  /** Resolves when this node has applied `index`. @throws {RaftTimeoutError | RaftStoppedError} */
  waitApplied(index: number, options: WaitOptions): Promise<void> {
    return this.#waitApplied(index, this.#deadline(options));
  }

  #waitApplied(index: number, deadlineMs: number): Promise<void> {
    if (this.#stopped) return Promise.reject(this.#stoppedError());
    if (this.#core.state.log.applied >= index) return Promise.resolve();
    this.#scheduleTick();
    return this.#conditions.wait(() => this.#core.state.log.applied >= index, {
      deadlineMs,
      what: `entry ${index} to be applied`,
    });
  }

  /**
   * Leader only: adds `id` as a learner, unless it is already a member. Resolves when the change is
   * committed.
   *
   * @throws {NotRaftLeaderError | MembershipChangeError} nothing was appended
   * @throws {RaftTimeoutError} the change may still be committed
   */
  addLearner(id: number, options: WaitOptions): Promise<void> {
    return this.#changeMembership(
      { addLearners: [id] },
      { ...options, isDone: (config) => isMember(config, id) },
    );
  }

  /**
   * Leader only: promotes a learner to voter once it has caught up. Throws the same errors as
   * `addLearner`. Also throws if `isWanted` returns false when the change is about to be proposed.
   */
  promote(id: number, options: WaitOptions & { isWanted?: () => boolean }): Promise<void> {
    return this.replaceVoters({ promote: [id], demote: [] }, options);
  }

  /**
   * Leader only: promotes learners and demotes voters in one change. Throws the same errors as
   * `promote`.
   */
  replaceVoters(
    { demote, promote }: { promote: readonly number[]; demote: readonly number[] },
    options: WaitOptions & { isWanted?: () => boolean },
  ): Promise<void> {
    return this.#changeMembership(
      { promote, demote },
      {
        ...options,
        isDone: ({ voters }) =>
          promote.every((id) => voters.includes(id)) && !demote.some((id) => voters.includes(id)),
      },
    );
  }

  /**
   * Leader only: removes a node. A leader that removes itself steps down. Throws the same errors as
   * `addLearner`.
   */
  removeNode(id: number, options: WaitOptions): Promise<void> {
    return this.#changeMembership(
      { remove: [id] },
      { ...options, isDone: (config) => !isMember(config, id) },
    );
  }

  /**
   * Leader only: transfers leadership to `to`. Resolves when `to` is the leader.
   *
   * @throws {NotRaftLeaderError | MembershipChangeError | RaftTimeoutError}
   */
  async transferLeadership(to: number, options: WaitOptions): Promise<void> {
    this.#requireLeader();
    const core = this.#core;
    const { term } = core;
    const rejection = core.transferLeadership(to);
    if (rejection !== null) {
      throw new MembershipChangeError(`Cannot transfer leadership: ${rejection}.`);
    }
    this.#schedule();
    await this.#conditions.wait(() => {
      if (core.leader === to) return true;
      if (core.term === term && core.state.transferee !== to) {
        throw new RaftTimeoutError(
          `The leadership transfer to node ${to} timed out. The leader is unchanged.`,
        );
      }
      return false;
    }, { deadlineMs: this.#deadline(options), what: `the leadership transfer to node ${to}` });
  }

  /**
   * Proposes a change as soon as the core allows it. Resolves when its final configuration is
   * committed. Nothing is proposed if `isDone` is already true for the current configuration.
   * `isWanted` is checked just before proposing.
   */
  async #changeMembership(
    change: MembershipChange,
    { isDone, isWanted, ...options }: WaitOptions & {
      isDone: (config: Configuration) => boolean;
      isWanted?: () => boolean;
    },
  ): Promise<void> {
    this.#requireLeader();
    let isProposed = false;
    await this.#conditions.wait(() => {
      const { state } = this.#core;
      if (isDone(state.config)) {
        return state.configs.index <= state.log.committed && !isJoint(state.config);
      }
      if (isProposed) return false;
      this.#requireLeader();
      if (isWanted?.() === false) {
        throw new MembershipChangeError("The membership change is no longer needed.");
      }
      const result = this.#core.changeMembership(change);
      if (result.ok) {
        isProposed = true;
        this.#schedule();
      } else if (!result.mayRetry) {
        throw new MembershipChangeError(`The membership change was rejected: ${result.reason}.`);
      }
      return false;
    }, {
      deadlineMs: this.#deadline(options),
      what: `membership change ${JSON.stringify(change)}`,
    });
  }

  #requireLeader(): void {
    if (this.#stopped) throw this.#stoppedError();
    if (this.#core.role !== "leader") throw new NotRaftLeaderError(this.#core.leader);
  }

  /** Stops the node and rejects all pending calls. Does not close the store. */
  stop(): Promise<void> {
    if (!this.#stopped) this.#shutDown();
    return Promise.resolve();
  }

  #shutDown(): void {
    const reason = this.#stoppedError();
    this.#stopped = true;
    this.#tick?.cancel();
    this.#campaignTimer?.cancel();
    const unknown = new OutcomeUnknownError(
      `${reason.message} The command may or may not be committed.`,
    );
    for (const proposal of this.#queue.splice(0)) proposal.reject(new NotRaftLeaderError(null));
    this.#proposals.rejectAll(unknown);
    this.#reads.rejectAll(reason);
    this.#conditions.rejectAll(reason);
    // Pending writes may still become durable, but this is not reported.
    this.#durable.close();
  }

  #stoppedError(): Error {
    return new RaftStoppedError(
      this.#failure
        ? `Raft failed on node ${this.#options.id}: ${this.#failure.message}`
        : `Raft was stopped on node ${this.#options.id}.`,
    );
  }

  #deadline(options: WaitOptions): number {
    return this.#options.clock.nowMs() + options.timeoutMs;
  }

  /**
   * Schedules the next tick unless one is scheduled. Ticks that were missed during a process pause
   * are skipped.
   */
  #scheduleTick(): void {
    if (this.#stopped) return;
    this.#tick ??= this.#options.clock.after(TICK_MS, () => this.#onTick());
  }

  #onTick(): void {
    this.#tick = null;
    const nowMs = this.#options.clock.nowMs();
    this.#guard(() => {
      this.#core.tick();
      this.#reads.tick(this.#core, nowMs);
    });
    this.#proposals.expire(nowMs);
    this.#conditions.expire(nowMs);
    this.#drain();
    if (!this.#isQuiescent()) this.#scheduleTick();
  }

  /**
   * Whether the log on disk is known to be corrupt. The node continues from memory, but can't
   * restart.
   */
  get isLogCorrupt(): boolean {
    return this.#durable.isCorrupt;
  }

  /** Takes a snapshot, unless one is in progress or no entry was applied since the last one. */
  requestSnapshot(): void {
    this.#guard(() => this.#maybeCompact({ isForced: true }));
    this.#schedule();
  }

  /** An idle single-node group needs no ticks. Any new call restarts them. */
  #isQuiescent(): boolean {
    return isSoleLeader(this.#core) && this.#core.state.config.learners.length === 0 &&
      this.#lastWrite === null && this.#queue.length === 0 &&
      this.#proposals.size + this.#reads.size + this.#conditions.size === 0;
  }

  /**
   * Schedules processing of the core's output. All inputs in one event loop turn share a `Ready`.
   */
  #schedule(): void {
    this.#scheduleTick();
    if (this.#drainScheduled || this.#stopped) return;
    this.#drainScheduled = true;
    this.#options.clock.soon(() => {
      this.#drainScheduled = false;
      this.#drain();
    });
  }

  #drain(): void {
    if (this.#stopped) return;
    const nowMs = this.#options.clock.nowMs();
    this.#guard(() => {
      this.#proposeQueued(nowMs);
      this.#reads.sendRequests(this.#core);
      for (let ready = this.#core.takeReady(); ready !== null; ready = this.#core.takeReady()) {
        this.#handle(ready);
        this.#maybeCompact();
      }
      this.#preparedRestore = null;
      this.#contact.onProgress(this.#core, nowMs);
      this.#reads.sendRequests(this.#core);
      this.#conditions.check();
      if (this.#queue.length > 0 && this.#isAllApplied) this.#schedule();
    });
    this.#maybeReport();
  }

  get #isAllApplied(): boolean {
    const { log } = this.#core.state;
    return log.applied === log.lastIndex;
  }

  /** Takes the queued proposals up to the first one whose check must wait or fails. */
  #takeAdmitted(nowMs: number): QueuedProposal[] {
    const queue = this.#queue;
    if (this.#core.role !== "leader") return queue.splice(0);
    const { check, deadlineMs, reject } = queue[0]!;
    if (check !== undefined) {
      if (!this.#isAllApplied && nowMs < deadlineMs) return [];
      try {
        if (!this.#isAllApplied) throw busy("earlier proposals are not applied yet");
        check();
      } catch (error) {
        queue.shift();
        reject(error as Error);
        return [];
      }
    }
    const end = queue.findIndex((each, index) => index > 0 && each.check !== undefined);
    return queue.splice(0, end < 0 ? queue.length : end);
  }

  #proposeQueued(nowMs: number): void {
    const queue = this.#queue.length === 0 ? [] : this.#takeAdmitted(nowMs);
    if (queue.length === 0) return;
    // Copy the commands. The log retains them for a long time, and a view would pin its entire
    // underlying buffer.
    const proposal = this.#core.propose(copyToSharedBuffer(queue.map(({ command }) => command)));
    if (proposal.ok) {
      const { firstIndex, term } = proposal;
      for (const [i, { deadlineMs, resolve, reject }] of queue.entries()) {
        this.#proposals.add(firstIndex + i, { term, deadlineMs, resolve, reject });
      }
    } else {
      for (const { reject } of queue) reject(rejectedProposal(proposal.reason, this.#core));
    }
  }

  #handle(ready: Ready): void {
    for (const message of ready.messages) this.#send(message);
    if (ready.persist !== null) this.#persist(ready.persist, ready.messagesWhenDurable);
    else if (ready.messagesWhenDurable.length > 0) this.#sendWhenDurable(ready.messagesWhenDurable);
    if (ready.install !== null) {
      if (this.#preparedRestore?.index === ready.install.index) this.#preparedRestore.restore();
      else this.#options.stateMachine.restore(ready.install.data, ready.install.index);
      this.#proposals.onInstalled(ready.install.index);
      this.#snapshots.restart();
    }
    for (const entry of ready.committed) this.#apply(entry);
    for (const { requestId, index } of ready.reads) {
      for (const reader of this.#reads.take(requestId)) reader.resolve(index);
    }
  }

  #persist(persist: Persist, messages: readonly Message[]): void {
    const write = this.#durable.persist(persist).then(() => {
      if (this.#lastWrite === write) this.#lastWrite = null;
      if (this.#stopped) return;
      this.#guard(() => {
        this.#core.onPersisted(persist.completion);
        const { snapshot } = persist.snapshot ?? {};
        if (snapshot) this.#options.stateMachine.snapshotIsDurable?.(snapshot.index);
      });
      for (const message of messages) this.#send(message);
      this.#schedule();
    });
    this.#lastWrite = write;
    write.catch((error) => this.#fail(error));
  }

  /**
   * Sends messages that need no new write, once all earlier writes are durable.
   */
  #sendWhenDurable(messages: readonly Message[]): void {
    const send = () => {
      if (!this.#stopped) {
        for (const message of messages) this.#send(message);
      }
    };
    if (this.#lastWrite === null) send();
    else this.#lastWrite.then(send, () => {});
  }

  #send(message: Message): void {
    try {
      this.#options.send(message.to, encodeMessage(message));
    } catch (error) {
      this.#options.logger.log("warn", "raft: failed to send a message", {
        to: message.to,
        error: String(error),
      });
    }
  }

  #apply(entry: Entry): void {
    const result = entry.kind === "command"
      ? this.#options.stateMachine.apply(entry.index, entry.data)
      : undefined;
    this.#snapshots.onApplied(entry);
    this.#proposals.onApplied(entry, result);
  }

  #maybeCompact({ isForced = false } = {}): void {
    if (this.#durable.isSavingSnapshot || this.#isEncoding) return;
    if (this.#options.stateMachine.canSnapshot === false) return;
    if (!isForced && !this.#snapshots.isDue(this.#core.state.snapshot?.data.length ?? 0)) return;
    this.#snapshots.restart();
    const index = this.#core.state.log.applied;
    const snapshot = this.#options.stateMachine.snapshot();
    if (snapshot instanceof Uint8Array) return this.#compact(index, snapshot);
    this.#isEncoding = true;
    let isAsync = false;
    this.#runSteps(snapshot, (data) => {
      this.#isEncoding = false;
      this.#compact(index, data);
      if (isAsync) this.#schedule();
    });
    isAsync = true;
  }

  #compact(index: number, data: Uint8Array): void {
    if (data.length > MAX_SNAPSHOT_BYTES) {
      // Failing here would stop every node of the group at the same entry, so let the log grow
      // instead.
      const sizes = { snapshotBytes: data.length, snapshotBytesMax: MAX_SNAPSHOT_BYTES };
      const event = "raft: snapshot is too large; the log cannot be compacted";
      this.#options.logger.log("error", event, sizes);
      const text = `snapshot size ${data.length} exceeds the limit of ${MAX_SNAPSHOT_BYTES} bytes`;
      return this.#options.onSnapshot?.(new Error(text));
    }
    this.#options.onSnapshot?.(null);
    this.#core.compact(index, data);
  }

  /**
   * Runs `work`, and stops the node if it throws. An error means a bug or corrupt state, so
   * continuing is unsafe.
   */
  #guard(work: () => void): void {
    try {
      if (!this.#stopped) work();
    } catch (error) {
      this.#fail(error as Error);
    }
  }

  #fail(error: Error): void {
    if (this.#failure !== null || this.#stopped) return;
    this.#failure = error;
    this.#options.logger.log("error", "raft: stopped after a fatal error", {
      error: error.message,
    });
    this.#shutDown();
    this.#maybeReport();
  }

  #maybeReport(): void {
    const { onStatus } = this.#options;
    if (onStatus === undefined) return;
    const key = statusKey(this.#core, this.#failure);
    if (key === this.#lastStatusKey) return;
    this.#lastStatusKey = key;
    onStatus(this.status);
  }
}

/**
 * Writes a new group's initial state. On a full disk, waits for free space or until the signal
 * aborts.
 */
async function begin(
  log: DurableRaftLog,
  state: RestoredState,
  signal: AbortSignal | undefined,
): Promise<void> {
  signal?.throwIfAborted();
  const end = () => log.close();
  signal?.addEventListener("abort", end);
  try {
    await log.begin(state);
  } catch (error) {
    signal?.throwIfAborted();
    throw error;
  } finally {
    signal?.removeEventListener("abort", end);
  }
}
