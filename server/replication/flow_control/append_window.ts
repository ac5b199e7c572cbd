/**
 * Admits appends within a {@link DelayLimit}. As in FQ-CoDel (RFC 8290), light flows go first, and the others get equal
 * bytes. The order is that of fair queueing (Demers, Keshav and Shenker, SIGCOMM 1989).
 *
 * @module
 */

import { bisect, type Clock, Link, LinkedList } from "../../../world/mod.ts";
import { DelayLimit, type DelayLimitDeps, type Flight } from "./delay_limit.ts";

/** The token bucket within which a flow is light. */
const LIGHT = { burstBytes: 64 * 1024, bytesPerMs: 256 } as const;
/** The bucket shrinks to this part of a waiting flow's share. Otherwise many slowed producers would all be light. */
const LIGHT_SHARE_MAX = 1 / 2;
/** Time after a light append for which the strict target applies, in milliseconds. */
const STRICT_FOR_MS = 2000;
/** Interval between the checks for overdue and expired appends, while any waits, in milliseconds. */
const SWEEP_MS = 100;
/** An admitted append is overdue after this multiple of the last delay, and at least this many milliseconds. */
const OVERDUE = { factor: 4, minMs: 500 } as const;
/**
 * The longest wait, in milliseconds. Kafka's clients resend after 30 s. An append that still waited then would follow
 * their later ones, and the backlog would grow.
 */
export const ADMISSION_WAIT_MS_MAX = 20_000;

/** The appends of one connection, or of one background copy. */
export class Flow {
  readonly #isBulk: boolean;
  /** The used part of the token bucket. */
  #usedBytes = 0;
  #usedAtMs = 0;
  /** Number of waiting appends. */
  #waitingCount = 0;
  #admitted: PromiseWithResolvers<void> | null = null;

  /** @param options A flow with `isBulk` is never light, because no client waits for it. */
  constructor({ isBulk = false }: { isBulk?: boolean } = {}) {
    this.#isBulk = isBulk;
  }

  /** Resolves when no append waits any longer. `null` if none does. */
  get admitted(): Promise<void> | null {
    if (this.#waitingCount === 0) return null;
    this.#admitted ??= Promise.withResolvers();
    return this.#admitted.promise;
  }

  /** Whether its last append was not light. */
  get isHeavy(): boolean {
    return this.#isBulk || this.#usedBytes > LIGHT.burstBytes;
  }

  /** Counts an append, and returns whether it is light. */
  charge(lengthBytes: number, nowMs: number): boolean {
    const usedBytes = Math.max(0, this.#usedBytes - LIGHT.bytesPerMs * (nowMs - this.#usedAtMs));
    this.#usedBytes = Math.min(usedBytes + lengthBytes, LIGHT.bytesPerMs * STRICT_FOR_MS);
    this.#usedAtMs = nowMs;
    return !this.isHeavy;
  }

  addWaiting(count: 1 | -1): void {
    this.#waitingCount += count;
    if (this.#waitingCount > 0) return;
    this.#admitted?.resolve();
    this.#admitted = null;
  }
}

/** One append's place in a window. Pass it to {@link AppendWindow.release} exactly once. */
export interface Ticket {
  readonly window: AppendWindow;
  readonly flow: Flow;
  readonly lengthBytes: number;
  /** Appends with the same key get stuck together: those of one partition, or of one transaction. */
  readonly key: string;
  readonly requestedMs: number;
  /** Whether it has bypassed the queue as a light append. */
  readonly isLight: boolean;
  /** Whether it had to wait. Its flow then counts as backlogged until the release. */
  wasQueued: boolean;
  /** `null` until it is admitted. */
  flight: Flight | null;
  /** Its place among the heavy appends in flight. */
  link: Link<Ticket> | null;
  /** Called in a microtask, if it is admitted after a wait. */
  onAdmitted: (() => void) | null;
  /** Called after {@link ADMISSION_WAIT_MS_MAX}. It must release the ticket. */
  onExpired: (() => void) | null;
}

/** Dependencies of {@link AppendWindow}. */
export interface AppendWindowDeps extends DelayLimitDeps {
  readonly clock: Pick<Clock, "after" | "nowMs">;
  /** When any window of the node last had a light append. They share the disk. */
  readonly light: { lastMs: number };
  readonly onWaited: (waitMs: number) => void;
  /** Called with the time from each admission to its release. */
  readonly onEnded: (delayMs: number) => void;
}

/** Owns the appends that wait for one destination. */
export class AppendWindow {
  readonly #deps: AppendWindowDeps;
  readonly #limit: DelayLimit;
  /** The bytes in flight. Each kind may use the limit, so that neither starves the other. */
  #lightBytes = 0;
  #heavyBytes = 0;
  /** The waiting appends by their virtual finish time, in bytes. The next one is last. */
  readonly #queue: { ticket: Ticket; finish: number }[] = [];
  /** The last finish time of each flow, and the number of its queued appends that haven't ended. */
  readonly #backlogs: WeakMap<Flow, { finish: number; count: number }> = new WeakMap();
  /** The flows with such appends. One commit can empty the queue, although the overload lasts. */
  #backloggedFlows = 0;
  #virtualTime = 0;
  /** The appends that `#heavyBytes` counts. */
  readonly #heavy: LinkedList<Ticket> = new LinkedList();
  /** The number of overdue appends, by key. They wait for a quorum or a coordinator, and hold up only their own key. */
  readonly #overdue: Map<string, number> = new Map();
  #lastDelayMs = 0;
  #isSweepDue = false;

  constructor(deps: AppendWindowDeps) {
    this.#deps = deps;
    this.#limit = new DelayLimit(deps);
  }

  /** Admits or queues an append. An append of any size is admitted while the window is not full. */
  request(flow: Flow, { key, lengthBytes }: Pick<Ticket, "key" | "lengthBytes">): Ticket {
    const { clock, light } = this.#deps;
    const requestedMs = clock.nowMs();
    const shareBytesPerMs = this.#limit.bytesPerMs / this.#backloggedFlows;
    const weight = Math.max(1, LIGHT.bytesPerMs / (LIGHT_SHARE_MAX * shareBytesPerMs));
    const isLightFlow = flow.charge(weight * lengthBytes, requestedMs);
    if (isLightFlow) light.lastMs = requestedMs;
    this.#limit.isStrict = requestedMs - light.lastMs < STRICT_FOR_MS;
    const { limitBytes } = this.#limit;
    const isLight = isLightFlow && this.#lightBytes < limitBytes;
    const ticket = {
      window: this,
      flow,
      key,
      lengthBytes,
      requestedMs,
      isLight,
      wasQueued: false,
      flight: null,
      link: null,
      onAdmitted: null,
      onExpired: null,
    };
    if (
      isLight || (this.#nextIndex() < 0 && this.#heavyBytes < limitBytes && !this.#overdue.has(key))
    ) {
      this.#admit(ticket, requestedMs);
    } else this.#enqueue(ticket);
    return ticket;
  }

  /** Resolves when an append is admitted. */
  async acquire(flow: Flow, append: Pick<Ticket, "key" | "lengthBytes">): Promise<Ticket> {
    const ticket = this.request(flow, append);
    if (ticket.flight === null) await new Promise<void>((resolve) => ticket.onAdmitted = resolve);
    return ticket;
  }

  /** Ends an append, also one that still waits, and admits the next ones. */
  release(ticket: Ticket, hasSucceeded: boolean): void {
    ticket.onAdmitted = null;
    ticket.onExpired = null;
    if (ticket.wasQueued && --this.#backlogs.get(ticket.flow)!.count === 0) this.#backloggedFlows--;
    if (ticket.flight === null) {
      this.#queue.splice(this.#queue.findIndex((each) => each.ticket === ticket), 1);
      return ticket.flow.addWaiting(-1);
    }
    if (ticket.isLight) this.#lightBytes -= ticket.lengthBytes;
    else if (ticket.link !== null) this.#removeHeavy(ticket);
    else this.#addOverdue(ticket.key, -1);
    if (this.#queue.length > 0) this.#limit.onBlocked();
    const delayMs = this.#limit.end(ticket.flight, hasSucceeded);
    if (hasSucceeded) this.#lastDelayMs = delayMs;
    this.#deps.onEnded(delayMs);
    this.#admitWaiting();
  }

  #removeHeavy(ticket: Ticket): void {
    ticket.link!.remove();
    ticket.link = null;
    this.#heavyBytes -= ticket.lengthBytes;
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
      if (nowMs - ticket.flight!.startMs < overdueMs) break;
      this.#removeHeavy(ticket);
      this.#addOverdue(ticket.key, 1);
    }
    for (const { ticket } of [...this.#queue]) {
      if (ticket.flight === null && nowMs - ticket.requestedMs >= ADMISSION_WAIT_MS_MAX) {
        ticket.onExpired?.();
      }
    }
    this.#admitWaiting();
  }

  #nextIndex(): number {
    return this.#queue.findLastIndex(({ ticket }) => !this.#overdue.has(ticket.key));
  }

  #admitWaiting(): void {
    while (this.#queue.length > 0 && this.#heavyBytes < this.#limit.limitBytes) {
      const index = this.#nextIndex();
      if (index < 0) return;
      this.#admitAt(index);
    }
  }

  #enqueue(ticket: Ticket): void {
    const { flow, lengthBytes } = ticket;
    const backlog = this.#backlogs.get(flow) ?? { finish: 0, count: 0 };
    const finish = Math.max(this.#virtualTime, backlog.finish) + lengthBytes;
    this.#backlogs.set(flow, { finish, count: backlog.count + 1 });
    if (backlog.count === 0) this.#backloggedFlows++;
    const index = bisect(this.#queue.length, (at) => this.#queue[at]!.finish > finish);
    this.#queue.splice(index, 0, { ticket, finish });
    ticket.wasQueued = true;
    flow.addWaiting(1);
    this.#maybeScheduleSweep();
  }

  #admitAt(index: number): void {
    const { finish, ticket } = this.#queue.splice(index, 1)[0]!;
    const nowMs = this.#deps.clock.nowMs();
    // If it jumped to the finish time, a small append would wait for all large ones that have the same.
    const { lengthBytes } = ticket;
    this.#virtualTime = Math.max(
      this.#virtualTime + lengthBytes / (this.#queue.length + 1),
      finish - lengthBytes,
    );
    this.#admit(ticket, nowMs);
    this.#deps.onWaited(nowMs - ticket.requestedMs);
    queueMicrotask(() => ticket.onAdmitted?.());
    ticket.flow.addWaiting(-1);
  }

  #admit(ticket: Ticket, nowMs: number): void {
    if (ticket.isLight) this.#lightBytes += ticket.lengthBytes;
    else {
      this.#heavyBytes += ticket.lengthBytes;
      ticket.link = new Link(ticket);
      this.#heavy.append(ticket.link);
    }
    ticket.flight = this.#limit.begin(ticket.lengthBytes, nowMs);
  }
}
