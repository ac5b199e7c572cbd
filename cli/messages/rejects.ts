/**
 * The file of `put --rejects`. For each line of the input that can't be stored, it has a JSON
 * object with `run`, `line`, `reason`, and `text` or `base64`.
 *
 * `run` identifies the process, because several loads may share the file. Each write locks it. A
 * kill can come between a write and its record in the progress. The next run finds those entries.
 *
 * @module
 */

import { isUtf8 } from "node:buffer";
import * as fs from "node:fs";
import { dirname, resolve } from "node:path";
import { readLines } from "../../world/mod.ts";
import { openFile } from "../common/input_file.ts";
import { FailureError, systemReason, UsageError, writeAll } from "../common/mod.ts";
import { isSameFile } from "./progress_choice.ts";
import type { Progress } from "./progress_file.ts";

const ENTRY_START = '{"run":"';
const SEARCHED_BYTES = 4096;

/** A line that is not known to be stored, and why. */
export interface LoadFailure {
  readonly line: number;
  readonly error: Error;
}

/** Owns the entries that are not written yet. It appends, so that earlier entries stay. */
export class Rejects implements Disposable {
  readonly path: string;
  readonly run: string = crypto.randomUUID().slice(0, 8);
  readonly #file: Deno.FsFile;
  /** Stdout or stderr, if it is redirected to the file. Its own offset would overwrite entries. */
  readonly #stream: typeof Deno.stdout | undefined;
  #entries: { readonly line: number; readonly text: string }[] = [];

  /** @param others The input and the progress file. @throws {UsageError | FailureError} */
  constructor(path: string, others: readonly (string | undefined)[]) {
    this.path = resolve(path);
    const isOther = (other: string | undefined) =>
      other !== undefined && (isSameFile(path, other) || resolve(other) === this.path);
    if (others.some(isOther)) {
      throw new UsageError("--rejects must not be the input or the progress file.");
    }
    try {
      this.#file = Deno.openSync(path, { append: true, create: true, mode: 0o600 });
    } catch (cause) {
      throw new FailureError(`Can't write ${path}: ${systemReason(cause)}.`, { cause });
    }
    this.#stream = [Deno.stdout, Deno.stderr].find((_, at) =>
      isSameFile(path, `/dev/fd/${at + 1}`)
    );
  }

  get hasEntries(): boolean {
    return this.#entries.length > 0;
  }

  add({ error, line }: LoadFailure, bytes: Uint8Array): void {
    const content = isUtf8(bytes)
      ? { text: `${Buffer.from(bytes)}` }
      : { base64: bytes.toBase64() };
    const entry = { run: this.run, line, reason: error.message, ...content };
    this.#entries.push({ line, text: `${JSON.stringify(entry)}\n` });
  }

  /** Writes and syncs all entries, or none. Returns their lines. Throws the file's errors. */
  flush(): number[] {
    const entries = this.#entries.splice(0).sort((a, b) => a.line - b.line);
    const { isFile } = this.#file.statSync();
    using lock = new DisposableStack();
    if (isFile) {
      this.#file.lockSync(true);
      lock.defer(() => this.#file.unlockSync());
      this.#maybeDropCutEntry();
    }
    const { size } = this.#file.statSync();
    try {
      const bytes = Buffer.concat(entries.map(({ text }) => Buffer.from(text)));
      writeAll(this.#stream ?? this.#file, bytes);
      if (isFile) this.#file.syncDataSync();
    } catch (error) {
      if (isFile) this.#file.truncateSync(size);
      throw (error as Error).cause ?? error;
    }
    if (isFile && size === 0 && Deno.build.os !== "windows") {
      using directory = Deno.openSync(dirname(Deno.realPathSync(this.path)));
      directory.syncSync();
    }
    return entries.map(({ line }) => line);
  }

  /** A kill may have cut off the last entry, also of another load. Its line is pending. */
  #maybeDropCutEntry(): void {
    using file = Deno.openSync(this.path);
    const read = (start: number, end: number) => {
      const bytes = Buffer.alloc(end - start);
      file.seekSync(start, Deno.SeekMode.Start);
      return bytes.subarray(0, file.readSync(bytes) ?? 0);
    };
    let end = file.statSync().size;
    for (let found = -1; found < 0 && end > 0;) {
      const start = Math.max(0, end - SEARCHED_BYTES);
      found = read(start, end).lastIndexOf("\n");
      end = start + found + 1;
    }
    const rest = `${read(end, end + ENTRY_START.length)}`;
    if (rest !== "" && ENTRY_START.startsWith(rest)) this.#file.truncateSync(end);
  }

  [Symbol.dispose](): void {
    this.#file.close();
  }
}

/** Returns the lines that a run has listed. */
export async function listedBy({ path, run }: NonNullable<Progress["rejects"]>): Promise<number[]> {
  const stat = fs.statSync(path, { throwIfNoEntry: false });
  if (!stat?.isFile()) return [];
  const head = RegExp(`^\\{"run":"${run}","line":(\\d+),`);
  const lines: number[] = [];
  let atBytes = 0;
  for await (const entry of readLines((await openFile(path)).chunks)) {
    const line = head.exec(`${Buffer.from(entry.subarray(0, 64))}`)?.[1];
    atBytes += entry.length + 1;
    // An entry without its line feed was cut off.
    if (line !== undefined && atBytes <= stat.size) lines.push(Number(line));
  }
  return lines.sort((a, b) => a - b);
}
