/**
 * The driver of the core. It passes ticks and messages to the core, does what each `Ready` says, and returns results as
 * promises. The core makes all decisions.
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
import { snapshotEndedBy } from "./snapshot_transfer.ts";
import { type RaftStatus, statusKey, statusOf } from "./status.ts";
import { type Applied, ConditionWaiters, ProposalWaiters, type QueuedProposal } from "./waiting.ts";

/** Length of a tick, milliseconds. Election timeouts take 10 to 20 ticks. */
const TICK_MS = 50;
/** When the leader is gone, each voter campaigns so much later than the one with the next higher id, milliseconds. */
const TURN_MS = 20;
/** A snapshot is taken after this many applied entries … */
const DEFAULT_SNAPSHOT_ENTRIES = 1024;
/** … or after this many bytes of them. With a large state it is taken later (snapshot_policy.ts). */
const SNAPSHOT_BYTES = 4 * 1024 * 1024;

/** The replicated state machine. It must be deterministic and must not throw. */
export interface StateMachine {
  /** Applies one committed command. The proposer on this node gets the returned value. */
  apply(index: number, command: Uint8Array): unknown;
  /**
   * Returns the whole state, at most 256 MiB. A large one returns steps instead, which run in several turns of the event
   * loop. The first one runs at once. ⛔ The result is the state at that time, whatever is applied between the steps.
   */
  snapshot(): Uint8Array | Iterator<void, Uint8Array>;
  /**
   * Replaces the state by a snapshot, which covers all commands up to `index`. An empty snapshot is the state before
   * the first command.
   */
  restore(snapshot: Uint8Array, index: number): void;
  /**
   * Decodes a snapshot from the leader in steps, and changes nothing. The result is called in place of `restore`, or is
   * dropped.
   */
  prepareRestore?(snapshot: Uint8Array, index: number): Iterator<void, () => void>;
  /**
   * Called when the snapshot at `index` is durable. After a restart this node begins with that snapshot or a later one.
   * For a restored snapshot, this may come some time after `restore`.
   */
  snapshotIsDurable?(index: number): void;
}

/** Options of {@link RaftNode.open}. */
export interface RaftOptions {
  /** 1 to 4294967295. */
  id: number;
  /** Contains the node's log, `raft/log`. */
  store: LogStore;
  /** For ticks and deadlines. */
  clock: Clock;
  /** For election timeouts and read request ids. */
  random: Random;
  logger: Logger;
  /** Applies every committed command, in order. */
  stateMachine: StateMachine;
  /** Sends a message. It may get lost, be duplicated or be late, but must not be changed. */
  send(to: number, message: Uint8Array): void;
  /**
   * If the log is empty: true starts a new group with this node as the only voter, false waits to be added to a group.
   */
  bootstrap?: boolean;
  /** Ends {@link RaftNode.open} with its reason while a new group waits for room on a full disk. */
  signal?: AbortSignal;
  /** Entries between two snapshots. */
  snapshotEntries?: number;
  /** Called when a snapshot was taken (`null`), or with the reason why it can't be. */
  onSnapshot?(error: Error | null): void;
  /** Limits of the core, for tests and tuning. */
  limits?: Partial<CoreLimits>;
  /** Called when the status has changed. It must not call the node synchronously. */
  onStatus?(status: RaftStatus): void;
}

/** Options of calls that wait. */
export interface WaitOptions {
  /** Time limit, milliseconds. */
  timeoutMs: number;
}

/** One member of a Raft group. Create it with {@link RaftNode.open}. */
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
  /** The next tick; `null` if none is needed. */
  #tick: Timer | null = null;
  /** This node's turn to campaign. */
  #turn: Timer | null = null;
  /** Whether the steps of this node's snapshot are running, and those of one from the leader. */
  #isEncoding = false;
  #isDecoding = false;
  /** A decoded snapshot, until the next drain. */
  #prepared: { index: number; restore: () => void } | null = null;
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
      silenceMsMax: core.state.limits.electionTicks * TICK_MS, // no timeout ends earlier
      catchUp: (timeoutMs) => this.readIndex({ timeoutMs }),
    });
    this.#reads = new ReadQueue(options.random);
    const { snapshotEntries: entries = DEFAULT_SNAPSHOT_ENTRIES } = options;
    this.#snapshots = new SnapshotPolicy({ entries, bytes: SNAPSHOT_BYTES });
  }

  /**
   * Opens a node with the state in its store. It restores the state machine, and soon applies all commands that it
   * knows to be committed.
   *
   * @throws {RaftLogCorruptError | StoreFailedError}
   * @throws the reason of `signal`.
   */
  static async open(options: RaftOptions): Promise<RaftNode> {
    assert(isNodeId(options.id), `${options.id} is a node id`);
    const { clock, logger, random, id } = options;
    const { log, state } = await DurableRaftLog.open(options.store, { clock, logger });
    let restored = state;
    if (restored === null && options.bootstrap) {
      restored = bootstrapState([id]);
      await begin(log, restored, options.signal);
    }
    restored ??= EMPTY_STATE;
    const limits = options.limits ?? {};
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
    // The only voter need not wait for a timeout.
    if (state.config.voters.length === 1 && state.config.votersOutgoing.length === 0) {
      this.#core.campaign();
    }
    this.#schedule();
  }

  /** The node's current status. */
  get status(): RaftStatus {
    return statusOf(this.#core, this.#failure);
  }

  /** Whether this node leads. The status says so too, but this costs nothing, and is asked at each applied command. */
  get isLeader(): boolean {
    return this.#failure === null && this.#core.role === "leader";
  }

  /** Whether this node leads and is the only voter. Then nothing is decided without it, also after it has stopped. */
  get isAlone(): boolean {
    return isSoleLeader(this.#core);
  }

  /**
   * Milliseconds since this node certainly had contact with a majority, or `Infinity`. On the leader, it counts from
   * when the last heartbeat round was sent that a quorum answered (0 for a single voter). On a follower, it counts from
   * the leader's last message. After a silence, contact counts only when this node has applied what was committed
   * meanwhile.
   */
  quorumContactMs(): number {
    return this.#contact.ageMs(this.#core, this.#options.clock.nowMs());
  }

  /**
   * On the leader: for how long a member has confirmed no entry, though it lacks committed ones, milliseconds. 0 for others,
   * and on other nodes.
   */
  stalledMs(id: number): number {
    const { limits, progress } = this.#core.state;
    const checks = progress.get(id)?.stalledChecks ?? 0;
    return checks * limits.electionTicks * TICK_MS;
  }

  /**
   * Call this if the process of node `id` seems to have ended. If it leads, the election needn't wait for a timeout. It is
   * safe if that is wrong, and changes nothing while a majority still hears the leader.
   *
   * ⛔ Voters campaign in turn, the highest id first. They all notice it in the same moment: two would win their pre-votes
   * and split the votes, and there would be no leader for a whole timeout.
   */
  onLeaderDown(id: number): void {
    const core = this.#core;
    this.#guard(() => {
      if (!core.clearLeader(id)) return;
      const { config: { voters }, term } = core.state;
      const before = voters.filter((voter) => voter > this.#options.id && voter !== id).length;
      const campaign = () => {
        const isOpen = core.term === term && core.role === "follower" && core.leader === null;
        if (isOpen) this.#guard(() => core.campaign());
        this.#schedule();
      };
      this.#turn?.cancel();
      if (before === 0) campaign();
      else this.#turn = this.#options.clock.after(before * TURN_MS, campaign);
      this.#schedule();
    });
  }

  /** Handles a message from node `from`. Logs and drops an invalid one. */
  step(from: number, bytes: Uint8Array): void {
    if (this.#stopped) return;
    let message: Message;
    try {
      message = decodeMessage(bytes);
      if (message.from !== from) {
        throw new MalformedError(`it claims to be from node ${message.from}`);
      }
      if (message.to !== this.#options.id) throw new MalformedError(`it is for node ${message.to}`);
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error;
      this.#options.logger.log("warn", "raft: message dropped", { from, reason: error.message });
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
   * The core gets the last piece of a snapshot only when the state machine has decoded the whole. To Raft that is a delayed
   * message, and the core never counts an entry as applied that the state machine lacks.
   */
  #decodeAndStep(chunk: SnapshotChunk): void {
    // The leader repeats a piece that gets no reply.
    if (this.#isDecoding) return;
    const data = snapshotEndedBy(this.#core.state, chunk), { index } = chunk;
    const steps = data && this.#options.stateMachine.prepareRestore?.(data, index);
    if (!steps) return this.#step(chunk);
    this.#isDecoding = true;
    this.#runSteps(steps, (restore) => {
      this.#isDecoding = false;
      this.#prepared = { index, restore };
      this.#step({ ...chunk, data: data!.subarray(chunk.offset) });
    });
  }

  /** Runs the first step now, and the others when the event loop has time. */
  #runSteps<T>(steps: Iterator<void, T>, onDone: (result: T) => void): void {
    const { turns } = this.#options.clock;
    const { done, value } = steps.next();
    if (done) return onDone(value);
    turns.next("background").then(() => {
      if (this.#stopped) steps.return?.();
      this.#guard(() => this.#runSteps(steps, onDone));
    });
  }

  /**
   * Proposes a command (at most 1 MiB; don't change it afterwards). Resolves with the state machine's result when the
   * command is applied on this node.
   *
   * @throws {NotRaftLeaderError} the command was certainly not appended
   * @throws {ProposalDroppedError} the command will certainly never be committed
   * @throws {OutcomeUnknownError} the time was over, or the node stopped
   * @throws {BusyError | CommandTooLargeError} the command was certainly not appended
   */
  propose(command: Uint8Array, options: WaitOptions): Promise<Applied> {
    if (this.#stopped) return Promise.reject(this.#stoppedError());
    if (this.#core.role !== "leader") {
      return Promise.reject(new NotRaftLeaderError(this.#core.leader));
    }
    if (command.length > MAX_COMMAND_BYTES) {
      return Promise.reject(
        new CommandTooLargeError(
          `The command has ${command.length} bytes, but at most ${MAX_COMMAND_BYTES} are allowed.`,
        ),
      );
    }
    if (this.#proposals.size + this.#queue.length >= MAX_WAITING_PROPOSALS) {
      return Promise.reject(busy(`${MAX_WAITING_PROPOSALS} proposals are waiting`));
    }
    return new Promise((resolve, reject) => {
      const deadlineMs = this.#deadline(options);
      this.#queue.push({ command, deadlineMs, resolve, reject });
      this.#schedule();
    });
  }

  /**
   * For linearizable reads: resolves when this node's state machine has applied everything that was acknowledged before
   * this call. Returns the index up to which that is.
   *
   * @throws {RaftTimeoutError | BusyError | RaftStoppedError}
   */
  async readIndex(options: WaitOptions): Promise<number> {
    if (this.#stopped) throw this.#stoppedError();
    if (this.#reads.size >= MAX_WAITING_READS) {
      throw busy(`${MAX_WAITING_READS} reads are waiting`);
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
    this.#arm();
    return this.#conditions.wait(() => this.#core.state.log.applied >= index, {
      deadlineMs,
      what: `until entry ${index} is applied here`,
    });
  }

  /**
   * On the leader: adds `id` as a learner, unless it is a member already. Resolves when that is committed.
   *
   * @throws {NotRaftLeaderError | MembershipChangeError} nothing was appended
   * @throws {RaftTimeoutError} it may still happen
   */
  addLearner(id: number, options: WaitOptions): Promise<void> {
    return this.#changeMembership({ addLearners: [id] }, {
      ...options,
      isDone: (config) => isMember(config, id),
    });
  }

  /**
   * On the leader: makes a learner a voter, after it has caught up. Throws like `addLearner`, also if `isWanted` returns
   * false by then.
   */
  promote(id: number, options: WaitOptions & { isWanted?: () => boolean }): Promise<void> {
    return this.#changeMembership({ promote: [id] }, {
      ...options,
      isDone: (config) => config.voters.includes(id),
    });
  }

  /** On the leader: promotes learners and demotes voters in one change. Throws like `promote`. */
  replaceVoters(
    { demote, promote }: { promote: readonly number[]; demote: readonly number[] },
    options: WaitOptions & { isWanted?: () => boolean },
  ): Promise<void> {
    return this.#changeMembership({ promote, demote }, {
      ...options,
      isDone: ({ voters }) =>
        promote.every((id) => voters.includes(id)) && !demote.some((id) => voters.includes(id)),
    });
  }

  /** On the leader: removes a node. If that is the leader itself, it steps down. Throws like `addLearner`. */
  removeNode(id: number, options: WaitOptions): Promise<void> {
    return this.#changeMembership({ remove: [id] }, {
      ...options,
      isDone: (config) => !isMember(config, id),
    });
  }

  /**
   * On the leader: transfers leadership to `to`. Resolves when `to` leads.
   *
   * @throws {NotRaftLeaderError | MembershipChangeError | RaftTimeoutError}
   */
  async transferLeadership(to: number, options: WaitOptions): Promise<void> {
    this.#mustLead();
    const core = this.#core;
    const { term } = core;
    const refusal = core.transferLeadership(to);
    if (refusal !== null) {
      throw new MembershipChangeError(`Leadership can't be transferred: ${refusal}.`);
    }
    this.#schedule();
    await this.#conditions.wait(() => {
      if (core.leader === to) return true;
      if (core.term === term && core.state.transferee !== to) {
        throw new RaftTimeoutError(
          `Node ${to} did not take over in time. The leader is unchanged.`,
        );
      }
      return false;
    }, { deadlineMs: this.#deadline(options), what: `transfer of leadership to node ${to}` });
  }

  /**
   * Proposes a change as soon as the core allows it. Resolves when its last configuration is committed. `isDone`: whether a
   * configuration has it already; then nothing is proposed. `isWanted` is asked right before the proposal.
   */
  async #changeMembership(
    change: MembershipChange,
    { isDone, isWanted, ...options }: WaitOptions & {
      isDone: (config: Configuration) => boolean;
      isWanted?: () => boolean;
    },
  ): Promise<void> {
    this.#mustLead();
    let isProposed = false;
    await this.#conditions.wait(() => {
      const { state } = this.#core;
      if (isDone(state.config)) {
        return state.configs.index <= state.log.committed && !isJoint(state.config);
      }
      if (isProposed) return false;
      this.#mustLead();
      if (isWanted?.() === false) {
        throw new MembershipChangeError("The membership change is no longer wanted.");
      }
      const result = this.#core.changeMembership(change);
      if (result.ok) {
        isProposed = true;
        this.#schedule();
      } else if (!result.mayRetry) {
        throw new MembershipChangeError(`The membership change was refused: ${result.reason}.`);
      }
      return false;
    }, {
      deadlineMs: this.#deadline(options),
      what: `membership change ${JSON.stringify(change)}`,
    });
  }

  #mustLead(): void {
    if (this.#stopped) throw this.#stoppedError();
    if (this.#core.role !== "leader") throw new NotRaftLeaderError(this.#core.leader);
  }

  /** Stops the node and rejects all waiting calls. Does not close the store. */
  stop(): Promise<void> {
    if (!this.#stopped) {
      this.#shutDown(new RaftStoppedError("The Raft node was stopped."));
      // Pending writes may still become durable, but this is not reported.
      this.#durable.close();
    }
    return Promise.resolve();
  }

  #shutDown(reason: Error): void {
    this.#stopped = true;
    this.#tick?.cancel();
    this.#turn?.cancel();
    const unknown = new OutcomeUnknownError(
      `${reason.message} The command may or may not be committed.`,
    );
    const queue = this.#queue;
    this.#queue = [];
    for (const proposal of queue) proposal.reject(new NotRaftLeaderError(null));
    this.#proposals.rejectAll(unknown);
    this.#reads.rejectAll(reason);
    this.#conditions.rejectAll(reason);
  }

  #stoppedError(): Error {
    return new RaftStoppedError(
      this.#failure
        ? `The Raft node failed: ${this.#failure.message}`
        : "The Raft node was stopped.",
    );
  }

  #deadline(options: WaitOptions): number {
    return this.#options.clock.nowMs() + options.timeoutMs;
  }

  /** Sees to it that there is a next tick. Those that a suspended process has missed are skipped. */
  #arm(): void {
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
    if (!this.#isQuiescent()) this.#arm();
  }

  /** A node that is alone and has no work needs no ticks. Any new call starts them again. */
  #isQuiescent(): boolean {
    return isSoleLeader(this.#core) && this.#core.state.config.learners.length === 0 &&
      this.#lastWrite === null && this.#queue.length === 0 &&
      this.#proposals.size + this.#reads.size + this.#conditions.size === 0;
  }

  /** Processes the core's output soon. All inputs in one turn of the event loop share a `Ready`. */
  #schedule(): void {
    this.#arm();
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
      this.#proposeQueued();
      this.#reads.ask(this.#core);
      for (let ready = this.#core.takeReady(); ready !== null; ready = this.#core.takeReady()) {
        this.#handle(ready);
        this.#maybeCompact();
      }
      this.#prepared = null;
      this.#contact.onProgress(this.#core, nowMs);
      this.#reads.ask(this.#core);
      this.#conditions.check();
    });
    this.#maybeReport();
  }

  #proposeQueued(): void {
    if (this.#queue.length === 0) return;
    const queue = this.#queue;
    this.#queue = [];
    // The log keeps them for long. Those of other memory would keep all of that.
    const proposal = this.#core.propose(copyToSharedBuffer(queue.map(({ command }) => command)));
    if (proposal.ok) {
      queue.forEach(({ deadlineMs, resolve, reject }, i) =>
        this.#proposals.add(proposal.firstIndex + i, {
          term: proposal.term,
          deadlineMs,
          resolve,
          reject,
        })
      );
      return;
    }
    for (const { reject } of queue) reject(rejectedProposal(proposal.reason, this.#core));
  }

  #handle(ready: Ready): void {
    for (const message of ready.messages) this.#send(message);
    if (ready.persist !== null) this.#persist(ready.persist, ready.messagesWhenDurable);
    else if (ready.messagesWhenDurable.length > 0) this.#sendWhenDurable(ready.messagesWhenDurable);
    if (ready.install !== null) {
      if (this.#prepared?.index === ready.install.index) this.#prepared.restore();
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
   * Sends messages for which there is nothing new to write. Earlier writes may still be pending, so it waits for them.
   */
  #sendWhenDurable(messages: readonly Message[]): void {
    const send = () => {
      if (!this.#stopped) { for (const message of messages) this.#send(message); }
    };
    if (this.#lastWrite === null) send();
    else this.#lastWrite.then(send, () => {});
  }

  #send(message: Message): void {
    try {
      this.#options.send(message.to, encodeMessage(message));
    } catch (error) {
      this.#options.logger.log("warn", "raft: could not send", {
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

  #maybeCompact(): void {
    if (this.#durable.isSavingSnapshot || this.#isEncoding) return;
    if (!this.#snapshots.isDue(this.#core.state.snapshot?.data.length ?? 0)) return;
    this.#snapshots.restart();
    const index = this.#core.state.log.applied, snapshot = this.#options.stateMachine.snapshot();
    if (snapshot instanceof Uint8Array) return this.#compact(index, snapshot);
    this.#isEncoding = true;
    let isLater = false;
    this.#runSteps(snapshot, (data) => {
      this.#isEncoding = false;
      this.#compact(index, data);
      if (isLater) this.#schedule();
    });
    isLater = true;
  }

  #compact(index: number, data: Uint8Array): void {
    if (data.length > MAX_SNAPSHOT_BYTES) {
      // If the node stopped here, all nodes of the group would stop at the same entry. So we let the log grow.
      const sizes = { snapshotBytes: data.length, snapshotBytesMax: MAX_SNAPSHOT_BYTES };
      this.#options.logger.log("error", "raft: snapshot too large, log not compacted", sizes);
      const text = `the snapshot has ${data.length} bytes, and the limit is ${MAX_SNAPSHOT_BYTES}`;
      return this.#options.onSnapshot?.(new Error(text));
    }
    this.#options.onSnapshot?.(null);
    this.#core.compact(index, data);
  }

  /** An error in `work` is a bug or a corrupt state. Then the node stops, since continuing could do harm. */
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
    this.#options.logger.log("error", "raft: stopped by an error", { error: error.message });
    this.#shutDown(this.#stoppedError());
    this.#durable.close();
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

/** Writes a new group's first state. On a full disk this waits until there is room, or the signal aborts. */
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
