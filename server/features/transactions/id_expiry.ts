/**
 * Deletes transactional ids that have been idle for `transactional.id.expiration.ms`.
 *
 * An HTTP transaction creates one id for each idempotency key. At a high rate, these ids would fill
 * the user's memory quota long before they expire. So once they use a third of that quota, the
 * oldest ones expire early, until they use only a quarter. Each is kept for at least five
 * minutes.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import {
  isReservedId,
  type OffsetTable,
  type OffsetWriter,
  type StoredId,
  summarizeId,
  Sweep,
} from "../groups/offsets/mod.ts";
import { earliestWallMs } from "../../replication/mod.ts";
import { assertContained } from "../contract/mod.ts";

/** Minimum time to retain the id of an HTTP request, with its idempotency key, in milliseconds. */
const RESERVED_RETENTION_MS_MIN = 300_000;
/**
 * Delay of a new idempotency key when its share is full, in milliseconds. It is below the request
 * timeout.
 */
const RESERVED_DELAY_MS_MAX = 2000;
const EARLY_EXPIRY = { startsAt: 1 / 3, endsAt: 1 / 4 } as const;

/** Dependencies of {@link IdExpiry}. */
export interface IdExpiryDeps {
  readonly clock: Clock;
  readonly table: OffsetTable;
  readonly writer: OffsetWriter;
  readonly retentionMs: () => number;
  /** Whether the id is loaded, or has an append in flight. */
  readonly isBusy: (name: string) => boolean;
}

/** Expires ids for the transaction coordinator. */
export class IdExpiry {
  readonly #deps: IdExpiryDeps;
  readonly #sweep: Sweep;

  constructor(deps: IdExpiryDeps) {
    this.#deps = deps;
    this.#sweep = new Sweep(deps.clock);
  }

  /** Called periodically, while the table is loaded. */
  maybeRun(): Promise<void> {
    const { clock, isBusy, table, writer } = this.#deps;
    const retentionMs = this.#deps.retentionMs();
    const wallMs = earliestWallMs(clock);
    const crowded = new Set(
      table.idQuotas.owners.filter((share) =>
        isReservedId(share) && this.#usedFraction(share) > EARLY_EXPIRY.startsAt
      ),
    );
    const isExpired = (id: StoredId) => {
      const { isIdle, share, usedMs } = summarizeId(id);
      const isEarly = crowded.has(share) && this.#usedFraction(share) > EARLY_EXPIRY.endsAt;
      return isIdle && wallMs - usedMs > (isEarly ? RESERVED_RETENTION_MS_MIN : retentionMs);
    };
    return this.#sweep.maybeRun({
      entries: table.transactionalIds,
      retentionMs,
      isUrgent: crowded.size > 0,
      select: (id) => isExpired(id) ? id.name : null,
      expire: (names) =>
        writer.appendEach(names, (append, name) => {
          const id = table.transactionalIds.get(name);
          if (id === undefined || !isExpired(id) || isBusy(name)) return;
          assertContained(
            !table.transactionalIds.isUnfinished(name),
            "an id with an unfinished transaction never expires",
          );
          append.saveId(name, null);
        }),
    });
  }

  /**
   * Slows down an owner whose idempotency keys arrive faster than they expire, so that its share
   * doesn't fill up.
   */
  keyDelayMs(share: string): number {
    return Math.floor(RESERVED_DELAY_MS_MAX * Math.max(0, 2 * this.#usedFraction(share) - 1) ** 3);
  }

  #usedFraction(share: string): number {
    const { idQuotas } = this.#deps.table;
    const used = idQuotas.usedBy(share);
    return used / Math.max(1, used + Math.max(0, idQuotas.capacityFor(share)));
  }
}
