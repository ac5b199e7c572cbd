/**
 * Ensures that a share group member processes a message's last delivery attempt with no other
 * message in flight.
 *
 * A response with only that message (`delivery.ts`) is not sufficient. Kafka clients fetch from all
 * nodes concurrently, and prefetch while the application is still processing. A crash uses up an
 * attempt of all those messages.
 *
 * A member receives a last attempt only while it holds no message from any node, and receives
 * nothing else until it acknowledges that attempt (rule Q23 in docs/internals/queues.md).
 *
 * Each node tracks the leases that it has delivered to a member, because the partitions' leaders
 * may be other nodes. A message counts as held until it is acknowledged, its own lease expires, or
 * the session that acquired it ends or is opened again. So a message that the member never
 * acknowledges delays a last attempt by at most one lease duration. Nodes coordinate only for last
 * attempts:
 *
 * 1. Node A acquires a last attempt, and sends a claim on the member to all other nodes.
 * 2. Each node pauses its deliveries to the member, and responds whether the member holds messages
 *    from it.
 * 3. If the member holds none, A delivers the message. Otherwise A releases it, and claims again on
 *    later fetches.
 * 4. On each fetch, the other nodes check with A whether its claim has ended.
 *
 * An unresponsive node is treated as having no messages and no claims.
 *
 * @module
 */

import { bisect, type Clock } from "../../../world/mod.ts";
import { BoundedMap } from "../../common/mod.ts";
import type { Routes } from "../../controller/mod.ts";
import { defineService, type Endpoints, rpc, serve } from "../../rpc/mod.ts";
import type { AcquiredMessages } from "./queue_messages.ts";
import type { Acknowledgement } from "./queue_state.ts";
import type { Span } from "./queue_types.ts";

/**
 * Maximum number of members that a node tracks: twice its share session limit. Eviction is in LRU
 * order.
 */
const MEMBERS_MAX = 4000;
/**
 * Maximum number of spans that a node tracks for a member. A client can split its leases into one
 * span per message, by renewing every other one. The older spans then stop counting as held. That
 * matters only if the member acknowledges all newer ones first.
 */
export const HELD_SPANS_MAX = 128;
/** RPC timeout, in milliseconds. */
const CALL_MS_MAX = 1000;
/**
 * A claim without a delivery is ignored after this many milliseconds: the member may no longer
 * fetch from its node.
 */
const CLAIM_WAIT_MS_MAX = 1000;

/** The status of a member on one node. */
interface MemberStatus {
  /** Whether the member holds messages from the node. */
  readonly isBusy: boolean;
  /** Whether the member holds a last attempt. */
  readonly isIsolated: boolean;
  /**
   * Whether the node has a last attempt for the member, and is waiting for it to be idle on all
   * nodes.
   */
  readonly isClaimed: boolean;
}

const IDLE: MemberStatus = { isBusy: false, isIsolated: false, isClaimed: false };

/** Queries a member's status. With `isClaim`, the node also pauses its deliveries to the member. */
const ISOLATION_RPC = defineService("isolation", {
  status: rpc<{ key: string; isClaim: boolean }, MemberStatus>({ timeoutMs: CALL_MS_MAX }),
});

/** Consecutive messages that a member holds. */
interface HeldSpan extends Span {
  readonly topic: string;
  readonly partition: number;
  /** The time at which their lease expires. */
  readonly untilMs: number;
  readonly sessionEnded: AbortSignal | undefined;
  /** Whether the span is a single message on its last attempt. */
  readonly isLastAttempt: boolean;
}

interface Member {
  held: HeldSpan[];
  isClaimed: boolean;
  /** Claims by other nodes, keyed by node id. For `untilMs`, see {@link CLAIM_WAIT_MS_MAX}. */
  readonly claims: Map<number, { untilMs: number }>;
}

/** The result of one attempt to fill a delivery. */
interface Round {
  readonly acquired: readonly (AcquiredMessages & { readonly topic: string })[];
  /** Whether a last attempt was deferred because the member is busy. */
  readonly isDeferred: boolean;
}

/** A share fetch of one member. */
export interface MemberFetch<R extends Round> {
  readonly queue: string;
  readonly holder: string;
  readonly sessionEnded: AbortSignal | undefined;
  readonly leaseMs: number;
  /**
   * Acquires messages. With `isBusy`, the member holds other messages and must not receive a last
   * attempt.
   */
  take(options: { isBusy: boolean }): Promise<R>;
  /**
   * Releases undelivered messages. It must report them to {@link MemberIsolation.onAcknowledged}.
   */
  giveBack(acquired: R["acquired"]): Promise<void>;
}

/** Dependencies of {@link MemberIsolation}. */
export interface MemberIsolationDeps {
  readonly clock: Clock;
  readonly routes: Pick<Routes, "nodeId" | "peers">;
  readonly liveNodes: () => number[];
}

/**
 * Owns the node's per-member leases and claims. `WorkerCalls` calls it for share fetches and
 * acknowledgements.
 */
export class MemberIsolation {
  readonly #deps: MemberIsolationDeps;
  /** Members that hold messages or have claims, keyed by queue and lease holder. */
  readonly #members = new BoundedMap<string, Member>(MEMBERS_MAX);

  constructor(deps: MemberIsolationDeps) {
    this.#deps = deps;
  }

  readonly endpoints: Endpoints = serve(ISOLATION_RPC, {
    status: ({ isClaim, key }, { nodeId }) => {
      const member = isClaim ? this.#findOrAdd(key) : this.#find(key);
      if (member === undefined) return IDLE;
      if (isClaim) member.claims.set(nodeId, { untilMs: Infinity });
      const { held, isClaimed } = member;
      return { isBusy: held.length > 0, isIsolated: isIsolated(member), isClaimed };
    },
  });

  /**
   * Acquires messages that are safe to deliver. Returns `null` if the member must first acknowledge
   * others.
   */
  async take<R extends Round>(request: MemberFetch<R>): Promise<R | null> {
    const key = keyOf(request.queue, request.holder);
    const tracked = this.#find(key);
    if (tracked !== undefined) {
      if (isIsolated(tracked)) return null;
      if (tracked.claims.size > 0 && await this.#isClaimedElsewhere(key, tracked)) return null;
      if (tracked.isClaimed && !await this.#claim(key)) return null;
    }
    const isBusy = tracked !== undefined && tracked.held.length > 0;
    const round = await request.take({ isBusy });
    const [first] = round.acquired;
    if (tracked !== undefined) tracked.isClaimed = round.isDeferred;
    if (first === undefined) return round.isDeferred ? null : round;
    const member = this.#findOrAdd(key);
    const { sessionEnded } = request;
    const untilMs = this.#deps.clock.nowMs() + request.leaseMs;
    const isLastAttempt = first.deliveryMax === 1;
    for (const { partition, spans, topic } of round.acquired) {
      const lease = { topic, partition, untilMs, sessionEnded, isLastAttempt };
      for (const { end, first } of spans) member.held.push({ ...lease, first, end });
    }
    member.held = member.held.slice(-HELD_SPANS_MAX);
    // A claim may have arrived during the acquisition. The claiming node was told that the member
    // is idle here.
    let mayDeliver = member.claims.size === 0;
    if (mayDeliver && isLastAttempt) {
      mayDeliver = await this.#claim(key);
      member.isClaimed = !mayDeliver;
    }
    if (mayDeliver) return round;
    await request.giveBack(round.acquired);
    return null;
  }

  /**
   * Records one holder's acknowledgements. The holder is done with those messages, even if the
   * request fails.
   */
  onAcknowledged(
    { partition, queue, topic }: { queue: string; topic: string; partition: number },
    { leaseMs, acks }: { acks: readonly Acknowledgement[]; leaseMs: () => number },
  ): void {
    if (this.#members.size === 0 || acks.length === 0) return;
    const key = keyOf(queue, acks[0]!.holder);
    const member = this.#find(key);
    if (member === undefined) return;
    const sorted = acks.toSorted((a, b) => a.first - b.first);
    const renewedUntilMs = () => this.#deps.clock.nowMs() + leaseMs();
    member.held = member.held.flatMap((span) =>
      span.topic === topic && span.partition === partition
        ? remainderOf(span, { acks: sorted, renewedUntilMs })
        : span
    ).slice(-HELD_SPANS_MAX);
    if (member.held.length === 0 && !member.isClaimed && member.claims.size === 0) {
      this.#members.delete(key);
    }
  }

  /**
   * Pauses the other nodes' deliveries to the member. Returns true if it holds no messages from
   * them.
   */
  async #claim(key: string): Promise<boolean> {
    const { liveNodes, routes } = this.#deps;
    const others = liveNodes().filter((node) => node !== routes.nodeId);
    const statuses = await Promise.all(
      others.map((node) => this.#queryStatus(node, { key, isClaim: true })),
    );
    return !statuses.some(({ isBusy }) => isBusy);
  }

  /** Removes the ended claims of other nodes. Returns whether any claim remains. */
  async #isClaimedElsewhere(key: string, member: Member): Promise<boolean> {
    const { clock, routes } = this.#deps;
    await Promise.all([...member.claims].map(async ([node, claim]) => {
      const status = await this.#queryStatus(node, { key, isClaim: false });
      const nowMs = clock.nowMs();
      claim.untilMs = Math.min(claim.untilMs, nowMs + CLAIM_WAIT_MS_MAX);
      // If two nodes have claimed the member, the one with the lower id goes first.
      const goesFirst = member.isClaimed && routes.nodeId < node;
      if (status.isIsolated || (status.isClaimed && !goesFirst && nowMs < claim.untilMs)) return;
      // Keep a claim that the same node has made since the query. The response says nothing about
      // that claim.
      if (member.claims.get(node) === claim) member.claims.delete(node);
    }));
    return member.claims.size > 0;
  }

  #queryStatus(node: number, request: { key: string; isClaim: boolean }): Promise<MemberStatus> {
    return ISOLATION_RPC.status.call(this.#deps.routes.peers, node, request).catch(() => IDLE);
  }

  #find(key: string): Member | undefined {
    const member = this.#members.get(key);
    const nowMs = this.#deps.clock.nowMs();
    const isHeld = ({ sessionEnded, untilMs }: HeldSpan) =>
      untilMs > nowMs && !sessionEnded?.aborted;
    if (member !== undefined) member.held = member.held.filter(isHeld);
    return member;
  }

  #findOrAdd(key: string): Member {
    const member = this.#find(key) ?? {
      held: [],
      isClaimed: false,
      claims: new Map(),
    };
    this.#members.renew(key, member);
    return member;
  }
}

function isIsolated({ held }: Member): boolean {
  return held.some(({ isLastAttempt }) => isLastAttempt);
}

/** Returns the parts of a span that the member still holds after `acks`, which are sorted. */
function remainderOf(
  span: HeldSpan,
  { acks, renewedUntilMs }: { acks: readonly Acknowledgement[]; renewedUntilMs: () => number },
): HeldSpan[] {
  const parts: HeldSpan[] = [];
  let next = span.first;
  let index = bisect(acks.length, (at) => acks[at]!.end <= span.first);
  for (; index < acks.length && acks[index]!.first < span.end; index++) {
    const ack = acks[index]!;
    const first = Math.max(ack.first, next);
    const end = Math.min(ack.end, span.end);
    if (end <= first) continue;
    if (next < first) parts.push({ ...span, first: next, end: first });
    next = end;
    if (ack.action === "renew") {
      parts.push({ ...span, first, end, untilMs: renewedUntilMs() });
    }
  }
  if (next < span.end) parts.push({ ...span, first: next });
  return parts;
}

function keyOf(queue: string, holder: string): string {
  return `${queue.length} ${queue} ${holder}`;
}
