/**
 * Deletes S3 objects in batches with DeleteObjects.
 *
 * The response has a result for each key. Any key that it does not confirm is deleted with a
 * separate request, which has retries and a precise error. The same fallback supports object stores
 * without DeleteObjects.
 *
 * @module
 */

import { createHash } from "node:crypto";
import type { Clock } from "../../clock.ts";
import {
  isObjectStoreError,
  type ObjectStoreError,
  type StoreFinding,
} from "../../object_store.ts";
import { isTransient, type S3Client } from "./client.ts";
import { elementsIn, escapeXml, textIn } from "./xml.ts";

/** Maximum number of single-key requests in flight. */
const REQUESTS_MAX = 16;
/** Additional timeout for DeleteObjects, in milliseconds. */
const BATCH_TIMEOUT_MS = 60_000;
/** Time for which DeleteObjects is not retried after it was rejected, in milliseconds. */
const REJECTION_BACKOFF_MS = 3_600_000;

/** One key, or one version of it. */
export interface DeleteTarget {
  readonly key: string;
  readonly versionId?: string;
}

/**
 * Tracks whether the object store supports DeleteObjects. `S3Store` sends all deletions through it.
 */
export class Deleter {
  readonly #client: S3Client;
  readonly #clock: Pick<Clock, "nowMs">;
  #rejectedMs = -Infinity;

  constructor(client: S3Client, clock: Pick<Clock, "nowMs">) {
    this.#client = client;
    this.#clock = clock;
  }

  /** See `ObjectStore.deleteMany`. */
  async deleteMany(keys: readonly string[]): Promise<void> {
    let remainingKeys = keys;
    if (keys.length > 1 && this.#clock.nowMs() - this.#rejectedMs >= REJECTION_BACKOFF_MS) {
      try {
        const deleted = await this.#sendBatch(keys);
        // ⛔ Status 200 doesn't mean that all keys were deleted, so retry each one that the response
        // doesn't confirm. Callers rely on the result: the backup deletes a segment only after the
        // restore points that refer to it are gone.
        remainingKeys = keys.filter((key) => !deleted.has(key));
      } catch (error) {
        // Do not fall back to a thousand requests if the object store is overloaded.
        if (isTransient(error as ObjectStoreError)) throw error;
        this.#rejectedMs = this.#clock.nowMs();
      }
    }
    await this.deleteEach(remainingKeys.map((key) => ({ key })));
  }

  /**
   * Sends one request per target. After a failure it sends no more, and throws once those in flight
   * have finished.
   */
  async deleteEach(targets: readonly DeleteTarget[]): Promise<void> {
    for (let at = 0; at < targets.length; at += REQUESTS_MAX) {
      const results = await Promise.allSettled(
        targets.slice(at, at + REQUESTS_MAX).map(({ key, ...query }) =>
          this.#client.send({ method: "DELETE", key, query })
        ),
      );
      for (const result of results) {
        const isFailed = result.status === "rejected" &&
          !isObjectStoreError(result.reason, "missing");
        if (isFailed) throw result.reason;
      }
    }
  }

  /** Checks whether DeleteObjects works, by writing and deleting `key`. */
  async review(key: string, write: () => Promise<void>): Promise<StoreFinding> {
    const text = "delete multiple objects in one request";
    let reason = "the response did not confirm the deletion";
    try {
      await write();
      if ((await this.#sendBatch([key])).has(key)) return { status: "ok", text };
    } catch (error) {
      reason = (error as Error).message;
    }
    await this.deleteEach([{ key }]).catch(() => {}); // another check reports this failure
    const advice =
      "Allow DeleteObjects if the object store supports it. Otherwise garbage collection sends one request per object";
    return { status: "warn", text: `${text}: ${reason}`, advice };
  }

  /** Sends DeleteObjects, and returns the keys that the response confirms. */
  async #sendBatch(keys: readonly string[]): Promise<Set<string>> {
    const objects = keys.map((key) => `<Object><Key>${escapeXml(key)}</Key></Object>`);
    const body = new TextEncoder().encode(`<Delete>${objects.join("")}</Delete>`);
    // S3 requires a checksum here, regardless of WALRUS_S3_CHECKSUM. Older object stores support
    // only MD5.
    const md5 = createHash("md5").update(body).digest("base64");
    const { bytes } = await this.#client.send({
      method: "POST",
      key: "",
      query: { delete: "" },
      headers: { "content-md5": md5, "content-type": "application/xml" },
      body,
      workMs: BATCH_TIMEOUT_MS,
    });
    const deleted = elementsIn(new TextDecoder().decode(bytes), "Deleted");
    return new Set(deleted.map((element) => textIn(element, "Key")));
  }
}
