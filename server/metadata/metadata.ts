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

/** Backoff between attempts while Raft has no leader, in milliseconds. */
const RETRY_MS = 30;

/**
 * The response to a forwarded proposal: the command's Raft index and its rejection reason, if any.
 * `null` if the receiver is not the Raft leader.
 */
export type ProposeResponse = { index: number; rejection: string | null } | null;

/**
 * The metadata RPCs. They carry Raft messages (`raft/message_codec.ts`) and encoded commands
 * (`command.ts`).
 */
export const METADATA_RPC = defineService("metadata", {
  raft: oneWay({ request: RAW, isControl: true }),
  propose: rpc<Uint8Array, ProposeResponse>({ request: RAW }),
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
    propose: (command) => metadata.proposeAsLeader(command.slice(), REQUEST_TIMEOUT_MS),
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
   * @throws {UnavailableError} if no Raft leader accepts it within `timeoutMs`.
   * @throws {OutcomeUnknownError} if a leader may have accepted it but didn't respond in time.
   */
  propose(command: Command, options = { timeoutMs: REQUEST_TIMEOUT_MS }): Promise<void> {
    const proposal = this.#propose(command, options);
    this.#inFlight.add(proposal);
    const untrack = () => {
      this.#inFlight.delete(proposal);
    };
    proposal.then(untrack, untrack);
    return proposal;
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

  async #propose(command: Command, options: { timeoutMs: number }): Promise<void> {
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
        const response = await this.#proposeOnce(bytes, timeoutMs);
        if (response?.rejection === null) return;
        if (response !== null) throw new RejectedError(response.rejection);
      } catch (error) {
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
  async proposeAsLeader(command: Uint8Array, timeoutMs: number): Promise<ProposeResponse> {
    if (!this.#raft.isLeader) return null;
    // Validate first. A malformed command can't be removed from the Raft log, and would block the
    // state machine on every node.
    decodeCommand(command);
    return await this.#appendToLog(command, timeoutMs);
  }

  async #appendToLog(command: Uint8Array, timeoutMs: number): Promise<ProposeResponse> {
    const { index, result } = await this.#raft.propose(command, { timeoutMs });
    const outcome = result as Outcome;
    return { index, rejection: outcome.ok ? null : outcome.reason };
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
  async #proposeOnce(bytes: Uint8Array, timeoutMs: number): Promise<ProposeResponse> {
    if (this.#raft.isLeader) {
      return await this.#appendToLog(bytes, timeoutMs).catch((error) => {
        if (error instanceof RaftOutcomeUnknownError) throw error;
        return null;
      });
    }
    const { leader, id } = this.#raft.status;
    if (leader === null || leader === id) return null;
    const response = await METADATA_RPC.propose.call(this.#peers, leader, bytes, { timeoutMs });
    if (response !== null) await this.#raft.waitApplied(response.index, { timeoutMs });
    return response;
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
