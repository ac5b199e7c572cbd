/**
 * Tells a slow network from overload, after `node_health.ts` has seen repeated stalls. A node times echoes to two peers,
 * and compares them with an echo between those peers. If only that one is fast, the fault is its own.
 *
 * @module
 */

import type { Address, Clock } from "../../../world/mod.ts";
import { type FailureTimeouts, PeerUnavailableError } from "../../common/mod.ts";
import { defineService, type Endpoints, type Peers, RAW, rpc, serve } from "../../rpc/mod.ts";

/** The echo sizes. A measurement ends at the first long one, so it adds little load to a slow link. */
const SIZES_BYTES = [16 * 1024, 64 * 1024, 256 * 1024, 1024 * 1024];
/**
 * An echo is slow if it takes this many milliseconds more than this many empty echoes. The latter cover TCP's slow
 * start, so distance alone doesn't make a link slow.
 */
const SLOW_ECHO = { extraMs: 50, emptyEchoes: 3 };
/**
 * Only an echo of this many milliseconds ends a measurement early. A busy host delays echoes of all sizes alike, so a
 * small one would understate the rate by up to 64 times.
 */
const LONG_ECHO_MS = 400;
/** A slow echo is repeated if it took less than this many milliseconds, because a brief pause could explain it. */
const REPEAT_BELOW_MS = 1000;

/** The result of a measurement. */
interface EchoRate {
  bytesPerMs: number;
  /** Whether an echo was slow. Otherwise the link may be too fast to measure. */
  isLimited: boolean;
}

const ECHO_RPC = defineService("echoRate", {
  /** Returns as many bytes as it receives. */
  reflect: rpc<Uint8Array, Uint8Array>({ request: RAW, response: RAW, allowsOneShot: true }),
  /** Measures the called node's link to a peer. */
  measure: rpc<{ peer: number }, EchoRate>({ allowsOneShot: true }),
});

/** Dependencies of {@link EchoRates}. */
export interface EchoRatesDeps {
  peers: Pick<Peers, "addressOf" | "callAddress">;
  clock: Pick<Clock, "nowMs">;
  timeouts: FailureTimeouts;
}

/** Measures links for `NodeHealth`. Each echo has its own connection, so it doesn't wait behind replication. */
export class EchoRates {
  readonly endpoints: Endpoints = serve(ECHO_RPC, {
    reflect: ({ length }) => new Uint8Array(length),
    measure: ({ peer }) => this.#measure(peer),
  });
  readonly #deps: EchoRatesDeps;

  constructor(deps: EchoRatesDeps) {
    this.#deps = deps;
  }

  /**
   * Returns how many times faster the link between two peers is than this node's better link to them. Returns 1 if one
   * of its links is fast.
   *
   * @throws if a call fails.
   */
  async slowdown(first: number, second: number): Promise<number> {
    const { peers, timeouts } = this.#deps;
    let ownBytesPerMs = 0;
    for (const peer of [first, second]) {
      const { bytesPerMs, isLimited } = await this.#measure(peer);
      if (!isLimited) return 1;
      ownBytesPerMs = Math.max(ownBytesPerMs, bytesPerMs);
    }
    const theirs = await ECHO_RPC.measure.callAddress(peers, this.#addressOf(first), {
      peer: second,
    }, { timeoutMs: timeouts.unusableMs });
    return theirs.bytesPerMs / ownBytesPerMs;
  }

  async #measure(peer: number): Promise<EchoRate> {
    const emptyMs = await this.#echoMs(peer, 0);
    // On a saturated link, the empty echo waits in a queue too.
    const slowMs = Math.min(
      SLOW_ECHO.extraMs + SLOW_ECHO.emptyEchoes * emptyMs,
      this.#deps.timeouts.connectionMs,
    );
    let bytesPerMs = 0;
    for (const bytes of SIZES_BYTES) {
      const limitMs = bytes === SIZES_BYTES.at(-1) ? slowMs : Math.max(slowMs, LONG_ECHO_MS);
      let echoMs = await this.#echoMs(peer, bytes);
      if (echoMs > limitMs && echoMs < REPEAT_BELOW_MS) {
        echoMs = Math.min(echoMs, await this.#echoMs(peer, bytes));
      }
      bytesPerMs = bytes / Math.max(1, echoMs - emptyMs, echoMs / 2);
      if (echoMs > limitMs) return { bytesPerMs, isLimited: true };
    }
    return { bytesPerMs, isLimited: false };
  }

  async #echoMs(peer: number, bytes: number): Promise<number> {
    const { clock, peers, timeouts } = this.#deps;
    const startMs = clock.nowMs();
    try {
      await ECHO_RPC.reflect.callAddress(peers, this.#addressOf(peer), new Uint8Array(bytes), {
        timeoutMs: 2 * timeouts.connectionMs,
      });
    } catch (error) {
      // The empty echo has shown that the peer responds, so a timeout at either end is an upper bound of the rate.
      if (bytes === 0 || clock.nowMs() - startMs <= timeouts.connectionMs) throw error;
    }
    return clock.nowMs() - startMs;
  }

  #addressOf(peer: number): Address {
    const address = this.#deps.peers.addressOf(peer);
    if (address === undefined) {
      throw new PeerUnavailableError(`The address of node ${peer} is unknown.`);
    }
    return address;
  }
}
