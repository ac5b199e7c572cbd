/**
 * Decides which appends may start, when more are offered than a {@link DelayLimit} allows. In order
 * of arrival, a producer of one small message would wait behind the whole backlog of a bulk
 * producer. So each *flow* (a connection) gets a max-min fair share, by fair queueing (Demers,
 * Keshav and Shenker, SIGCOMM 1989):
 *
 * - The *virtual time* is a byte counter. It says how much a flow would have been allowed to append
 *   so far if it always had an append waiting.
 * - An append's *finish* is the flow's own position on that counter: the finish of its previous
 *   append, plus the size of this one.
 * - If the finish is at most the virtual time, the flow is within its share. The append is then
 *   *light*, and normally bypasses the queue.
 * - Other appends are *heavy*. They wait until the window has room, lowest finish first.
 *
 * docs/internals/replication.md has an example with numbers.
 *
 * @module
 */

import { bisect, type Clock, Link, LinkedList } from "../../../world/mod.ts";
import { DelayLimit, type DelayLimitDeps, type Flight } from "./delay_limit.ts";
import type { Flow } from "./flow.ts";
import {
  ADMISSION_WAIT_MS_MAX,
  ANTICIPATION_MS,
  CREDIT_BYTES,
  LIGHT_FACTOR,
  OVERDUE,
  RECENT_MS,
  SWEEP_MS,
} from "./limits.ts";

/** An append is admitted as `light` or `heavy`. A heavy one may become `overdue`. */
type TicketState =
  | { readonly name: "waiting" }
  | { readonly name: "light"; readonly flight: Flight }
  | { readonly name: "heavy"; readonly flight: Flight; readonly link: Link<Ticket> }
  /**
   * An admitted append that has taken unusually long, probably because it waits for a quorum or a
   * coordinator. Its bytes no longer count against the limit. Until it ends, other appends with its
   * `key` (partition or transaction) stay queued, unless they may bypass the queue.
   */
  | { readonly name: "overdue"; readonly flight: Flight };

const WAITING: TicketState = { name: "waiting" };

/** One append's place in a window. Pass it to {@link AppendWindow.release} exactly once. */
export interface Ticket {
  readonly window: AppendWindow;
  readonly flow: Flow;
  readonly lengthBytes: number;
  /**
   * Appends with the same key get stuck together: those of one partition, or of one transaction.
   */
  readonly key: string;
  readonly requestedMs: number;
  /** Its virtual finish time, in bytes. */
  readonly finish: number;
  state: TicketState;
  hasWaited: boolean;
  /** Called in a microtask, if it is admitted after a wait. */
  onAdmitted: (() => void) | null;
  /** Called after {@link ADMISSION_WAIT_MS_MAX}. It must release the ticket. */
  onExpired: (() => void) | null;
}

/** Dependencies of {@link AppendWindow}. */
export interface AppendWindowDeps extends DelayLimitDeps {
  readonly clock: Pick<Clock, "after" | "nowMs">;
  /**
   * When a connection that stays within its fair share last requested an append, in any of the
   * node's windows. For `RECENT_MS` after that, all windows aim for the lower (`STRICT`) delay,
   * because their appends share one disk.
   */
  readonly light: { lastMs: number };
  readonly onWaited: (waitMs: number) => void;
  /** Called when an append begins to wait. */
  readonly onFull: () => void;
  /** Called with the time from each admission to its release. */
  readonly onEnded: (delayMs: number, lengthBytes: number) => void;
}

/** Owns the appends that wait for one destination. */
export class AppendWindow {
  readonly #deps: AppendWindowDeps;
  readonly #limit: DelayLimit;
  /** The bytes in flight. Light appends may use the whole limit, and heavy ones the rest. */
  #lightBytes = 0;
  #heavyBytes = 0;
  /** The waiting appends by their virtual finish time, in bytes. The next one is last. */
  readonly #queue: Ticket[] = [];
  /**
   * The number of appends that are queued, or were queued and are still in flight. 0 means that the
   * window isn't overloaded. The queue's length can't tell that: even under overload, one commit
   * can make room for all queued appends.
   */
  #backlog = 0;
  #virtualTime = 0;
  #requestedMs = 0;
  /** The appends that `#heavyBytes` counts. */
  readonly #heavy: LinkedList<Ticket> = new LinkedList();
  /** The number of overdue appends, by key. */
  readonly #overdue: Map<string, number> = new Map();
  #lastDelayMs = 0;
  #isSweepDue = false;
  #isAnticipating = false;

  constructor(deps: AppendWindowDeps) {
    this.#deps = deps;
    this.#limit = new DelayLimit(deps);
  }

  /** Admits or queues an append. An append of any size is admitted while the window is not full. */
  request(flow: Flow, { key, lengthBytes }: Pick<Ticket, "key" | "lengthBytes">): Ticket {
    const { clock, light } = this.#deps;
    const requestedMs = clock.nowMs();
    if (this.#backlog === 0) {
      this.#virtualTime += CREDIT_BYTES.idlePerMs * (requestedMs - this.#requestedMs);
    }
    this.#requestedMs = requestedMs;
    const finish = this.#startOf(flow) + Math.min(lengthBytes, flow.chargedBytesMax);
    flow.isHeavy = finish > this.#virtualTime;
    if (!flow.isHeavy && requestedMs - flow.heavyMs > RECENT_MS) light.lastMs = requestedMs;
    this.#limit.isStrict = requestedMs - light.lastMs < RECENT_MS;
    flow.finishes.set(this, finish);
    const ticket: Ticket = {
      window: this,
      flow,
      key,
      lengthBytes,
      requestedMs,
      finish,
      state: WAITING,
      hasWaited: false,
      onAdmitted: null,
      onExpired: null,
    };
    if (this.#mayBypassQueue(ticket)) this.#admitLight(ticket, requestedMs);
    else if (this.#hasRoom && (!flow.isHeavy || this.#nextIndex() < 0) && !this.#overdue.has(key)) {
      this.#admitHeavy(ticket, requestedMs);
    } else this.#enqueue(ticket);
    return ticket;
  }

  /**
   * Returns the fair-queueing start time of a flow's (connection's) next append. Times are
   * *virtual*: they count the bytes that each flow's share has allowed so far. An append starts
   * where the flow's previous one finished, but at most `creditBytes` before the current virtual
   * time. Otherwise a flow that was idle for an hour could send an hour's share ahead of all
   * others.
   */
  #startOf(flow: Flow): number {
    const creditBytes = flow.isBackground ? 0 : Math.max(CREDIT_BYTES.max, this.#limit.limitBytes);
    const lastFinish = flow.finishes.get(this) ?? this.#virtualTime - CREDIT_BYTES.initial;
    return Math.max(lastFinish, this.#virtualTime - creditBytes);
  }

  /**
   * Whether an append may bypass the queue, which makes it a *light* append. All of these must hold
   * for its flow (its connection):
   *
   * - The flow has not recently waited for exceeding its fair share. A bulk sender may drop below
   *   its share for a moment, but must still queue.
   * - The flow is within its share, including this append (`finish <= #virtualTime`).
   * - The flow's light bytes in flight are less than {@link LIGHT_FACTOR} times the space for light
   *   appends that would remain free. One flow thus takes at most about two thirds of that space,
   *   and leaves some for the next (dynamic thresholds; Choudhury and Hahne, 1998).
   */
  #mayBypassQueue({ finish, flow, lengthBytes, requestedMs }: Ticket): boolean {
    if (requestedMs - flow.slowedMs < RECENT_MS) return false;
    const freeBytes = Math.max(this.#limit.limitBytes, this.#heavyBytes) - this.#lightBytes;
    return finish <= this.#virtualTime &&
      flow.lightBytes < LIGHT_FACTOR * (freeBytes - lengthBytes);
  }

  get #hasRoom(): boolean {
    return this.#heavyBytes === 0 || this.#heavyBytes + this.#lightBytes < this.#limit.limitBytes;
  }

  /** Resolves when an append is admitted. */
  async acquire(flow: Flow, append: Pick<Ticket, "key" | "lengthBytes">): Promise<Ticket> {
    const ticket = this.request(flow, append);
    if (ticket.state === WAITING) await new Promise<void>((resolve) => ticket.onAdmitted = resolve);
    return ticket;
  }

  /** Ends an append, also one that still waits, and admits the next ones. */
  release(ticket: Ticket, hasSucceeded: boolean): void {
    ticket.onAdmitted = null;
    ticket.onExpired = null;
    const { lengthBytes, state } = ticket;
    if (ticket.hasWaited) this.#backlog--;
    if (state.name === "waiting") {
      this.#queue.splice(this.#queue.indexOf(ticket), 1);
      // It has used no share. Otherwise each retry would wait longer.
      ticket.flow.finishes.set(this, ticket.flow.finishes.get(this)! - lengthBytes);
      return ticket.flow.addWaiting(-1);
    }
    if (state.name === "light") this.#addLight(ticket.flow, -lengthBytes);
    else if (state.name === "heavy") this.#removeHeavy(ticket, state.link);
    else this.#addOverdue(ticket.key, -1);
    if (this.#queue.length > 0) this.#limit.onBlocked();
    const delayMs = this.#limit.end(state.flight, hasSucceeded);
    if (hasSucceeded) this.#lastDelayMs = delayMs;
    this.#deps.onEnded(delayMs, lengthBytes);
    this.#admitWaiting();
  }

  #removeHeavy({ lengthBytes }: Ticket, link: Link<Ticket>): void {
    link.remove();
    this.#heavyBytes -= lengthBytes;
  }

  #addOverdue(key: string, change: 1 | -1): void {
    const count = (this.#overdue.get(key) ?? 0) + change;
    if (count === 0) this.#overdue.delete(key);
    else this.#overdue.set(key, count);
  }

  #maybeScheduleSweep(): void {
    if (this.#isSweepDue || this.#queue.length === 0) return;
    this.#isSweepDue = true;
    this.#deps.clock.after(SWEEP_MS, () => {
      this.#isSweepDue = false;
      this.#sweep();
      this.#maybeScheduleSweep();
    });
  }

  #sweep(): void {
    const nowMs = this.#deps.clock.nowMs();
    const overdueMs = Math.max(OVERDUE.minMs, OVERDUE.factor * this.#lastDelayMs);
    for (const ticket of this.#heavy.toArray()) {
      const { state } = ticket;
      if (state.name !== "heavy" || nowMs - state.flight.startMs < overdueMs) break;
      this.#removeHeavy(ticket, state.link);
      ticket.state = { name: "overdue", flight: state.flight };
      this.#addOverdue(ticket.key, 1);
    }
    for (const ticket of [...this.#queue]) {
      if (ticket.state === WAITING && nowMs - ticket.requestedMs >= ADMISSION_WAIT_MS_MAX) {
        ticket.onExpired?.();
      }
    }
    this.#admitWaiting();
  }

  #nextIndex(): number {
    return this.#queue.findLastIndex(({ key }) => !this.#overdue.has(key));
  }

  #admitWaiting(): void {
    for (let at = this.#queue.length - 1; at >= 0; at--) {
      if (this.#queue[at]!.finish > this.#virtualTime) break;
      if (this.#mayBypassQueue(this.#queue[at]!)) this.#admitAt(at);
    }
    while (this.#queue.length > 0 && this.#hasRoom) {
      const index = this.#nextIndex();
      if (index < 0) return;
      if (this.#queue[index]!.finish <= this.#virtualTime) this.#maybeAnticipate();
      else if (this.#isAnticipating) return;
      this.#admitAt(index);
    }
  }

  /**
   * For {@link ANTICIPATION_MS}, holds back the queued appends of connections that exceed their
   * fair share. Called when a connection within its share gets an append admitted from the queue.
   * That connection reads its next request only now, so the pause gives its next append time to
   * arrive. Otherwise bulk senders would take all free space first, and it would get only one
   * append into each commit.
   */
  #maybeAnticipate(): void {
    if (this.#isAnticipating) return;
    this.#isAnticipating = true;
    this.#deps.clock.after(ANTICIPATION_MS, () => {
      this.#isAnticipating = false;
      this.#admitWaiting();
    });
  }

  #enqueue(ticket: Ticket): void {
    const index = bisect(this.#queue.length, (at) => this.#queue[at]!.finish > ticket.finish);
    this.#queue.splice(index, 0, ticket);
    this.#backlog++;
    ticket.hasWaited = true;
    ticket.flow.addWaiting(1);
    this.#deps.onFull();
    this.#maybeScheduleSweep();
  }

  #admitAt(index: number): void {
    const ticket = this.#queue.splice(index, 1)[0]!;
    const nowMs = this.#deps.clock.nowMs();
    if (this.#mayBypassQueue(ticket)) this.#admitLight(ticket, nowMs);
    else this.#admitHeavy(ticket, nowMs);
    if (ticket.flow.isHeavy) ticket.flow.slowedMs = nowMs;
    this.#deps.onWaited(nowMs - ticket.requestedMs);
    queueMicrotask(() => ticket.onAdmitted?.());
    ticket.flow.addWaiting(-1);
  }

  #admitLight(ticket: Ticket, nowMs: number): void {
    this.#addLight(ticket.flow, ticket.lengthBytes);
    ticket.state = { name: "light", flight: this.#limit.begin(ticket.lengthBytes, nowMs) };
  }

  #addLight(flow: Flow, changeBytes: number): void {
    this.#lightBytes += changeBytes;
    flow.lightBytes += changeBytes;
  }

  #admitHeavy(ticket: Ticket, nowMs: number): void {
    const { finish, flow, lengthBytes } = ticket;
    // Advance the fair-queueing clock (`#virtualTime`, in bytes) to the later of two values:
    // - This append's start, `finish - lengthBytes`.
    // - `sharedTime`: the clock plus this append's size, divided among it and the waiting appends.
    // The first alone fails if every append comes from a new connection. Those start behind the
    // clock, so it would stand still, and older connections would wait forever.
    const sharedTime = Math.min(finish, this.#virtualTime + lengthBytes / (this.#queue.length + 1));
    this.#virtualTime = Math.max(sharedTime, finish - lengthBytes, this.#virtualTime);
    if (flow.isHeavy) flow.heavyMs = nowMs;
    this.#heavyBytes += lengthBytes;
    const link = new Link(ticket);
    this.#heavy.append(link);
    ticket.state = { name: "heavy", flight: this.#limit.begin(lengthBytes, nowMs), link };
  }
}
