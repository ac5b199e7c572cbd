/**
 * Deletes objects of S3, many with one DeleteObjects request.
 *
 * That request has a result for each key. A key that it doesn't confirm is deleted with a request of its own, which has
 * retries and an exact error. So a store without DeleteObjects works, too.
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
import { isPassing, type S3Client } from "./client.ts";
import { elementsIn, escapeXml, textIn } from "./xml.ts";

/** Maximum number of requests in flight for single keys. */
const REQUESTS_MAX = 16;
/** The time that a server gets for DeleteObjects, in milliseconds. */
const BATCH_MS = 60_000;
/** After a refusal DeleteObjects isn't tried for this time, in milliseconds. */
const REFUSED_MS = 3_600_000;

/** One key, or one version of it. */
export interface DeleteTarget {
  readonly key: string;
  readonly versionId?: string;
}

/** Owns what is detected about DeleteObjects at one store. `S3Store` sends all its deletions through it. */
export class Deleter {
  readonly #client: S3Client;
  readonly #clock: Pick<Clock, "nowMs">;
  #refusedMs = -Infinity;

  constructor(client: S3Client, clock: Pick<Clock, "nowMs">) {
    this.#client = client;
    this.#clock = clock;
  }

  /** See `ObjectStore.deleteMany`. */
  async deleteMany(keys: readonly string[]): Promise<void> {
    let left = keys;
    if (keys.length > 1 && this.#clock.nowMs() - this.#refusedMs >= REFUSED_MS) {
      try {
        const deleted = await this.#sendBatch(keys);
        // ⛔ The status 200 says nothing about a key. The sweep deletes segments only after the restore points that name them.
        left = keys.filter((key) => !deleted.has(key));
      } catch (error) {
        // A store that is overloaded must not get a thousand requests instead of one.
        if (isPassing(error as ObjectStoreError)) throw error;
        this.#refusedMs = this.#clock.nowMs();
      }
    }
    await this.deleteEach(left.map((key) => ({ key })));
  }

  /** Sends one request for each target. After a failure it sends no more, and throws when the others have ended. */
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

  /** Reports whether DeleteObjects works. It writes and deletes `key`. */
  async review(key: string, write: () => Promise<void>): Promise<StoreFinding> {
    const text = "delete many objects with one request";
    let reason = "the response doesn't confirm the deletion";
    try {
      await write();
      if ((await this.#sendBatch([key])).has(key)) return { status: "ok", text };
    } catch (error) {
      reason = (error as Error).message;
    }
    await this.deleteEach([{ key }]).catch(() => {}); // Another check reports that.
    const advice =
      "Allow DeleteObjects if the store has it. Without it the sweep sends a request for each object";
    return { status: "warn", text: `${text}: ${reason}`, advice };
  }

  /** Returns the keys that the store has confirmed. */
  async #sendBatch(keys: readonly string[]): Promise<Set<string>> {
    const objects = keys.map((key) => `<Object><Key>${escapeXml(key)}</Key></Object>`);
    const body = new TextEncoder().encode(`<Delete>${objects.join("")}</Delete>`);
    // S3 requires a checksum here, whatever WALRUS_S3_CHECKSUM says. Older stores know only this one.
    const md5 = createHash("md5").update(body).digest("base64");
    const { bytes } = await this.#client.send({
      method: "POST",
      key: "",
      query: { delete: "" },
      headers: { "content-md5": md5, "content-type": "application/xml" },
      body,
      workMs: BATCH_MS,
    });
    const deleted = elementsIn(new TextDecoder().decode(bytes), "Deleted");
    return new Set(deleted.map((one) => textIn(one, "Key")));
  }
}
