/**
 * Metadata for the other parts of a node: read the local state, propose commands through the Raft leader, wait for
 * changes.
 *
 * @module
 */

import {
  isDurabilityClaim,
  MAX_COMMAND_BYTES,
  OutcomeUnknownError as RaftOutcomeUnknownError,
  type RaftNode,
} from "../../raft/mod.ts";
import { type Clock, MalformedError, sleep } from "../../world/mod.ts";
import {
  OutcomeUnknownError,
  RejectedError,
  REQUEST_TIMEOUT_MS,
  UnavailableError,
} from "../common/mod.ts";
import { ENTRY_OVERHEAD_BYTES, type StorageQuotas } from "../quotas/mod.ts";
import {
  defineService,
  type Endpoints,
  oneWay,
  type Peers,
  PeerUnavailableError,
  RAW,
  RemoteError,
  rpc,
  type RpcCaller,
  serve,
} from "../rpc/mod.ts";
import { type Command, decodeCommand, encodeCommand } from "./command.ts";
import type { MetadataMachine } from "./machine.ts";
import type { Outcome } from "./outcome.ts";
import { type MetadataState, openSegmentOf } from "./state.ts";
import { PartitionWaiters } from "./partition_waiters.ts";

/** Pause between attempts while Raft has no leader, milliseconds. */
const RETRY_MS = 30;

/**
 * The Raft leader's reply to a proposal of another node: the command's index in the log, and why it was refused. `null`: this
 * node isn't the leader.
 */
export type ProposeResponse = { index: number; refusal: string | null } | null;

/** Requests are Raft messages (raft/message_codec.ts) and commands (command.ts). */
export const METADATA_RPC = defineService("metadata", {
  raft: oneWay({ request: RAW }),
  propose: rpc<Uint8Array, ProposeResponse>({ request: RAW }),
});

/** Serves {@link METADATA_RPC}. */
export function serveMetadata(
  { metadata, raft }: { raft: RaftNode; metadata: Metadata },
): Endpoints {
  return serve(METADATA_RPC, {
    raft: (message, caller) => {
      if (isDurabilityClaim(message) && isOtherDisk(metadata, caller)) return;
      raft.step(caller.nodeId, message);
    },
    propose: (command) => metadata.proposeHere(command.slice(), REQUEST_TIMEOUT_MS),
  });
}

/**
 * ⛔ Whether the sender's id belongs to another data directory, as far as this node knows. Such a sender can't vouch for
 * what the known one had. It may be a new directory, when this node was away, or a removed one whose message is late.
 * The handshake refuses it as well, but the connection may be older than this node's knowledge. (spec/DECISIONS.md, 7)
 */
function isOtherDisk(metadata: Metadata, { nodeId, incarnation }: RpcCaller): boolean {
  const known = metadata.state.nodes.get(nodeId);
  return known !== undefined && known.incarnation !== incarnation;
}

/** What {@link Metadata} needs. */
export interface MetadataParts {
  readonly machine: MetadataMachine;
  readonly raft: RaftNode;
  readonly peers: Peers;
  readonly clock: Clock;
  /** Is charged for each command that has an owner. Default: nobody is. */
  readonly storageQuotas?: Pick<StorageQuotas, "charge">;
}

/** One per node. */
export class Metadata {
  readonly #machine: MetadataMachine;
  readonly #raft: RaftNode;
  readonly #peers: Peers;
  readonly #clock: Clock;
  readonly #storageQuotas: MetadataParts["storageQuotas"];
  readonly #waiters: PartitionWaiters;
  #refresh: Promise<void> | null = null;
  #refreshedMs = -Infinity;
  #topicsVersion = 0;
  /** Proposals through this node that have no reply yet. */
  readonly #unanswered: Set<Promise<void>> = new Set();
  #isStopped = false;

  constructor(parts: MetadataParts) {
    this.#storageQuotas = parts.storageQuotas;
    this.#machine = parts.machine;
    this.#raft = parts.raft;
    this.#peers = parts.peers;
    this.#clock = parts.clock;
    this.#waiters = new PartitionWaiters(parts.clock);
    this.#machine.subscribe((change) => {
      const isOfTopic = change?.kind === "partition" && change.segment === null;
      if (change === null || isOfTopic) this.#topicsVersion++;
      if (change === null) this.#waiters.wakeAll();
      else if (change.kind === "partition" && !this.#isSealStarted(change)) {
        this.#waiters.wake(change.partition);
      }
    });
  }

  /**
   * Whether a recovery has only begun to seal the partition's open segment. Nobody can go on before it is sealed. Requests
   * for thousands of partitions may wait for that.
   */
  #isSealStarted(changed: { partition: string; segment: number | null }): boolean {
    if (changed.segment === null) return false;
    const partition = this.state.partitions.get(changed.partition);
    const open = partition && openSegmentOf(partition);
    return open !== undefined && open.isSealing && open.number === changed.segment;
  }

  /** The state after the last command that was applied here. */
  get state(): MetadataState {
    return this.#machine.state;
  }

  /** The state has all that was committed at this time of the node's clock, by the last {@link refresh}. */
  get refreshedMs(): number {
    return this.#refreshedMs;
  }

  /** Grows whenever topics or partitions are created or deleted. */
  get topicsVersion(): number {
    return this.#topicsVersion;
  }

  /**
   * Proposes `command`, through the Raft leader if that is another node, and resolves when it is applied here. A
   * command may be sent twice if a reply is lost: commands are designed to have one effect.
   *
   * @throws {RejectedError} if the state machine refuses it.
   * @throws {UnavailableError} if no Raft leader accepted it within `timeoutMs`.
   * @throws {OutcomeUnknownError} if a leader accepted it and didn't reply in time.
   */
  propose(command: Command, options = { timeoutMs: REQUEST_TIMEOUT_MS }): Promise<void> {
    const answered = this.#propose(command, options);
    this.#unanswered.add(answered);
    const forget = () => void this.#unanswered.delete(answered);
    answered.then(forget, forget);
    return answered;
  }

  /**
   * This node stops, or its disk has failed: proposals without a reply aren't sent again. If thousands of them tried that
   * until their time limit, the node could do nothing else, and not stop either.
   */
  stop(): void {
    this.#isStopped = true;
  }

  /** Resolves when all earlier proposals through this node have succeeded or failed. */
  async settled(): Promise<void> {
    await Promise.allSettled([...this.#unanswered]);
  }

  async #propose(command: Command, options: { timeoutMs: number }): Promise<void> {
    const deadlineMs = this.#clock.nowMs() + options.timeoutMs;
    const bytes = encodeCommand(command, this.state.format);
    mustBeReadable(bytes);
    if ("owner" in command) {
      this.#storageQuotas?.charge(command.owner, "state", ENTRY_OVERHEAD_BYTES + bytes.length);
    }
    let isSent = false;
    for (;;) {
      const timeoutMs = deadlineMs - this.#clock.nowMs();
      if (this.#isStopped) throw stopping(isSent);
      if (timeoutMs <= 0) {
        throw isSent ? unanswered(options.timeoutMs) : leaderless(options.timeoutMs);
      }
      try {
        const outcome = await this.#proposeOnce(bytes, timeoutMs);
        if (outcome === "unanswered") isSent = true;
        else if (outcome !== "no leader") {
          if (!outcome.ok) throw new RejectedError(outcome.reason);
          return;
        }
      } catch (error) {
        if (error instanceof RejectedError) throw error;
        if (!(error instanceof PeerUnavailableError)) isSent = true;
      }
      await sleep(this.#clock, RETRY_MS);
    }
  }

  /**
   * Handles a proposal of a node that takes this one for the Raft leader. It is never forwarded, so two nodes with old
   * views can't send it back and forth.
   */
  async proposeHere(command: Uint8Array, timeoutMs: number): Promise<ProposeResponse> {
    if (!this.#raft.isLeader) return null;
    // ⛔ Check it first. An unreadable command in the log can't be removed, and no node could apply anything after it.
    decodeCommand(command);
    const { index, result } = await this.#raft.propose(command, { timeoutMs });
    const outcome = result as Outcome;
    return { index, refusal: outcome.ok ? null : outcome.reason };
  }

  /**
   * Updates the local state to everything that was committed at the time of the call. Simultaneous calls share one
   * request.
   *
   * @throws {UnavailableError} if no majority answers in time.
   */
  refresh(options = { timeoutMs: REQUEST_TIMEOUT_MS }): Promise<void> {
    this.#refresh ??= Promise.resolve().then(() => {
      this.#refresh = null;
      const askedMs = this.#clock.nowMs();
      return this.#raft.readIndex(options).then(() => {
        this.#refreshedMs = Math.max(this.#refreshedMs, askedMs);
      }, (error: Error) => {
        throw new UnavailableError(`the cluster could not be asked: ${error.message}`);
      });
    });
    return this.#refresh;
  }

  /** Resolves at the partition's next change, or after `timeoutMs`. Then look at the state again. */
  changeOf(partition: string, timeoutMs: number): Promise<void> {
    return this.#waiters.wait(partition, timeoutMs);
  }

  /** Ends all these waits now. */
  wakeAll(): void {
    this.#waiters.wakeAll();
  }

  #proposeOnce(
    bytes: Uint8Array,
    timeoutMs: number,
  ): Promise<Outcome | "no leader" | "unanswered"> {
    if (!this.#raft.isLeader) return this.#forwardProposal(bytes, timeoutMs);
    return this.#raft.propose(bytes, { timeoutMs }).then(
      ({ result }) => result as Outcome,
      (error) => error instanceof RaftOutcomeUnknownError ? "unanswered" : "no leader",
    );
  }

  async #forwardProposal(
    bytes: Uint8Array,
    timeoutMs: number,
  ): Promise<Outcome | "no leader" | "unanswered"> {
    const { leader, id } = this.#raft.status;
    if (leader === null || leader === id) return "no leader";
    try {
      const reply = await METADATA_RPC.propose.call(this.#peers, leader, bytes, { timeoutMs });
      if (reply === null) return "no leader";
      await this.#raft.waitApplied(reply.index, { timeoutMs });
      return reply.refusal === null ? { ok: true } : { ok: false, reason: reply.refusal };
    } catch (error) {
      if (error instanceof RemoteError) return "unanswered";
      throw error;
    }
  }
}

/**
 * ⛔ Fields of a command come from clients, and one may be longer than what `decodeCommand` reads. Once that is in Raft's
 * log, every node would stop there, at every start.
 *
 * @throws {RejectedError}
 */
function mustBeReadable(command: Uint8Array): void {
  if (command.length > MAX_COMMAND_BYTES) {
    throw new RejectedError(`a change has at most ${MAX_COMMAND_BYTES} bytes: make smaller ones`);
  }
  try {
    decodeCommand(command);
  } catch (error) {
    if (!(error instanceof MalformedError)) throw error;
    throw new RejectedError(`a name or value is too long: ${error.message}`);
  }
}

function leaderless(waitedMs: number): UnavailableError {
  return new UnavailableError(
    `the cluster has no leader: waited ${waitedMs} ms; is a majority of the nodes running?`,
  );
}

function stopping(isSent: boolean): Error {
  const why = "this node no longer takes part in the cluster";
  return isSent
    ? new OutcomeUnknownError(`${why}: it may or may not have been done`)
    : new UnavailableError(`${why}: nothing was done`);
}

function unanswered(waitedMs: number): OutcomeUnknownError {
  return new OutcomeUnknownError(
    `the cluster's leader did not answer within ${waitedMs} ms: it may or may not have been done`,
  );
}
