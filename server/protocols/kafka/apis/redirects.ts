/**
 * Limits the errors that send a Kafka client away from an impaired node. Some clients can't follow them: one behind a
 * load balancer returns to the same node, and `@platformatic/kafka` retries there until its consumer fails.
 *
 * @module
 */

import type { Clock } from "../../../../world/mod.ts";
import type { Broker } from "../../../broker/mod.ts";

/** Time for which requests are rejected, in milliseconds. It covers all partitions of the requests in flight. */
const REJECTING_MS = 250;
/** Time for which a client that has stayed is served, in milliseconds. */
const SERVING_MS = 5000;

/** Alternates between rejecting and serving one connection. A request starts each phase, so none is skipped. */
export class Redirects {
  readonly #clock: Pick<Clock, "nowMs">;
  #isRejecting = false;
  #phaseEndMs = -Infinity;

  constructor(clock: Pick<Clock, "nowMs">) {
    this.#clock = clock;
  }

  /** Whether a Produce or Fetch of the partition gets `NOT_LEADER_OR_FOLLOWER` now. */
  isDue(broker: Pick<Broker, "mustRedirect">, partition: string): boolean {
    if (!broker.mustRedirect(partition)) return false;
    const nowMs = this.#clock.nowMs();
    if (nowMs >= this.#phaseEndMs) {
      this.#isRejecting = !this.#isRejecting;
      this.#phaseEndMs = nowMs + (this.#isRejecting ? REJECTING_MS : SERVING_MS);
    }
    return this.#isRejecting;
  }
}
