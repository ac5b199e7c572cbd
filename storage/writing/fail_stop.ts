/**
 * Stops a store when one of its assertions fails.
 *
 * Much of the store's work survives errors: a failed checkpoint is logged and tried again, and a
 * failed trim rejects only its caller. That is right for a disk error. A failed assertion, however,
 * means that the state in memory is wrong, and the next write could overwrite acknowledged records.
 * A node exits in that case (`onBrokenInvariant`), but a program that embeds the library does not.
 *
 * So each handler that would continue after an error, and each call that changes a log, first
 * passes the error to {@link FailStop.check}. If it is a failed assertion, two things happen:
 *
 * 1. The store fails, as after a failed sync. It rejects all pending and future appends.
 * 2. {@link FailStop.disk} rejects every change. This stops the tasks that are already under way,
 *    such as a cycle that waits for a new file. Reads continue.
 *
 * The files are then as after a crash, and the next start recovers them.
 *
 * The task whose assertion failed writes nothing more. Other tasks stop when the error reaches
 * `check`. That takes a microtask for each `await` in between, but no I/O.
 *
 * @module
 */

import { BrokenInvariantError, type Disk } from "../../world/mod.ts";
import { storeFailure } from "../common/mod.ts";

/** Owns the first failed assertion of one store. All components of the store share it. */
export class FailStop {
  /** The store's disk. After a failed assertion, it only reads and closes files. */
  readonly disk: Disk;
  /** Called once, with the first failed assertion. The group commit sets it. */
  onBroken: (error: BrokenInvariantError) => void = () => {};
  #broken: BrokenInvariantError | null = null;

  constructor(disk: Disk) {
    this.disk = {
      backend: disk.backend,
      reason: disk.reason,
      lost: disk.lost,
      newBuffer: (lengthBytes) => disk.newBuffer(lengthBytes),
      list: () => disk.list(),
      read: (reads) => disk.read(reads),
      readSmall: (name, options) => disk.readSmall(name, options),
      close: () => disk.close(),
      closeFile: (file) => this.watch(disk.closeFile(file)),
      // The cycle passes on the errors of these two, so they need no promise for `watch`.
      commit: (writes, syncs) => this.#rejection() ?? disk.commit(writes, syncs),
      writeCached: (write) => this.#rejection() ?? disk.writeCached(write),
      write: (writes) => this.#change(() => disk.write(writes)),
      sync: (files) => this.#change(() => disk.sync(files)),
      reload: (files) => this.#change(() => disk.reload(files)),
      open: (name, options) => this.#change(() => disk.open(name, options)),
      allocate: (file, sizeBytes, tail) => this.#change(() => disk.allocate(file, sizeBytes, tail)),
      punchHole: (range) => this.#change(() => disk.punchHole(range)),
      fillHole: (range) => this.#change(() => disk.fillHole(range)),
      remove: (name) => this.#change(() => disk.remove(name)),
      writeSmall: (name, bytes) => this.#change(() => disk.writeSmall(name, bytes)),
    };
  }

  /** Stops the store if `error` is a failed assertion. Ignores any other error. */
  readonly check = (error: unknown): void => {
    if (!(error instanceof BrokenInvariantError) || this.#broken !== null) return;
    this.#broken = error;
    this.onBroken(error);
  };

  /** Returns `work` itself. If it rejects, {@link check} sees the error before the caller does. */
  watch<T>(work: Promise<T>): Promise<T> {
    work.catch(this.check);
    return work;
  }

  /**
   * Calls `work`, and checks what it throws. It takes a closure, so keep it off the append path.
   */
  run<T>(work: () => T): T {
    try {
      return work();
    } catch (error) {
      this.check(error);
      throw error;
    }
  }

  #change<T>(call: () => Promise<T>): Promise<T> {
    return this.#rejection() ?? this.watch(this.run(call));
  }

  #rejection(): Promise<never> | null {
    return this.#broken === null ? null : Promise.reject(storeFailure(this.#broken));
  }
}
