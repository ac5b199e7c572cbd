/**
 * Keeps a last attempt alone in the process of a share group's member.
 *
 * A delivery of one job (`delivery.ts`) is not enough. Kafka's clients fetch from all nodes at once, and fetch again before
 * their application has finished. A crash costs all these jobs an attempt. So ⛔ Q23: a member gets a last attempt only while
 * it holds no other job from any node, and gets no other job until it has acknowledged that one.
 *
 * Each node counts the jobs that it has delivered to a member. Nodes talk to each other only for last attempts:
 *
 * 1. Node A takes a last attempt, and sends a claim to all other nodes.
 * 2. Each of them stops its deliveries to the member, and replies whether the member holds jobs from there.
 * 3. If it holds none, A delivers the job. Otherwise A gives it back, and repeats the claim with the member's next fetches.
 * 4. With each fetch, the other nodes ask A whether its claim has ended.
 *
 * A node that doesn't reply counts as one without jobs and claims.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import { BoundedMap } from "../../common/mod.ts";
import type { Routes } from "../../partitions/mod.ts";
import { defineService, type Endpoints, rpc, serve } from "../../rpc/mod.ts";
import { countOf } from "./delivery.ts";
import type { AcquiredMessages } from "./queue_messages.ts";
import type { Acknowledgement } from "./queue_state.ts";

/** Maximum number of members that a node remembers: twice its share sessions. The least recently served is evicted. */
const MEMBERS_MAX = 4000;
/** Time limit of a call to another node, milliseconds. */
const CALL_MS_MAX = 1000;
/** An idle member waits this long for a node that has a claim and delivers nothing, milliseconds. It may no longer fetch there. */
const CLAIM_WAIT_MS_MAX = 1000;

/** A member at one node. */
interface MemberStatus {
  /** It holds jobs from that node. */
  readonly isBusy: boolean;
  /** It holds a last attempt. */
  readonly isIsolated: boolean;
  /** The node has a last attempt for it, and waits until it is idle at all nodes. */
  readonly isClaimed: boolean;
}

const IDLE: MemberStatus = { isBusy: false, isIsolated: false, isClaimed: false };

/** Asks for a member's status. With `isClaim`, the node also stops its deliveries to the member. */
const ISOLATION_RPC = defineService("isolation", {
  status: rpc<{ key: string; isClaim: boolean }, MemberStatus>({ timeoutMs: CALL_MS_MAX }),
});

interface Member {
  session: string | undefined;
  /** Number of jobs that it has not acknowledged. Valid until `untilMs`, when the last of their leases ends. */
  held: number;
  untilMs: number;
  /** The last attempt, if that is what it holds. */
  isolated: { topic: string; partition: number; offset: number } | null;
  isClaimed: boolean;
  /** The claims of other nodes. `untilMs`: see {@link CLAIM_WAIT_MS_MAX}. */
  readonly claims: Map<number, { untilMs: number }>;
}

/** The result of one attempt to fill a delivery. */
interface Round {
  readonly taken: readonly (AcquiredMessages & { readonly topic: string })[];
  /** It has left a last attempt, because the member is busy. */
  readonly isDeferred: boolean;
}

/** One fetch of a member. */
export interface MemberFetch<R extends Round> {
  readonly queue: string;
  readonly holder: string;
  readonly session: string | undefined;
  readonly leaseMs: number;
  /** `isBusy`: the member holds other jobs, so this must not take a last attempt. */
  take(options: { isBusy: boolean }): Promise<R>;
  /** Must report them to {@link MemberIsolation.onAcknowledged}. */
  giveBack(taken: R["taken"]): Promise<void>;
}

/** What {@link MemberIsolation} needs. */
export interface MemberIsolationParts {
  readonly clock: Clock;
  readonly routes: Pick<Routes, "nodeId" | "peers">;
  readonly liveNodes: () => number[];
}

/** Owns a node's job counts and claims for each member. `Queues` calls it for share fetches and acknowledgements. */
export class MemberIsolation {
  readonly #parts: MemberIsolationParts;
  /** Members that hold jobs or have claims, by queue and holder. */
  readonly #members = new BoundedMap<string, Member>(MEMBERS_MAX);

  constructor(parts: MemberIsolationParts) {
    this.#parts = parts;
  }

  readonly endpoints: Endpoints = serve(ISOLATION_RPC, {
    status: ({ isClaim, key }, { nodeId }) => {
      const member = isClaim ? this.#remember(key) : this.#find(key);
      if (member === undefined) return IDLE;
      if (isClaim) member.claims.set(nodeId, { untilMs: Infinity });
      const { held, isClaimed, isolated } = member;
      return { isBusy: held > 0, isIsolated: isolated !== null, isClaimed };
    },
  });

  /** Returns a round whose jobs may be delivered, or `null` if the member must acknowledge other jobs first. */
  async take<R extends Round>(request: MemberFetch<R>): Promise<R | null> {
    const key = keyOf(request.queue, request.holder), known = this.#find(key);
    if (known !== undefined) {
      // The leases of its last session have ended.
      if (known.session !== request.session) Object.assign(known, { held: 0, isolated: null });
      if (known.isolated !== null) return null;
      if (known.claims.size > 0 && await this.#isClaimedElsewhere(key, known)) return null;
      if (known.isClaimed && !await this.#claim(key)) return null;
    }
    const isBusy = known !== undefined && known.held > 0;
    const round = await request.take({ isBusy }), [first] = round.taken;
    if (known !== undefined) known.isClaimed = round.isDeferred;
    if (first === undefined) return round.isDeferred ? null : round;
    const member = this.#remember(key);
    member.session = request.session;
    member.untilMs = this.#parts.clock.nowMs() + request.leaseMs;
    for (const { spans } of round.taken) member.held += countOf(spans);
    // ⛔ A claim may have arrived during the take. Its node has heard that the member is idle here.
    let mayDeliver = member.claims.size === 0;
    if (mayDeliver && first.deliveryMax === 1) {
      const { partition, spans, topic } = first;
      member.isolated = { topic, partition, offset: spans[0]!.first };
      mayDeliver = await this.#claim(key);
      member.isClaimed = !mayDeliver;
    }
    if (mayDeliver) return round;
    await request.giveBack(round.taken);
    return null;
  }

  /** A request has these acknowledgements of one holder. The holder is done with their jobs, whatever the result is. */
  onAcknowledged(
    { partition, queue, topic }: { queue: string; topic: string; partition: number },
    { leaseMs, said }: { said: readonly Acknowledgement[]; leaseMs: () => number },
  ): void {
    if (this.#members.size === 0 || said.length === 0) return;
    const key = keyOf(queue, said[0]!.holder), member = this.#find(key);
    if (member === undefined) return;
    const ended = said.filter(({ action }) => action !== "extend"), job = member.isolated;
    if (ended.length < said.length) member.untilMs = this.#parts.clock.nowMs() + leaseMs();
    if (job === null) member.held = Math.max(0, member.held - countOf(ended));
    else if (job.topic === topic && job.partition === partition) {
      // Others are late acknowledgements of jobs that are no longer counted.
      const isEnded = ended.some(({ end, first }) => first <= job.offset && job.offset < end);
      if (isEnded) Object.assign(member, { held: 0, isolated: null });
    }
    if (member.held === 0 && !member.isClaimed && member.claims.size === 0) {
      this.#members.delete(key);
    }
  }

  /** Stops the other nodes' deliveries to the member. Returns whether it holds no job from them. */
  async #claim(key: string): Promise<boolean> {
    const { liveNodes, routes } = this.#parts;
    const others = liveNodes().filter((node) => node !== routes.nodeId);
    const all = await Promise.all(others.map((node) => this.#ask(node, { key, isClaim: true })));
    return !all.some(({ isBusy }) => isBusy);
  }

  /** Removes the claims of other nodes that have ended. Returns whether any remain. */
  async #isClaimedElsewhere(key: string, member: Member): Promise<boolean> {
    const { clock, routes } = this.#parts;
    await Promise.all([...member.claims].map(async ([node, claim]) => {
      const { isClaimed, isIsolated } = await this.#ask(node, { key, isClaim: false });
      const nowMs = clock.nowMs();
      claim.untilMs = Math.min(claim.untilMs, nowMs + CLAIM_WAIT_MS_MAX);
      // Of two nodes that wait for each other, the one with the lower id goes first.
      const goesFirst = member.isClaimed && routes.nodeId < node;
      if (isIsolated || (isClaimed && !goesFirst && nowMs < claim.untilMs)) return;
      // ⛔ The reply says nothing about a newer claim of that node.
      if (member.claims.get(node) === claim) member.claims.delete(node);
    }));
    return member.claims.size > 0;
  }

  #ask(node: number, request: { key: string; isClaim: boolean }): Promise<MemberStatus> {
    return ISOLATION_RPC.status.call(this.#parts.routes.peers, node, request).catch(() => IDLE);
  }

  #find(key: string): Member | undefined {
    const member = this.#members.get(key);
    if (member !== undefined && member.untilMs <= this.#parts.clock.nowMs()) {
      Object.assign(member, { held: 0, isolated: null });
    }
    return member;
  }

  #remember(key: string): Member {
    const member = this.#find(key) ?? {
      session: undefined,
      held: 0,
      untilMs: 0,
      isolated: null,
      isClaimed: false,
      claims: new Map(),
    };
    this.#members.renew(key, member);
    return member;
  }
}

function keyOf(queue: string, holder: string): string {
  return `${queue.length} ${queue} ${holder}`;
}
