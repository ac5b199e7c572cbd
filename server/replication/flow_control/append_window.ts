/**
 * Admits appends within a {@link DelayLimit}. As in FQ-CoDel (RFC 8290), light flows go first, and the others get equal
 * bytes. The order is that of fair queueing (Demers, Keshav and Shenker, SIGCOMM 1989).
 *
 * @module
 */

import { bisect } from "../../../world/mod.ts";
import { DelayLimit, type DelayLimitDeps, type Flight } from "./delay_limit.ts";

/** The token bucket within which a flow is light. */
const LIGHT = { burstBytes: 64 * 1024, bytesPerMs: 256 } as const;
/** Time after a light append for which the strict target applies, in milliseconds. */
const STRICT_FOR_MS = 2000;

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

  /** Counts an append, and returns whether it is light. */
  charge(lengthBytes: number, nowMs: number): boolean {
    const usedBytes = Math.max(0, this.#usedBytes - LIGHT.bytesPerMs * (nowMs - this.#usedAtMs));
    this.#usedBytes = Math.min(usedBytes + lengthBytes, LIGHT.bytesPerMs * STRICT_FOR_MS);
    this.#usedAtMs = nowMs;
    return !this.#isBulk && this.#usedBytes <= LIGHT.burstBytes;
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
  readonly requestedMs: number;
  /** Whether it has passed the queue. */
  readonly isLight: boolean;
  /** `null` until it is admitted. */
  flight: Flight | null;
  /** Called in a microtask, if it is admitted after a wait. */
  onAdmitted: (() => void) | null;
}

/** Dependencies of {@link AppendWindow}. */
export interface AppendWindowDeps extends DelayLimitDeps {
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
  readonly #finishes: WeakMap<Flow, number> = new WeakMap();
  #virtualTime = 0;

  constructor(deps: AppendWindowDeps) {
    this.#deps = deps;
    this.#limit = new DelayLimit(deps);
  }

  /** Admits or queues an append. An append of any size is admitted while the window is not full. */
  request(flow: Flow, lengthBytes: number): Ticket {
    const { clock, light } = this.#deps;
    const requestedMs = clock.nowMs();
    const isLightFlow = flow.charge(lengthBytes, requestedMs);
    if (isLightFlow) light.lastMs = requestedMs;
    this.#limit.isStrict = requestedMs - light.lastMs < STRICT_FOR_MS;
    const { limitBytes } = this.#limit;
    const isLight = isLightFlow && this.#lightBytes < limitBytes;
    const ticket = {
      window: this,
      flow,
      lengthBytes,
      requestedMs,
      isLight,
      flight: null,
      onAdmitted: null,
    };
    if (isLight || (this.#queue.length === 0 && this.#heavyBytes < limitBytes)) {
      this.#admit(ticket, requestedMs);
    } else this.#enqueue(ticket);
    return ticket;
  }

  /** Resolves when an append is admitted. */
  async acquire(flow: Flow, lengthBytes: number): Promise<Ticket> {
    const ticket = this.request(flow, lengthBytes);
    if (ticket.flight === null) await new Promise<void>((resolve) => ticket.onAdmitted = resolve);
    return ticket;
  }

  /** Ends an append, also one that still waits, and admits the next ones. */
  release(ticket: Ticket, hasSucceeded: boolean): void {
    ticket.onAdmitted = null;
    if (ticket.flight === null) {
      this.#queue.splice(this.#queue.findIndex((each) => each.ticket === ticket), 1);
      return ticket.flow.addWaiting(-1);
    }
    if (ticket.isLight) this.#lightBytes -= ticket.lengthBytes;
    else this.#heavyBytes -= ticket.lengthBytes;
    if (this.#queue.length > 0) this.#limit.onBlocked();
    this.#deps.onEnded(this.#limit.end(ticket.flight, hasSucceeded));
    while (this.#queue.length > 0 && this.#heavyBytes < this.#limit.limitBytes) this.#admitNext();
  }

  #enqueue(ticket: Ticket): void {
    const { flow, lengthBytes } = ticket;
    const finish = Math.max(this.#virtualTime, this.#finishes.get(flow) ?? 0) + lengthBytes;
    this.#finishes.set(flow, finish);
    const index = bisect(this.#queue.length, (at) => this.#queue[at]!.finish > finish);
    this.#queue.splice(index, 0, { ticket, finish });
    flow.addWaiting(1);
  }

  #admitNext(): void {
    const { finish, ticket } = this.#queue.pop()!;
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
    else this.#heavyBytes += ticket.lengthBytes;
    ticket.flight = this.#limit.begin(ticket.lengthBytes, nowMs);
  }
}
