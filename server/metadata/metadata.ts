/**
 * The interface to metadata for the other components of a node. It exposes the local state,
 * proposes commands through the Raft leader, and waits for changes.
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
  ChangedError,
  LOST_QUORUM_ADVICE,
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
  rpc,
  type RpcCaller,
  serve,
} from "../rpc/mod.ts";
import {
  type Command,
  decodeCommand,
  encodeCommand,
  formatOfCommand,
  METADATA_FORMAT_MIN,
} from "./command.ts";
import type { MetadataMachine } from "./machine.ts";
import type { Outcome } from "./outcome.ts";
import { type MetadataState, openSegmentOf } from "./state.ts";
import { PartitionWaiters } from "./partition_waiters.ts";
import { requireFormat } from "./versions.ts";
import { type Condition, isBinding, requireCondition } from "./conditions.ts";
import type { TopicIds } from "./topic_id.ts";

/** Backoff between attempts while Raft has no leader, in milliseconds. */
const RETRY_MS = 30;

/**
 * The response to a forwarded proposal: the command's Raft index and its rejection reason, if any.
 * `changed` is the `ChangedError.what` of a failed condition. `null` if the receiver is not the
 * Raft leader.
 */
export type ProposeResponse = { index: number; rejection: string | null; changed?: string } | null;

/** Options of {@link Metadata.propose}. */
export interface ProposeOptions {
  /** Default: `REQUEST_TIMEOUT_MS`. */
  readonly timeoutMs?: number;
  readonly condition?: Condition | undefined;
}

interface Proposal {
  readonly bytes: Uint8Array;
  readonly condition: Condition | null;
}

/**
 * The metadata RPCs. They carry Raft messages (`raft/message_codec.ts`) and encoded commands
 * (`command.ts`).
 */
export const METADATA_RPC = defineService("metadata", {
  raft: oneWay({ request: RAW, isControl: true }),
  propose: rpc<Uint8Array, ProposeResponse>({ request: RAW }),
  proposeIf: rpc<{ base64: string; condition: Condition }, ProposeResponse>(),
});

/** Serves {@link METADATA_RPC}. */
export function serveMetadata(
  { metadata, raft }: { raft: RaftNode; metadata: Metadata },
): Endpoints {
  return serve(METADATA_RPC, {
    raft: (message, caller) => {
      if (isDurabilityClaim(message) && isOtherIncarnation(metadata, caller)) return;
      raft.step(caller.nodeId, message);
    },
    propose: (command) => metadata.proposeAsLeader({ bytes: command.slice(), condition: null }),
    proposeIf: ({ base64, condition }) =>
      metadata.proposeAsLeader({ bytes: Uint8Array.fromBase64(base64), condition }),
  });
}

/**
 * Whether a message comes from another data directory (incarnation) than the one that local
 * metadata has for the sender's node id. The sender may be a replacement that joined while this
 * node was down, or a removed node whose message was delayed. ⛔ Its votes and acknowledgements must
 * not count as those of the registered directory, whose Raft log it doesn't have. The handshake
 * makes the same check, but the connection may predate the metadata change.
 */
function isOtherIncarnation(metadata: Metadata, { nodeId, incarnation }: RpcCaller): boolean {
  const registered = metadata.state.nodes.get(nodeId);
  return registered !== undefined && registered.incarnation !== incarnation;
}

/** Dependencies of {@link Metadata}. */
export interface MetadataDeps {
  readonly machine: MetadataMachine;
  readonly raft: RaftNode;
  readonly peers: Peers;
  readonly clock: Clock;
  readonly topicIds: TopicIds;
  /**
   * Charges the size of each command that has an `owner` to that user's storage quota. Default: no
   * quota.
   */
  readonly storageQuotas?: Pick<StorageQuotas, "charge">;
}

/**
 * A node's access point to metadata. Owns the node's pending proposals and the waiters for
 * partition changes.
 */
export class Metadata {
  readonly #machine: MetadataMachine;
  readonly #raft: RaftNode;
  readonly #peers: Peers;
  readonly #clock: Clock;
  readonly #topicIds: TopicIds;
  readonly #storageQuotas: MetadataDeps["storageQuotas"];
  readonly #waiters: PartitionWaiters;
  #refresh: Promise<void> | null = null;
  #refreshedMs = -Infinity;
  #topicsVersion = 0;
  /** Proposals from this node that are awaiting a response. */
  readonly #inFlight: Set<Promise<void>> = new Set();
  #isStopped = false;

  constructor(deps: MetadataDeps) {
    this.#storageQuotas = deps.storageQuotas;
    this.#machine = deps.machine;
    this.#raft = deps.raft;
    this.#peers = deps.peers;
    this.#clock = deps.clock;
    this.#topicIds = deps.topicIds;
    this.#waiters = new PartitionWaiters(deps.clock);
    this.#machine.subscribe((change) => {
      const isTopicChange = change?.kind === "partition" && change.segment === null;
      if (change === null || isTopicChange) this.#topicsVersion++;
      if (change === null) this.#waiters.wakeAll();
      else if (change.kind === "partition" && !this.#isSealStarted(change)) {
        this.#waiters.wake(change.partition);
      }
    });
  }

  /**
   * Whether a metadata change only marks the partition's open segment as being sealed. Requests
   * that wait for a change of the partition are not woken by this one. They can't proceed until the
   * seal is complete, and there may be thousands of them.
   */
  #isSealStarted(changed: { partition: string; segment: number | null }): boolean {
    if (changed.segment === null) return false;
    const partition = this.state.partitions.get(changed.partition);
    const open = partition && openSegmentOf(partition);
    return open !== undefined && open.isSealing && open.number === changed.segment;
  }

  /** The state after the last locally applied command. */
  get state(): MetadataState {
    return this.#machine.state;
  }

  /**
   * Local time of the last successful {@link refresh}. The state includes all commands committed
   * before then.
   */
  get refreshedMs(): number {
    return this.#refreshedMs;
  }

  /** Increases whenever topics or partitions are created or deleted. */
  get topicsVersion(): number {
    return this.#topicsVersion;
  }

  /**
   * Proposes `command`, forwarding it to the Raft leader if necessary, and resolves once it is
   * applied locally. A command is resent if its response is lost, so all commands must be
   * idempotent.
   *
   * @throws {RejectedError} if the state machine rejects the command, or if it needs a newer
   * metadata version.
   * @throws {ChangedError} if the object of the condition has changed.
   * @throws {UnavailableError} if no Raft leader accepts it within `timeoutMs`.
   * @throws {OutcomeUnknownError} if a leader may have accepted it but didn't respond in time.
   */
  propose(
    command: Command,
    { condition, timeoutMs = REQUEST_TIMEOUT_MS }: ProposeOptions = {},
  ): Promise<void> {
    const binding = condition && isBinding(command, condition) ? condition : null;
    const proposal = this.#propose(command, binding, { timeoutMs });
    this.#inFlight.add(proposal);
    const untrack = () => {
      this.#inFlight.delete(proposal);
    };
    proposal.then(untrack, untrack);
    return proposal;
  }

  /**
   * Checks a condition against the local state, for a request that may need no command. Call
   * {@link refresh} first. @throws {ChangedError}
   */
  requireLocally(condition: Condition, command: Command | null = null): void {
    requireCondition(this.state, condition, { command, topicIds: this.#topicIds });
  }

  /**
   * Stops retrying pending proposals. Called on shutdown and after a disk failure. Otherwise
   * thousands of proposals could retry until their deadlines, which would starve the node and delay
   * its shutdown.
   */
  stop(): void {
    this.#isStopped = true;
  }

  /** Resolves when all earlier proposals through this node have succeeded or failed. */
  async settled(): Promise<void> {
    await Promise.allSettled([...this.#inFlight]);
  }

  async #propose(
    command: Command,
    condition: Condition | null,
    options: { timeoutMs: number },
  ): Promise<void> {
    const deadlineMs = this.#clock.nowMs() + options.timeoutMs;
    const format = formatOfCommand(command.kind);
    if (format > METADATA_FORMAT_MIN) {
      // Another node may have finalized the upgrade a moment ago.
      if (format > this.state.format) await this.refresh(options);
      requireFormat(this.state, { name: `the operation ${command.kind}`, format });
    }
    // A starting node may not have replayed the last finalization yet.
    const bytes = encodeCommand(command, Math.max(format, this.state.format));
    validateEncoding(bytes);
    if ("owner" in command) {
      this.#storageQuotas?.charge(command.owner, "state", ENTRY_OVERHEAD_BYTES + bytes.length);
    }
    let isSent = false;
    for (;;) {
      const timeoutMs = deadlineMs - this.#clock.nowMs();
      if (this.#isStopped) throw stoppedError(isSent);
      if (timeoutMs <= 0) {
        throw isSent ? timeoutError(options.timeoutMs) : noLeaderError(options.timeoutMs);
      }
      try {
        const response = await this.#proposeOnce({ bytes, condition }, timeoutMs);
        if (response?.rejection === null) return;
        if (response?.changed !== undefined) {
          throw new ChangedError(response.changed, response.rejection);
        }
        if (response !== null) throw new RejectedError(response.rejection);
      } catch (error) {
        // The change may be that of an earlier attempt, whose response was lost.
        if (error instanceof ChangedError && isSent) {
          throw new OutcomeUnknownError(`${error.what} has changed, perhaps by this request`);
        }
        if (error instanceof RejectedError) throw error;
        if (!(error instanceof PeerUnavailableError)) isSent = true;
      }
      await sleep(this.#clock, RETRY_MS);
    }
  }

  /**
   * Handles a forwarded proposal. It is never forwarded again, so two nodes with stale leader
   * information can't pass it back and forth.
   */
  async proposeAsLeader(proposal: Proposal): Promise<ProposeResponse> {
    if (!this.#raft.isLeader) return null;
    // Validate first. A malformed command can't be removed from the Raft log, and would block the
    // state machine on every node.
    decodeCommand(proposal.bytes);
    return await this.#appendToLog(proposal, REQUEST_TIMEOUT_MS);
  }

  async #appendToLog({ bytes, condition }: Proposal, timeoutMs: number): Promise<ProposeResponse> {
    const check = condition
      ? () => this.requireLocally(condition, decodeCommand(bytes))
      : undefined;
    try {
      const { index, result } = await this.#raft.propose(bytes, { check, timeoutMs });
      const outcome = result as Outcome;
      return { index, rejection: outcome.ok ? null : outcome.reason };
    } catch (error) {
      if (!(error instanceof RejectedError)) throw error;
      const changed = error instanceof ChangedError && { changed: error.what };
      return { index: this.#machine.index, rejection: error.message, ...changed };
    }
  }

  /**
   * Waits until the local state includes all commands committed before the call (a Raft read
   * index). Concurrent calls share one request.
   *
   * @throws {UnavailableError} if a quorum doesn't respond in time.
   */
  refresh(options = { timeoutMs: REQUEST_TIMEOUT_MS }): Promise<void> {
    this.#refresh ??= Promise.resolve().then(() => {
      this.#refresh = null;
      const requestedMs = this.#clock.nowMs();
      return this.#raft.readIndex(options).then(() => {
        this.#refreshedMs = Math.max(this.#refreshedMs, requestedMs);
      }, (error: Error) => {
        throw new UnavailableError(`failed to refresh metadata: ${error.message}`);
      });
    });
    return this.#refresh;
  }

  /**
   * Resolves at the partition's next change, or after `timeoutMs`. The caller must then recheck the
   * state.
   */
  changeOf(partition: string, timeoutMs: number): Promise<void> {
    return this.#waiters.wait(partition, timeoutMs);
  }

  /** Resolves all pending {@link changeOf} calls immediately. */
  wakeAll(): void {
    this.#waiters.wakeAll();
  }

  /**
   * Resolves with `null` if there is no leader. Unless the error is a `PeerUnavailableError`, a
   * failure is ambiguous.
   */
  async #proposeOnce(proposal: Proposal, timeoutMs: number): Promise<ProposeResponse> {
    if (this.#raft.isLeader) {
      return await this.#appendToLog(proposal, timeoutMs).catch((error) => {
        if (error instanceof RaftOutcomeUnknownError) throw error;
        return null;
      });
    }
    const { leader, id } = this.#raft.status;
    if (leader === null || leader === id) return null;
    const response = await this.#forward(leader, proposal, { timeoutMs });
    if (response !== null) await this.#raft.waitApplied(response.index, { timeoutMs });
    return response;
  }

  #forward(
    leader: number,
    { bytes, condition }: Proposal,
    options: { timeoutMs: number },
  ): Promise<ProposeResponse> {
    if (condition === null) return METADATA_RPC.propose.call(this.#peers, leader, bytes, options);
    const request = { base64: bytes.toBase64(), condition };
    return METADATA_RPC.proposeIf.call(this.#peers, leader, request, options);
  }
}

/**
 * Checks that a command can be decoded. Its fields come from clients and may exceed the decoder's
 * limits. Such a command in the Raft log would crash every node on every start.
 *
 * @throws {RejectedError}
 */
function validateEncoding(command: Uint8Array): void {
  if (command.length > MAX_COMMAND_BYTES) {
    throw new RejectedError(
      `metadata change of ${command.length} bytes exceeds the limit of ${MAX_COMMAND_BYTES}: ` +
        "split it into smaller requests",
    );
  }
  try {
    decodeCommand(command);
  } catch (error) {
    if (!(error instanceof MalformedError)) throw error;
    throw new RejectedError(`a name or value is too long: ${error.message}`);
  }
}

function noLeaderError(waitedMs: number): UnavailableError {
  return new UnavailableError(
    `no metadata leader after ${waitedMs} ms: check that a majority of the nodes is running. ${LOST_QUORUM_ADVICE}`,
  );
}

function stoppedError(isSent: boolean): Error {
  const why = "this node is shutting down or has failed";
  return isSent
    ? new OutcomeUnknownError(`${why}; the change may or may not have been applied`)
    : new UnavailableError(`${why}; the change was not applied`);
}

function timeoutError(waitedMs: number): OutcomeUnknownError {
  return new OutcomeUnknownError(
    `the metadata leader did not respond within ${waitedMs} ms; the change may or may not have been applied`,
  );
}
