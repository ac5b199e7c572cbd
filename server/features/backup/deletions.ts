/**
 * Collects the sweep's deletions into batches.
 *
 * @module
 */

import { DELETE_OBJECTS_MAX, type ObjectStore } from "../../../world/mod.ts";
import { SerialTasks } from "../../common/mod.ts";

/** Holds the names that are not sent yet. It sends one batch at a time, because S3 counts each key toward its rate limit. */
export class Deletions {
  readonly #store: Pick<ObjectStore, "deleteMany">;
  readonly #mustBeAllowed: () => Promise<void>;
  readonly #names: string[] = [];
  readonly #sending = new SerialTasks();

  /** @param mustBeAllowed Called right before each request. If it throws, the batch is dropped. */
  constructor(store: Pick<ObjectStore, "deleteMany">, mustBeAllowed: () => Promise<void>) {
    this.#store = store;
    this.#mustBeAllowed = mustBeAllowed;
  }

  /** Adds an object. If that fills the batch, it waits for the request, and fails like {@link flush}. */
  async add(name: string): Promise<void> {
    if (this.#names.push(name) === DELETE_OBJECTS_MAX) await this.flush();
  }

  /** Deletes the objects that are not sent yet. @throws {ObjectStoreError} The next sweep finds them again. */
  async flush(): Promise<void> {
    const names = this.#names.splice(0);
    if (names.length === 0) return;
    await this.#sending.run(async () => {
      // ⛔ Rule 12. A conflict may have been found since the names were added.
      await this.#mustBeAllowed();
      await this.#store.deleteMany(names);
    });
  }
}
