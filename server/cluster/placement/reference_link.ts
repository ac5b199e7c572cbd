/**
 * Tests whether the cluster has any fast link. If all links are slow, the busiest node fails its echoes first, and its
 * successor would fail them too. So a verdict on a node's network needs a fast link as a reference.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import type { FailureTimeouts } from "../../common/mod.ts";
import { defineService, type Endpoints, type Peers, rpc, serve } from "../../rpc/mod.ts";

/** Time for which a result counts, in multiples of `unusableMs`. A fast link is tested again after one. */
const VALID_PERIODS = 3;

const REFERENCE_RPC = defineService("referenceLink", {
  /** Tests the called node's links, except the one to the caller. */
  hasFastLink: rpc<{ caller: number }, boolean>({ allowsOneShot: true }),
});

/** Dependencies of {@link ReferenceLink}. */
export interface ReferenceLinkDeps {
  nodeId: number;
  peers: Pick<Peers, "addressOf" | "callAddress">;
  clock: Pick<Clock, "nowMs">;
  timeouts: FailureTimeouts;
  peerIds: () => number[];
  /** Sends one echo. Never rejects. */
  isFast: (peer: number) => Promise<boolean>;
}

/** Owns the latest results. `NodeHealth` refreshes them while any link fails. */
export class ReferenceLink {
  readonly endpoints: Endpoints = serve(REFERENCE_RPC, {
    hasFastLink: ({ caller }) => this.#testOwnLinks(caller),
  });
  readonly #deps: ReferenceLinkDeps;
  #foundMs = { fast: -Infinity, slow: -Infinity };
  #isTesting = false;

  constructor(deps: ReferenceLinkDeps) {
    this.#deps = deps;
  }

  /** The speed of the best link. It is `unknown` if this node has no fast link, and no peer responds. */
  get speed(): "fast" | "slow" | "unknown" {
    const { clock, timeouts } = this.#deps;
    const sinceMs = clock.nowMs() - VALID_PERIODS * timeouts.unusableMs;
    if (this.#foundMs.fast > sinceMs) return "fast";
    return this.#foundMs.slow > sinceMs ? "slow" : "unknown";
  }

  /** Forgets the results, including that of a running test. They say nothing about the next fault. */
  reset(): void {
    this.#foundMs = { fast: -Infinity, slow: -Infinity };
  }

  async maybeTest(): Promise<void> {
    const { clock, nodeId, peerIds, timeouts } = this.#deps;
    const foundMs = this.#foundMs;
    if (this.#isTesting || clock.nowMs() - foundMs.fast < timeouts.unusableMs) return;
    this.#isTesting = true;
    const results = await this.#testOwnLinks(nodeId)
      ? [true]
      : await Promise.all(peerIds().map((peer) => this.#queryPeer(peer)));
    if (results.includes(true)) foundMs.fast = clock.nowMs();
    else if (results.includes(false)) foundMs.slow = clock.nowMs();
    this.#isTesting = false;
  }

  async #testOwnLinks(except: number): Promise<boolean> {
    const { isFast, peerIds } = this.#deps;
    const results = await Promise.all(peerIds().filter((id) => id !== except).map(isFast));
    return results.includes(true);
  }

  /** Returns `null` without a response. */
  async #queryPeer(peer: number): Promise<boolean | null> {
    const { nodeId: caller, peers, timeouts } = this.#deps;
    const address = peers.addressOf(peer);
    if (address === undefined) return null;
    return await REFERENCE_RPC.hasFastLink.callAddress(peers, address, { caller }, {
      timeoutMs: timeouts.quorumStallMs,
    }).catch(() => null);
  }
}
