/**
 * Records the fate of each line of a load: stored, rejected or pending. A line is *done* if it is
 * stored or rejected. The next run skips the lines that are recorded as done, and only those.
 *
 * | counter | meaning | invariant |
 * | --- | --- | --- |
 * | `line` | This line and all before it are done, or blank. | `line ≤ takenLine` |
 * | `takenLine` | Each line up to this one is done, or in its partition's queue. | It isn't recorded. Each run starts it at `line`. |
 * | `done` | The lines after `line` that are done. | A stored line is acknowledged, with the copies of its tombstone. A rejected line is synced in the file of rejects. |
 * | `unconfirmed.lines` | The pending lines that a partition may have stored. | They are recorded before they are sent. |
 * | `check.lastLine` | The input's checksum covers the lines up to this one. | No later line is done or unconfirmed. |
 *
 * Partitions are written concurrently, so some are ahead of others. For example, partition 0
 * rejects line 101, and partition 1 has stored its lines up to 180. Then `line` is 100, and `done`
 * has those of partition 1. The next run reads up to line 180, and finds the input unchanged. Only
 * then does it send the other lines from 101 on.
 *
 * @module
 */

import { setImmediate } from "node:timers/promises";
import { FailureError, systemReason } from "../common/mod.ts";
import type { InputChecksum } from "./input_checksum.ts";
import type { Choice } from "./progress_choice.ts";
import {
  currentBoot,
  decodeLines,
  encodeLines,
  type LineList,
  type PartitionProgress,
  type Progress,
} from "./progress_file.ts";
import { listedBy, type LoadFailure, type Rejects } from "./rejects.ts";

/** The pending lines of one partition. */
export interface LineQueue {
  /** `Infinity` if it is empty. */
  readonly firstLine: number;
  progress(): PartitionProgress;
}

/** Options of a {@link Ledger}. */
export interface LedgerOptions extends Choice {
  readonly input: InputChecksum;
  readonly rejects: Rejects | null;
}

type Fields = {
  -readonly [Name in Exclude<keyof Progress, "done" | "partitions">]: Progress[Name];
};

/** Owns the counters of a load, and writes them to its progress file. */
export class Ledger {
  /** Aborts when a file can't be written. ⛔ Nothing may be sent after that. */
  readonly broken: AbortController = new AbortController();
  readonly fields: Fields;
  readonly partitions: Map<number, PartitionProgress>;
  takenLine: number;
  readonly #options: LedgerOptions;
  readonly #queues: Set<LineQueue> = new Set();
  /** The queues that have changed since the last record, and the lines that are done since. */
  readonly #changed: Set<LineQueue> = new Set();
  #newDone: (readonly number[])[];
  #done: { readonly lastLine: number; readonly list: LineList }[] = [];
  #recording: Promise<void> | null = null;
  /** While it is `continuing`, the earlier run's check stays, because its batches are open. */
  #state: "reading" | "continuing" | "taking" | "stopped" = "reading";

  constructor(options: LedgerOptions) {
    const { done, partitions, ...fields } = options.earlier;
    this.#options = options;
    this.fields = fields;
    this.partitions = new Map(partitions.map((each) => [each.partition, each]));
    this.takenLine = fields.line;
    this.#newDone = done.map(decodeLines);
  }

  /** Whether this run has found the input unchanged, and has taken over the load. */
  get isStarted(): boolean {
    return this.#state !== "reading";
  }

  /** Takes over the load, with the rejects that the earlier run has listed but not recorded. */
  async start(fields: Pick<Progress, "flags" | "input">): Promise<void> {
    const { check, isEnded, line, rejects: earlier } = this.fields;
    const done = this.doneLines();
    const listed = (earlier === null || isEnded ? [] : await listedBy(earlier))
      .filter((each) => each > line && each <= check.lastLine && !done.has(each));
    this.#newDone.push(listed);
    this.fields.rejectedCount += listed.length;
    const { file, rejects } = this.#options;
    Object.assign(this.fields, fields, {
      boot: file?.options.isDurable ? null : currentBoot(),
      isEnded: false,
      rejects: rejects && { path: rejects.path, run: rejects.run },
    });
    this.#state = "continuing";
    this.#write({ isWhole: false });
  }

  /** Call it when no batch of the earlier run is open. `cutLine` becomes pending again. */
  becomeTaking(cutLine: number | null): void {
    this.advance();
    this.#state = "taking";
    if (cutLine === null) return;
    const done = [...this.doneLines()].filter((line) => line !== cutLine);
    this.#done = [];
    this.#newDone = [done.sort((a, b) => a - b)];
    this.takenLine = Math.min(this.takenLine, cutLine - 1);
    this.fields.line = this.takenLine;
    this.#write({ isWhole: true });
  }

  /** Returns the lines of `done`. */
  doneLines(): Set<number> {
    return new Set([...this.#done.map(({ list }) => decodeLines(list)), ...this.#newDone].flat());
  }

  /** Returns the lines of `done`, and the unconfirmed ones. */
  sentLines(): Set<number> {
    return new Set([...this.doneLines(), ...this.unconfirmedLines()]);
  }

  onChanged(queue: LineQueue): void {
    this.#queues.add(queue);
    this.#changed.add(queue);
  }

  /** @param lines Ascending. */
  onStored(lines: readonly number[]): void {
    this.#newDone.push(lines);
    this.fields.storedCount += lines.length;
  }

  /** Returns false if the command keeps no rejects. The line is done once its entry is synced. */
  maybeReject(rejection: LoadFailure, bytes: Uint8Array): boolean {
    this.#options.rejects?.add(rejection, bytes);
    return this.#options.rejects !== null;
  }

  /** Saves the rejects, and moves `line` up to the first pending line. */
  advance(): void {
    const { input, rejects } = this.#options;
    if (rejects?.hasEntries) {
      // The check must cover the entries first, because the next run may have to take them over.
      this.#write({ isWhole: false });
      if (!this.broken.signal.aborted) {
        this.#guard(rejects.path, () => {
          const lines = rejects.flush();
          this.#newDone.push(lines);
          this.fields.rejectedCount += lines.length;
        });
      }
    }
    if (this.broken.signal.aborted) return;
    let line = this.takenLine;
    for (const { firstLine } of this.#queues) line = Math.min(line, firstLine - 1);
    this.fields.line = line;
    this.#done = this.#done.filter(({ lastLine }) => lastLine > line);
    if (this.#state === "taking") input.dropUpTo(line);
  }

  /** Resolves when the changes so far survive a kill. Those of one turn share a record. */
  record(): Promise<void> {
    return this.#recording ??= setImmediate().then(() => {
      this.#recording = null;
      if (this.#state === "stopped") return;
      this.advance();
      this.#write({ isWhole: false });
    });
  }

  /** Records the outcome of this run. The next one accepts a change of the line that has failed. */
  stop(failure: LoadFailure | null): void {
    this.advance();
    this.#collect();
    const { file, input } = this.#options;
    const { check, line } = this.fields;
    const sent = this.sentLines();
    const isEnded = failure === null && !this.broken.signal.aborted;
    // ⛔ A line that may be stored must not change. Nor may the part of a cut line that is stored.
    const isPending = failure !== null && failure.line > line && !sent.has(failure.line);
    const hasCut = this.#state === "continuing" && input.wasCut;
    if (isPending && failure.line <= check.lastLine && !hasCut) {
      const lastLine = sent.values().reduce((last, each) => Math.max(last, each), line);
      this.fields.check = input.checkWithout(failure.line, lastLine);
    }
    this.#state = "stopped";
    Object.assign(this.fields, { boot: null, isEnded });
    // A load without any outcome starts again, also with other input.
    const count = this.fields.storedCount + this.fields.rejectedCount + sent.size;
    if (count > 0 || isEnded) this.#write({ isWhole: true });
    else if (file !== null) this.#guard(file.path, () => Deno.removeSync(file.path));
  }

  /** Returns the lines that were unconfirmed at the last record. */
  unconfirmedLines(): number[] {
    return [...this.partitions.values()].flatMap(({ unconfirmed }) =>
      decodeLines(unconfirmed?.lines ?? "")
    );
  }

  /** Brings the fields up to date. Returns what has changed of the others. */
  #collect(): Pick<Progress, "done" | "partitions"> {
    const { fields } = this;
    if (this.#state === "taking") {
      fields.check = this.#options.input.checkUpTo(Math.max(this.takenLine, fields.check.lastLine));
    }
    const done = this.#newDone.splice(0).filter((lines) => lines.at(-1)! > fields.line)
      .map((lines) => ({ lastLine: lines.at(-1)!, list: encodeLines(lines) }));
    this.#done = this.#done.concat(done);
    const partitions = Array.from(this.#changed, (each) => each.progress());
    this.#changed.clear();
    for (const each of partitions) this.partitions.set(each.partition, each);
    return { done: done.map(({ list }) => list), partitions };
  }

  #write({ isWhole }: { isWhole: boolean }): void {
    const change = this.#collect();
    const { file } = this.#options;
    if (file === null) return;
    this.#guard(file.path, () => {
      if (!isWhole && !file.isDue) return file.append({ ...this.fields, ...change });
      const done = this.#done.map(({ list }) => list);
      file.replace({ ...this.fields, done, partitions: [...this.partitions.values()] });
    });
  }

  #guard(path: string, write: () => void): void {
    try {
      write();
    } catch (cause) {
      this.broken.abort(
        new FailureError(`Can't write ${path}: ${systemReason(cause)}.`, { cause }),
      );
    }
  }
}
