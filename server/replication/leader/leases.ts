/**
 * Leader leases, which determine whether this node may currently append
 * (docs/internals/replication.md).
 *
 * A node may append if metadata names it as the leader, and it has had recent contact with the Raft
 * quorum. This file checks the second condition, and `segments.ts` the first. A lease stops an
 * isolated leader early. Safety never depends on it.
 *
 * @module
 */

import type { Clock, Logger, Timer } from "../../../world/mod.ts";
import { type FailureTimeouts, LEASE_CHECK_MS, LOST_QUORUM_ADVICE } from "../../common/mod.ts";
import type { SegmentEvents } from "../segment/mod.ts";

/** Margin for a timer that fires early, in milliseconds. */
const LEASE_RESOLUTION_MS = 2;

/** Dependencies of {@link Leases}. */
export interface LeasesDeps {
  clock: Clock;
  logger: Logger;
  timeouts: FailureTimeouts;
  /** Time since the last contact with the Raft quorum, in milliseconds. */
  quorumContactMs: () => number;
  /** Whether this node was removed from the cluster. It then loses contact on purpose. */
  isRemoved: () => boolean;
  events?: SegmentEvents | undefined;
}

/**
 * Tracks whether this node may append to the segments that it leads. These *leases* are all valid
 * while the node has had contact with the Raft quorum within `leaseMs`. They are checked when they
 * are due to expire, every {@link LEASE_CHECK_MS} while they are invalid, and on each `check` call.
 */
export class Leases {
  readonly #deps: LeasesDeps;
  #isValid = false;
  /**
   * The last logged state of quorum contact, or `null` if there has been no contact since startup.
   */
  #loggedState: "contact" | "lost" | null = null;
  #timer: Timer | null = null;

  constructor(deps: LeasesDeps) {
    this.#deps = deps;
  }

  /** The result of the last check. It is cached so that the append path doesn't read the clock. */
  get isValid(): boolean {
    return this.#isValid;
  }

  start(): void {
    const wasValid = this.#isValid;
    this.check();
    this.#logChange(wasValid);
    const { clock, quorumContactMs, timeouts } = this.#deps;
    const remainingMs = timeouts.leaseMs - quorumContactMs();
    const nextMs = this.#isValid ? Math.max(remainingMs, 0) + LEASE_RESOLUTION_MS : LEASE_CHECK_MS;
    this.#timer = clock.after(nextMs, () => this.start());
  }

  /** Re-evaluates the leases. Called when the Raft state changes. */
  check(): void {
    const isValid = this.#deps.quorumContactMs() <= this.#deps.timeouts.leaseMs;
    if (isValid !== this.#isValid) this.#setValid(isValid);
  }

  /**
   * Re-evaluates the leases after a metadata change, which may change the segments that they cover.
   */
  metadataChanged(): void {
    const isValid = this.#deps.quorumContactMs() <= this.#deps.timeouts.leaseMs;
    if (isValid || this.#isValid) this.#setValid(isValid);
  }

  /** Invalidates all leases. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = null;
    if (this.#isValid) this.#setValid(false);
  }

  /**
   * Logs changes of quorum contact. A loss is logged only if it lasts until the next check, because
   * contact is briefly lost whenever a voter is added.
   */
  #logChange(wasValid: boolean): void {
    const { logger } = this.#deps;
    if (this.#isValid) {
      if (this.#loggedState === "lost") {
        logger.log("info", "regained contact with the quorum");
      }
      this.#loggedState = "contact";
    } else if (!wasValid && this.#loggedState === "contact" && !this.#deps.isRemoved()) {
      logger.log("warn", "lost contact with the quorum; rejecting writes", {
        advice: LOST_QUORUM_ADVICE,
      });
      this.#loggedState = "lost";
    }
  }

  #setValid(isValid: boolean): void {
    this.#isValid = isValid;
    this.#deps.events?.emit({ kind: "refreshLease", isHeld: isValid });
  }
}
