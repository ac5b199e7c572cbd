/**
 * Writes the two checkpoint files: alternately during normal operation, and both at the start of a
 * journal epoch.
 *
 * @module
 */

import { assert, ByteWriter } from "../../world/mod.ts";
import { CHECKPOINT_NAMES, encodeInSteps, type LazyStoreImage } from "../layout/mod.ts";
import type { ColdStorage } from "./cold_storage.ts";
import type { Reserve } from "./reserve.ts";
import type { StoreDeps } from "./store_parts.ts";

/**
 * Extra capacity of a new encoding buffer, in bytes. It is added to 1.5 times the size of the last
 * checkpoint.
 */
const BUFFER_BYTES_MIN = 64 * 1024;

/** The contents of a checkpoint, except the sequence number, which the writer assigns. */
export type CheckpointContent = Omit<LazyStoreImage, "sequence">;

/**
 * Hooks for a checkpoint that is written concurrently with commits. If a hook rejects, the
 * checkpoint is aborted.
 */
export interface CheckpointPauses {
  /** Called between encoding steps, to yield to the event loop. */
  pause(): Promise<void>;
  /** Called before the file is written, to sync the data that the checkpoint references. */
  sync(): Promise<void>;
}

/** Dependencies of a {@link CheckpointWriter}. */
export interface CheckpointWriterOptions {
  cold: ColdStorage;
  reserve: Pick<Reserve, "growForCheckpoint">;
  /** Throws once the store has failed. */
  throwIfFailed: () => void;
  /** Sequence number of the newest checkpoint. */
  sequence: number;
}

/**
 * Owns a store's checkpoint files, and serializes writes to them. Called by the checkpoint manager.
 */
export class CheckpointWriter {
  /** See `LogStore.observeCheckpoints()`. */
  onWrite: ((writing: Promise<void>) => void) | null = null;
  readonly #store: StoreDeps;
  readonly #cold: ColdStorage;
  readonly #reserve: CheckpointWriterOptions["reserve"];
  readonly #throwIfFailed: () => void;
  #sequence: number;
  #lastBytes = 0;
  /**
   * The journal epoch in each checkpoint file that this process has written, and the name of the
   * last one.
   */
  readonly #journalEpochs = new Map<string, number>();
  #newestName: string | null = null;
  #writing: Promise<void> | null = null;
  /**
   * The last encoding buffer. It is reused because it can be several megabytes, which only a major
   * GC frees.
   */
  #buffer: WeakRef<ByteWriter> | null = null;

  constructor(
    store: StoreDeps,
    { cold, throwIfFailed, reserve, sequence }: CheckpointWriterOptions,
  ) {
    this.#store = store;
    this.#cold = cold;
    this.#reserve = reserve;
    this.#throwIfFailed = throwIfFailed;
    this.#sequence = sequence;
  }

  /** Sequence number of the newest checkpoint. */
  get sequence(): number {
    return this.#sequence;
  }
  /** Size of the newest checkpoint, in bytes. */
  get lengthBytes(): number {
    return this.#lastBytes;
  }
  /** Whether both checkpoints on disk are of this journal epoch. */
  hasBothOf(journalEpoch: number): boolean {
    return CHECKPOINT_NAMES.every((name) => this.#journalEpochs.get(name) === journalEpoch);
  }

  get isWriting(): boolean {
    return this.#writing !== null;
  }

  /**
   * Writes the checkpoint that `describe` returns over the older of the two on disk. With `pauses`,
   * it yields so that commits can continue, and calls `pauses.sync` to sync the data that the
   * checkpoint references. Without `pauses`, that data must already be synced.
   *
   * ⛔ `describe` is called only after earlier checkpoint writes finish, because logs may be created
   * during those writes. If a checkpoint contained such a log but a stale `nextLogId`, the next
   * process would reuse the id and lose a log.
   *
   * @throws {DiskError}
   */
  write(describe: () => CheckpointContent, pauses: CheckpointPauses | null = null): Promise<void> {
    return this.#enqueue(() => {
      const replace = () => this.#replaceOlder(describe(), pauses);
      // ⛔ Write the cold list first. A checkpoint may omit a log only if its cold record is
      // durable.
      const coldListWrite = pauses === null ? undefined : this.#cold.beforeCheckpoint(pauses.pause);
      return coldListWrite === undefined ? replace() : coldListWrite.then(replace);
    });
  }

  #enqueue(write: () => Promise<void>): Promise<void> {
    const previousWrite = this.#writing ?? Promise.resolve();
    const writing = previousWrite.catch(() => {}).then(write);
    this.#writing = writing;
    const clear = () => {
      if (this.#writing === writing) this.#writing = null;
    };
    writing.then(clear, clear);
    this.onWrite?.(writing);
    return writing;
  }

  /**
   * Replaces both checkpoints, so that recovery no longer uses an earlier journal epoch. New frames
   * may then overwrite that epoch's space.
   */
  async writeBoth(describe: () => CheckpointContent): Promise<void> {
    await this.write(describe);
    await this.write(describe);
  }

  /**
   * Encodes a checkpoint, and writes it over the older of the two files. The sequence number
   * selects the file. ⛔ A failed write must therefore not consume a number. Otherwise the next
   * write would replace the newest checkpoint, and the journal extents that the remaining one needs
   * would be freed.
   */
  async #replaceOlder(image: CheckpointContent, pauses: CheckpointPauses | null): Promise<void> {
    const sequence = this.#sequence + 1;
    const { disk, key: { crc }, limits: { checkpointLogsPerStep: logsPerStep } } = this.#store;
    const out = this.#buffer?.deref() ??
      new ByteWriter(this.#lastBytes + (this.#lastBytes >>> 1) + BUFFER_BYTES_MIN);
    this.#buffer = new WeakRef(out);
    const steps = encodeInSteps({ ...image, sequence }, { crc, logsPerStep, out });
    let step = steps.next();
    // ⛔ Yield only if `pauses` is set, because only then are the logs encoded as they were when the
    // checkpoint started. Without `pauses`, their live state is encoded. Even a microtask between
    // steps could then create a log, which the checkpoint would list with an outdated `nextLogId`.
    for (; !step.done; step = steps.next()) if (pauses !== null) await pauses.pause();
    await pauses?.sync();
    const bytes = step.value;
    this.#lastBytes = bytes.length;
    const growing = this.#reserve.growForCheckpoint(bytes.length);
    if (growing !== undefined) await growing;
    const name = CHECKPOINT_NAMES[sequence % CHECKPOINT_NAMES.length]!;
    // ⛔ Never write after a store failure. The next start would trust the checkpoint and free the
    // last copy of records.
    this.#throwIfFailed();
    assert(name !== this.#newestName, "a checkpoint never replaces the newest one");
    await disk.writeSmall(name, bytes);
    this.#newestName = name;
    this.#journalEpochs.set(name, image.journalEpoch);
    this.#sequence = sequence;
    const releasing = this.#cold.afterCheckpoint();
    if (releasing !== undefined) await releasing;
  }

  /** Resolves when no write is in progress. */
  async idle(): Promise<void> {
    while (this.#writing !== null) await this.#writing.catch(() => {});
  }
}
