/**
 * Collects the sweep's deletions into batches.
 *
 * Rule 12 is defined in docs/internals/backup.md.
 *
 * @module
 */

import { DELETE_OBJECTS_MAX, type ObjectStore } from "../../../world/mod.ts";
import { SerialTasks } from "../../common/mod.ts";

/**
 * Buffers object names for deletion. Sends one batch at a time, because S3 counts each key toward
 * its rate limit.
 */
export class Deletions {
  readonly #store: Pick<ObjectStore, "deleteMany">;
  readonly #mustBeAllowed: () => Promise<void>;
  readonly #names: string[] = [];
  readonly #requestQueue = new SerialTasks();

  /**
   * @param mustBeAllowed Called immediately before each request. If it throws, the batch is
   * dropped.
   */
  constructor(store: Pick<ObjectStore, "deleteMany">, checkAllowed: () => Promise<void>) {
    this.#store = store;
    this.#mustBeAllowed = checkAllowed;
  }

  /** Adds an object to the batch, and calls {@link flush} if the batch is full. */
  async add(name: string): Promise<void> {
    if (this.#names.push(name) === DELETE_OBJECTS_MAX) await this.flush();
  }

  /**
   * Deletes the buffered objects. After a failure, the next sweep finds them again.
   * @throws {ObjectStoreError}
   */
  async flush(): Promise<void> {
    const names = this.#names.splice(0);
    if (names.length === 0) return;
    await this.#requestQueue.run(async () => {
      // ⛔ Rule 12. A conflict may have been detected since the names were added.
      await this.#mustBeAllowed();
      await this.#store.deleteMany(names);
    });
  }
}
