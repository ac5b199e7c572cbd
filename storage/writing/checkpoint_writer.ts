/**
 * Writes checkpoints: the two files in turn while the store runs, both when a journal epoch begins.
 *
 * @module
 */

import { ByteWriter } from "../../world/mod.ts";
import { CHECKPOINT_NAMES, encodeInSteps, type LazyStoreImage } from "../layout/mod.ts";
import type { ColdStorage } from "./cold_storage.ts";
import type { Reserve } from "./reserve.ts";
import type { StoreParts } from "./store_parts.ts";

/** Beyond this, a new buffer has room for the last checkpoint and half as much again. */
const BUFFER_BYTES_MIN = 64 * 1024;

/** A store's state, as far as others know it. */
export type CheckpointContent = Omit<LazyStoreImage, "sequence">;

/** What a checkpoint that is written beside other work waits for. If a call rejects, it is not written. */
export interface CheckpointPauses {
  /** Called between steps of the encoding: lets others run. */
  pause(): Promise<void>;
  /** Called before the file is written: syncs what the checkpoint says is on disk. */
  sync(): Promise<void>;
}

/** What a {@link CheckpointWriter} works with. */
export interface CheckpointWriterOptions {
  cold: ColdStorage;
  reserve: Pick<Reserve, "growForCheckpoint">;
  /** Throws once the store has failed. */
  mustNotHaveFailed: () => void;
  /** Sequence number of the newest checkpoint. */
  sequence: number;
}

/** The checkpoint files of one store. */
export class CheckpointWriter {
  /** See `LogStore.observeCheckpoints()`. */
  onWrite: ((writing: Promise<void>) => void) | null = null;
  readonly #store: StoreParts;
  readonly #cold: ColdStorage;
  readonly #reserve: CheckpointWriterOptions["reserve"];
  readonly #mustNotHaveFailed: () => void;
  /** Sequence number of the newest checkpoint. */
  #sequence: number;
  #lastBytes = 0;
  #writing: Promise<void> | null = null;
  /** The last one's memory. With thousands of logs it has megabytes, which only a full collection would free. */
  #buffer: WeakRef<ByteWriter> | null = null;

  constructor(
    store: StoreParts,
    { cold, mustNotHaveFailed, reserve, sequence }: CheckpointWriterOptions,
  ) {
    this.#store = store;
    this.#cold = cold;
    this.#reserve = reserve;
    this.#mustNotHaveFailed = mustNotHaveFailed;
    this.#sequence = sequence;
  }

  /** Size of the newest checkpoint. */
  get lengthBytes(): number {
    return this.#lastBytes;
  }
  get isWriting(): boolean {
    return this.#writing !== null;
  }

  /**
   * Replaces the older checkpoint. Without `pauses` everything in it must be synced.
   *
   * ⛔ `describe` is called when others are done. Logs may be created until then. If the checkpoint had such a log, but the
   * next id from before, the next process would give its id to another log, and one of the two would be lost.
   *
   * @throws {DiskError}
   */
  write(describe: () => CheckpointContent, pauses: CheckpointPauses | null = null): Promise<void> {
    return this.#afterOthers(() => {
      const replace = () => this.#replaceOlder(describe(), pauses);
      // ⛔ First: a checkpoint leaves a log out only when its cold record is durable.
      const freezing = pauses === null ? undefined : this.#cold.beforeCheckpoint(pauses.pause);
      return freezing === undefined ? replace() : freezing.then(replace);
    });
  }

  #afterOthers(write: () => Promise<void>): Promise<void> {
    const before = this.#writing ?? Promise.resolve();
    const writing = before.catch(() => {}).then(write);
    this.#writing = writing;
    const clear = () => {
      if (this.#writing === writing) this.#writing = null;
    };
    writing.then(clear, clear);
    this.onWrite?.(writing);
    return writing;
  }

  /**
   * Replaces both checkpoints, so that nothing is recovered from an earlier journal epoch any more. New
   * frames may overwrite that epoch's space afterwards.
   */
  async writeBoth(describe: () => CheckpointContent): Promise<void> {
    await this.write(describe);
    await this.write(describe);
  }

  /**
   * ⛔ A checkpoint that could not be written uses up no sequence number. Otherwise the next one would
   * replace the newest checkpoint. The older one would remain, and the journal that it needs is freed.
   */
  async #replaceOlder(image: CheckpointContent, pauses: CheckpointPauses | null): Promise<void> {
    const sequence = this.#sequence + 1;
    const { disk, key: { crc }, limits: { checkpointLogsPerStep: logsPerStep } } = this.#store;
    const out = this.#buffer?.deref() ??
      new ByteWriter(this.#lastBytes + (this.#lastBytes >>> 1) + BUFFER_BYTES_MIN);
    this.#buffer = new WeakRef(out);
    const steps = encodeInSteps({ ...image, sequence }, { crc, logsPerStep, out });
    let step = steps.next();
    for (; !step.done; step = steps.next()) await pauses?.pause();
    await pauses?.sync();
    const bytes = step.value;
    this.#lastBytes = bytes.length;
    const growing = this.#reserve.growForCheckpoint(bytes.length);
    if (growing !== undefined) await growing;
    const name = CHECKPOINT_NAMES[sequence % CHECKPOINT_NAMES.length]!;
    // ⛔ The next start would trust it, and free the journal that still has what the disk has lost.
    this.#mustNotHaveFailed();
    await disk.writeSmall(name, bytes);
    this.#sequence = sequence;
    const releasing = this.#cold.afterCheckpoint();
    if (releasing !== undefined) await releasing;
  }

  /** Resolves when nothing is being written. */
  async idle(): Promise<void> {
    while (this.#writing !== null) await this.#writing.catch(() => {});
  }
}
