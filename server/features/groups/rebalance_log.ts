/**
 * Records why groups rebalanced. It omits the reasons that clients send (KIP-800), because they can
 * name topics.
 *
 * @module
 */

import { BoundedMap } from "../../common/mod.ts";
import type { MemberInfo } from "./described_group.ts";

/** Maximum number of events per group. */
export const REBALANCES_MAX = 20;
/** Maximum number of groups. The group whose last event is the oldest is evicted. */
const GROUPS_MAX = 1000;
/** Length at which a client id is truncated, in characters. */
const CLIENT_ID_CHARS_MAX = 100;

/** The events that start or extend a rebalance. */
export const REBALANCE_REASONS = [
  "joined",
  "rejoined",
  "left",
  "sessionTimeout",
  "rebalanceTimeout",
  "subscriptionChanged",
  "topicsChanged",
  "coordinatorChanged",
  "writeFailed",
] as const;
export type RebalanceReason = typeof REBALANCE_REASONS[number];

/** Receives an event, and the member that caused it, if any. */
export type RebalanceListener = (reason: RebalanceReason, member?: MemberInfo) => void;

/** An event that started or extended a rebalance. */
export interface RebalanceEvent {
  /** Unix time in milliseconds. */
  readonly atMs: number;
  readonly reason: RebalanceReason;
  readonly clientId: string | null;
  readonly host: string | null;
}

/**
 * Holds the events that this node saw as the coordinator. They remain when the coordinator moves.
 */
export class RebalanceLog {
  readonly #wallMs: () => number;
  readonly #events = new BoundedMap<string, readonly RebalanceEvent[]>(GROUPS_MAX);

  constructor(wallMs: () => number) {
    this.#wallMs = wallMs;
  }

  /** Returns a group's events, newest first. */
  of(group: string): readonly RebalanceEvent[] {
    return this.#events.get(group) ?? [];
  }

  /** Returns the listener that records a group's events. */
  listenerOf(group: string): RebalanceListener {
    return (reason, member) => {
      // Copy the characters, because a slice would keep the whole string in memory.
      const clientId = member ? [...member.clientId.slice(0, CLIENT_ID_CHARS_MAX)].join("") : null;
      const event = { atMs: this.#wallMs(), reason, clientId, host: member?.clientHost ?? null };
      this.#events.renew(group, [event, ...this.of(group).slice(0, REBALANCES_MAX - 1)]);
    };
  }
}
