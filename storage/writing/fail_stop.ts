/**
 * Stops a store when one of its assertions fails.
 *
 * Much of the store's work survives errors: a failed checkpoint is logged and tried again, and a
 * failed trim rejects only its caller. That is right for a disk error. A failed assertion, however,
 * means that the state in memory is wrong, and the next write could overwrite acknowledged records.
 * A node exits in that case (`onBrokenInvariant`), but a program that embeds the library does not.
 *
 * So {@link FailStop} listens to `assert` itself, instead of waiting for a handler to catch it:
 *
 * 1. Before the error is thrown, {@link FailStop.disk} starts to reject every change. This stops
 *    the tasks that are already under way, such as a cycle that waits for a new file. Reads
 *    continue.
 * 2. With its next commit, or in the next turn of the event loop, the store fails as after a failed
 *    sync. It rejects all pending and future appends.
 *
 * The files are then as after a crash, and the next start recovers them. An assertion doesn't know
 * its store, so it stops each store that is open in the thread.
 *
 * @module
 */

import {
  type BrokenInvariantError,
  type Clock,
  type Disk,
  onBrokenInvariant,
} from "../../world/mod.ts";
import { storeFailure } from "../common/mod.ts";

/** Removes the listener of a store that was dropped without `close()`. */
const ABANDONED: Readonly<FinalizationRegistry<() => void>> = new FinalizationRegistry((stop) =>
  stop()
);

/** Owns the first failed assertion since one store was opened. */
export class FailStop {
  /** The store's disk. After a failed assertion, it only reads and closes files. */
  readonly disk: Disk;
  /** Called once, with the first failed assertion. The store sets it. */
  onBroken: (error: BrokenInvariantError) => void = () => {};
  /** Stops listening for failed assertions. */
  readonly close: () => void = FailStop.#listen(new WeakRef(this));
  readonly #clock: Clock;
  #broken: BrokenInvariantError | null = null;

  constructor({ clock, disk }: { clock: Clock; disk: Disk }) {
    this.#clock = clock;
    ABANDONED.register(this, this.close);
    this.disk = {
      backend: disk.backend,
      reason: disk.reason,
      lost: disk.lost,
      newBuffer: (lengthBytes) => disk.newBuffer(lengthBytes),
      list: () => disk.list(),
      read: (reads) => disk.read(reads),
      readSmall: (name, options) => disk.readSmall(name, options),
      close: () => disk.close(),
      closeFile: (file) => disk.closeFile(file),
      commit: (writes, syncs) => this.#rejection() ?? disk.commit(writes, syncs),
      writeCached: (write) => this.#rejection() ?? disk.writeCached(write),
      writeNow: (write) => {
        if (this.#broken !== null) throw storeFailure(this.#broken);
        disk.writeNow(write);
      },
      write: (writes) => this.#rejection() ?? disk.write(writes),
      sync: (files) => this.#rejection() ?? disk.sync(files),
      reload: (files) => this.#rejection() ?? disk.reload(files),
      open: (name, options) => this.#rejection() ?? disk.open(name, options),
      allocate: (file, bytes, tail) => this.#rejection() ?? disk.allocate(file, bytes, tail),
      punchHole: (range) => this.#rejection() ?? disk.punchHole(range),
      fillHole: (range) => this.#rejection() ?? disk.fillHole(range),
      remove: (name) => this.#rejection() ?? disk.remove(name),
      writeSmall: (name, bytes) => this.#rejection() ?? disk.writeSmall(name, bytes),
    };
  }

  /** It is static, so that the listener doesn't keep the store in memory. */
  static #listen(reference: WeakRef<FailStop>): () => void {
    return onBrokenInvariant((error) => {
      const failStop = reference.deref();
      if (failStop === undefined || failStop.#broken !== null) return;
      failStop.#broken = error;
      // The code that has failed is in the middle of a change, and is not reentrant.
      failStop.#clock.after(0, () => failStop.onBroken(error));
    });
  }

  #rejection(): Promise<never> | null {
    return this.#broken === null ? null : Promise.reject(storeFailure(this.#broken));
  }
}
