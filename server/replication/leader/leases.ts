/**
 * Leases: whether this node may append to the segments that it leads, here and now (spec/DESIGN.md §6).
 *
 * It may if metadata names it as the leader, and if it has heard from a Raft majority recently. This file checks the
 * second condition; `segments.ts` follows the first. A lease makes a leader that is cut off stop early. ⛔ Safety never
 * rests on it.
 *
 * @module
 */

import type { Clock, Logger, Timer } from "../../../world/mod.ts";
import { LEASE_CHECK_MS, LEASE_MS } from "../../common/mod.ts";
import type { SegmentEvents } from "../segment/mod.ts";

/** How much too early a timer may fire, milliseconds. */
const LEASE_RESOLUTION_MS = 2;

/** What leases are made from. */
export interface LeasesParts {
  clock: Clock;
  logger: Logger;
  /** How long ago this node heard from a Raft majority, milliseconds. */
  quorumContactMs: () => number;
  events?: SegmentEvents | undefined;
}

/**
 * Checks whether leases are valid: when they would end, every {@link LEASE_CHECK_MS} while they are not valid, and
 * whenever `check` is called.
 */
export class Leases {
  readonly #parts: LeasesParts;
  #isValid = false;
  /** What the log says of the majority; `null`: this node hasn't heard it since its start. */
  #logged: "heard" | "lost" | null = null;
  #timer: Timer | null = null;

  constructor(parts: LeasesParts) {
    this.#parts = parts;
  }

  /** As of the last check. The append path reads this field, and no clock. */
  get isValid(): boolean {
    return this.#isValid;
  }

  start(): void {
    const wasValid = this.#isValid;
    this.check();
    this.#logChange(wasValid);
    const { clock, quorumContactMs } = this.#parts;
    const leftMs = LEASE_MS - quorumContactMs();
    const nextMs = this.#isValid ? Math.max(leftMs, 0) + LEASE_RESOLUTION_MS : LEASE_CHECK_MS;
    this.#timer = clock.after(nextMs, () => this.start());
  }

  /** The state of Raft changed. */
  check(): void {
    const isValid = this.#parts.quorumContactMs() <= LEASE_MS;
    if (isValid !== this.#isValid) this.#become(isValid);
  }

  /** Metadata changed, and so did the segments that leases are for. */
  metadataChanged(): void {
    const isValid = this.#parts.quorumContactMs() <= LEASE_MS;
    if (isValid || this.#isValid) this.#become(isValid);
  }

  /** Ends all leases. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = null;
    if (this.#isValid) this.#become(false);
  }

  /** A loss counts if it lasts until the next check: when a cluster grows, its new majority answers a moment later. */
  #logChange(wasValid: boolean): void {
    const { logger } = this.#parts;
    if (this.#isValid) {
      if (this.#logged === "lost") {
        logger.log("info", "this node hears a majority of the nodes again");
      }
      this.#logged = "heard";
    } else if (!wasValid && this.#logged === "heard") {
      logger.log("warn", "this node hears no majority of the nodes: it takes no messages");
      this.#logged = "lost";
    }
  }

  #become(isValid: boolean): void {
    this.#isValid = isValid;
    this.#parts.events?.emit({ kind: "refreshLease", isHeld: isValid });
  }
}
