/**
 * Tests the link to one process of a peer. Times are in *ticks* of one failure timeout.
 *
 * A *probe* requests the peer's health report on the main connection, where it may wait behind
 * replication. An *echo* sends padding to the peer and back on a new connection, so it tests only
 * the network.
 *
 * | state | meaning |
 * | ----- | ------- |
 * | `working` | The last probe or echo has succeeded. |
 * | `failing` | Both have failed. The peer may only be paused. |
 * | `faulty` | They have kept failing, or the link flaps. |
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import { type FailureTimeouts, RejectedError, RemoteError } from "../../common/mod.ts";
import { HandshakeRejectedError, type Peers } from "../../rpc/mod.ts";
import { HEALTH_RPC, type HealthReport, PADDING_BYTES } from "./health_calls.ts";

/** Interval between tests: of a link that is in use or in doubt, and of any other. */
export const TEST_EVERY_TICKS = { often: 3, rarely: 30 } as const;
/**
 * Time for which a link must fail until it is faulty. It exceeds the process pause that failure
 * detection tolerates.
 */
const FAULTY_TICKS = 3;
/** Flap damping: after this many outages, a link stays faulty until it has worked for this long. */
export const FLAPPING = { outages: 3, ticks: 30 } as const;
/**
 * The time limit for an *echo*, a test message that is sent to the peer and back on a new
 * connection. It is *prompt* within `share` of the failure timeout plus `roundTrips` round trips.
 * The round trips allow for the connection's handshakes, and for TCP's slow start.
 */
const PROMPT = { share: 0.2, roundTrips: 16 } as const;

/** Dependencies of {@link Link}. */
export interface LinkDeps {
  readonly peers: Pick<Peers, "addressOf" | "call" | "callAddress">;
  readonly clock: Pick<Clock, "nowMs">;
  readonly timeouts: FailureTimeouts;
  readonly tick: () => number;
  readonly isRunning: () => boolean;
}

/** Owns the state of one link, and the peer's last report. `NodeHealth` starts its tests. */
export class Link {
  readonly nodeEpoch: string | undefined;
  isProbing = false;
  received: { report: HealthReport; tick: number } | null = null;
  readonly #deps: LinkDeps;
  readonly #peer: number;
  #isTiming = false;
  /**
   * For each size of timed echoes: when the last one ended, and how many in a row were not prompt.
   */
  readonly #timed: Map<number, { tick: number; misses: number }> = new Map();
  /** The duration of the fastest probe. */
  #roundTripMs = Infinity;
  /** The start of the current outage, or Infinity. */
  #failingSince = Infinity;
  #failedAt = -Infinity;
  /** The number of recent outages. */
  #outages = 0;

  constructor(
    deps: LinkDeps,
    { nodeEpoch, peer }: { peer: number; nodeEpoch: string | undefined },
  ) {
    this.#deps = deps;
    this.#peer = peer;
    this.nodeEpoch = nodeEpoch;
  }

  get state(): "working" | "failing" | "faulty" {
    if (this.#failedAt - this.#failingSince >= FAULTY_TICKS || this.#outages >= FLAPPING.outages) {
      return "faulty";
    }
    return this.#failingSince < Infinity ? "failing" : "working";
  }

  /**
   * Tests the link by fetching the peer's health report, and updates {@link state}. If the fetch
   * fails, or the link is already failing, an *echo* decides: a test message on a new connection.
   * Never rejects.
   *
   * @param options `isSuspect` forces an echo. `isLarge` pads the request, unless an echo is due
   * anyway.
   */
  async probe({ isLarge, isSuspect }: { isLarge: boolean; isSuspect: boolean }): Promise<void> {
    const { clock, tick, timeouts } = this.#deps;
    const since = tick();
    const startMs = clock.nowMs();
    const needsEcho = isSuspect || this.#failingSince < Infinity;
    this.isProbing = true;
    // A large probe would only block the main connection of a suspect link.
    const isReached = await this.#callReport(isLarge && !needsEcho ? PADDING_BYTES.packet : 0);
    const probedMs = clock.nowMs();
    if (isReached) this.#roundTripMs = Math.min(this.#roundTripMs, probedMs - startMs);
    else this.#fetchReport();
    if (
      (isReached && !needsEcho) || await this.#echo(PADDING_BYTES.packet, timeouts.connectionMs)
    ) {
      this.#onWorked(clock.nowMs() - probedMs);
    } else {
      // Timeouts are whole ticks, so they race with the tick's timer. Count a tick that is about to
      // fire.
      const elapsedTicks = Math.round((clock.nowMs() - startMs) / timeouts.failoverMs);
      if (this.#failingSince === Infinity) this.#outages++;
      this.#failingSince = Math.min(this.#failingSince, since);
      this.#failedAt = Math.min(since + elapsedTicks, tick() + 1);
    }
    this.isProbing = false;
  }

  /** Times an echo of `bytes`, unless there is a recent result. Never rejects. */
  async maybeTime(bytes: number): Promise<void> {
    const { tick } = this.#deps;
    const last = this.#timed.get(bytes) ?? { tick: -Infinity, misses: 0 };
    if (
      this.#isTiming ||
      tick() - last.tick < TEST_EVERY_TICKS[last.misses === 0 ? "rarely" : "often"]
    ) return;
    this.#isTiming = true;
    const isPrompt = await this.#echo(bytes, this.#promptMs);
    this.#timed.set(bytes, { tick: tick(), misses: isPrompt ? 0 : last.misses + 1 });
    this.#isTiming = false;
  }

  forgetTiming(bytes: number): void {
    this.#timed.delete(bytes);
  }

  /** See `HealthReport.promptBytes`. */
  get promptBytes(): number {
    return Math.max(
      0,
      ...this.#timed.entries().map(([bytes, { misses }]) => misses === 0 ? bytes : 0),
    );
  }

  /**
   * Whether the last two speed tests with a batch-sized message both missed their time limit. A
   * single miss could be due to a brief pause.
   */
  get isSlow(): boolean {
    return (this.#timed.get(PADDING_BYTES.batch)?.misses ?? 0) > 1;
  }

  get #promptMs(): number {
    const { connectionMs, failoverMs } = this.#deps.timeouts;
    return Math.min(
      connectionMs,
      PROMPT.share * failoverMs + PROMPT.roundTrips * this.#roundTripMs,
    );
  }

  /**
   * Marks the link as no longer failing after a successful test. The exception is a `faulty` link
   * that has failed recently: its test message must also have returned quickly (`echoMs`). Even a
   * link that is too slow delivers one eventually, whenever its load pauses.
   */
  #onWorked(echoMs: number): void {
    if (this.#deps.tick() - this.#failedAt >= FLAPPING.ticks) this.#outages = 0;
    else if (echoMs > this.#promptMs && this.state === "faulty") return;
    this.#failingSince = Infinity;
  }

  /** Returns whether the peer has responded on the main connection. */
  async #callReport(paddingBytes: number): Promise<boolean> {
    const { peers, timeouts: { failoverMs: timeoutMs } } = this.#deps;
    try {
      this.#onReport(
        await HEALTH_RPC.report.call(peers, this.#peer, new Uint8Array(paddingBytes), {
          timeoutMs,
        }),
      );
      return true;
    } catch (error) {
      return isResponse(error);
    }
  }

  /** Fetches the report on a new connection, because the probe waits behind replication. */
  #fetchReport(): void {
    const { isRunning, peers, timeouts: { connectionMs: timeoutMs } } = this.#deps;
    const address = peers.addressOf(this.#peer);
    if (address === undefined || !isRunning()) return;
    HEALTH_RPC.report.callAddress(peers, address, new Uint8Array(0), { timeoutMs })
      .then((report) => this.#onReport(report), () => {});
  }

  #onReport(report: HealthReport): void {
    this.received = { report, tick: this.#deps.tick() };
  }

  /**
   * Tests the link on a new connection. A probe may only have waited behind replication, and
   * overload is no fault.
   */
  async #echo(bytes: number, timeoutMs: number): Promise<boolean> {
    const { isRunning, peers } = this.#deps;
    const address = peers.addressOf(this.#peer);
    if (address === undefined || !isRunning()) return true;
    return await HEALTH_RPC.echo.callAddress(peers, address, new Uint8Array(bytes), { timeoutMs })
      .then(() => true, isResponse);
  }
}

/** Whether the error came over a working link. */
function isResponse(error: unknown): boolean {
  return error instanceof RejectedError || error instanceof RemoteError ||
    error instanceof HandshakeRejectedError;
}
