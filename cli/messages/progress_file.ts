/**
 * The file in which a load keeps its progress, so that another `put` can continue it.
 *
 * It has one JSON object for each line: first a whole {@link Progress}, and then changes to it. A
 * change adds to `done`, and replaces the other fields and the partitions that it has. ⛔ Each batch
 * is recorded before it is sent. So a last line that a kill has cut off describes nothing that a
 * node has seen.
 *
 * A running load locks its file. A *durable* file is synced after each change. Any other is synced
 * only when it is replaced, so after a power loss it may lack batches that are stored.
 *
 * @module
 */

import * as fs from "node:fs";
import { uptime } from "node:os";
import { dirname } from "node:path";
import { bootId } from "../../world/real/mod.ts";
import { FailureError, FailureWithStepsError, systemReason } from "../common/mod.ts";
import type { InputCheck } from "./input_checksum.ts";

const VERSION = 2;
/** The changes are merged when they exceed this size, and the size of the first line. */
const CHANGES_BYTES_MAX = 4 * 1024 * 1024;

/** What a load has stored, and what it may have stored. `ledger.ts` has the invariants. */
export interface Progress {
  readonly topicId: string;
  /** The input's real path, or `-`. */
  readonly input: string;
  /** The target and the flags that determine the messages. */
  readonly flags: string;
  /** The first bytes of the input. They tell which file or stream the load belongs to. */
  readonly start: InputStart;
  readonly line: number;
  readonly check: InputCheck;
  readonly done: readonly LineList[];
  readonly partitions: readonly PartitionProgress[];
  /** The totals of all runs. */
  readonly storedCount: number;
  readonly rejectedCount: number;
  /** Where the last run has written its rejects. */
  readonly rejects: { readonly path: string; readonly run: string } | null;
  /** Whether the last run has reached the end of its input, and left no line pending. */
  readonly isEnded: boolean;
  /** The host's boot id while the file has changes that are not synced, or else `null`. */
  readonly boot: string | null;
}

/** Changes with each start of the host. Without a boot id, it is the hour of the start. */
export function currentBoot(): string {
  return bootId() || `${Math.floor((Date.now() / 1000 - uptime()) / 3600)}`;
}

/** Whether the host has restarted before the file was synced. */
export function mayLackBatches({ boot }: Progress): boolean {
  return boot !== null && boot !== currentBoot();
}

/** The length and the checksum of the first bytes of an input. */
export interface InputStart {
  readonly lengthBytes: number;
  readonly checksum: number;
}

/** The part of a {@link Progress} for one partition. */
export interface PartitionProgress {
  readonly partition: number;
  /** The highest line that is known to be stored in it, or 0. */
  readonly doneLine: number;
  /** The offset after the last batch that is known to be stored, or 0. */
  readonly endOffset: number;
  /** The batches that may be stored. */
  readonly unconfirmed: Unconfirmed | null;
}

/** Consecutive batches of one producer. */
export interface Unconfirmed {
  readonly producerId: string;
  readonly producerEpoch: number;
  readonly baseSequence: number;
  /** The number of messages in each batch. */
  readonly counts: readonly number[];
  /** The lines of those messages. */
  readonly lines: LineList;
  /** None of them was sent before this time, in Unix milliseconds. */
  readonly sinceMs: number;
}

/** Ascending line numbers: the Base64 of their differences, each as an unsigned LEB128. */
export type LineList = string;

export function encodeLines(lines: readonly number[], count: number = lines.length): LineList {
  const bytes = Buffer.allocUnsafe(8 * count);
  let at = 0;
  for (let index = 0, previous = 0; index < count; previous = lines[index++]!) {
    let rest = lines[index]! - previous;
    for (; rest >= 128; rest = Math.floor(rest / 128)) bytes[at++] = 128 + rest % 128;
    bytes[at++] = rest;
  }
  return bytes.subarray(0, at).toBase64();
}

export function decodeLines(list: LineList): number[] {
  const lines: number[] = [];
  let line = 0;
  let weight = 1;
  for (const byte of Uint8Array.fromBase64(list)) {
    line += byte % 128 * weight;
    weight = byte < 128 ? 1 : 128 * weight;
    if (byte < 128) lines.push(line);
  }
  return lines;
}

/** Returns a file's progress, or `null` if it is missing or empty. @throws {FailureError} */
export function readProgress(path: string): Progress | null {
  let text: string;
  try {
    text = fs.readFileSync(path, "utf8");
  } catch (cause) {
    if (/ENOENT|ENOTDIR/.test((cause as NodeJS.ErrnoException).code!)) return null;
    throw new FailureError(`Can't read ${path}: ${systemReason(cause)}.`, { cause });
  }
  if (text === "") return null;
  let problem = "is damaged, or is not a progress file of this version of put";
  try {
    const changes = text.split("\n").slice(0, -1).map((line) => JSON.parse(line));
    const all: PartitionProgress[] = changes.flatMap(({ partitions }) => partitions);
    const partitions = [...new Map(all.map((each) => [each.partition, each])).values()];
    const done = changes.flatMap(({ done = [] }) => done);
    const { version, ...fields } = changes.reduce((sum, change) => Object.assign(sum, change));
    const progress = { ...fields, done, partitions };
    if (version === VERSION) return progress;
    // Version 1 has no lists of lines, so it is exact only if nothing after `line` was sent.
    const isAhead = partitions.some((each) => each.unconfirmed || each.doneLine > fields.line);
    if (version === 1 && !isAhead) {
      const counts = { storedCount: fields.line, rejectedCount: 0 };
      return { ...progress, ...counts, rejects: null, isEnded: false };
    }
    if (version === 1) problem = "has a load of 0.8.0: finish it with the put of that release";
  } catch { /* It is reported below. */ }
  throw new FailureWithStepsError(`${path} ${problem}.`, [
    "To load all lines, also those that are stored, pass --restart.",
  ]);
}

/** Options of a {@link ProgressFile}. */
export interface ProgressFileOptions {
  readonly isDurable: boolean;
  /** Its path while its load is unfinished, and afterwards. Default: it stays where it is. */
  readonly ownPath?: string;
  readonly endedPath?: string;
}

/** Owns one progress file and its lock. Its methods throw the file system's errors. */
export class ProgressFile implements Disposable {
  path: string;
  readonly options: ProgressFileOptions;
  #file: Deno.FsFile;
  /** The size of the changes that may still be appended. */
  #roomBytes = 0;

  private constructor(path: string, file: Deno.FsFile, options: ProgressFileOptions) {
    this.path = Deno.realPathSync(path); // A link may lead to the only disk that lasts.
    this.#file = file;
    this.options = options;
  }

  /** Opens or creates the file. Returns `null` if a running load has it. */
  static maybeLock(path: string, options: ProgressFileOptions): ProgressFile | null {
    fs.mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    const file = Deno.openSync(path, { create: true, write: true, mode: 0o600 });
    // Its owner may have replaced or removed the file between the two calls.
    const isOwn = file.tryLockSync(true) &&
      file.statSync().ino === fs.statSync(path, { throwIfNoEntry: false })?.ino;
    if (isOwn) return new ProgressFile(path, file, options);
    file.close();
    return null;
  }

  /** Whether the next record must be a whole one. */
  get isDue(): boolean {
    return this.#roomBytes <= 0;
  }

  /** Replaces the content, atomically and durably. */
  replace(progress: Progress): void {
    const { endedPath = this.path, ownPath = this.path } = this.options;
    const temporary = `${ownPath}.walrus-tmp`;
    const file = Deno.openSync(temporary, {
      create: true,
      truncate: true,
      write: true,
      mode: 0o600,
    });
    try {
      file.lockSync(true);
      const wholeBytes = writeLine(file, { version: VERSION, ...progress });
      file.syncDataSync();
      Deno.renameSync(temporary, this.path);
      this.#roomBytes = Math.max(CHANGES_BYTES_MAX, wholeBytes);
    } catch (error) {
      file.close();
      fs.rmSync(temporary, { force: true });
      throw error;
    }
    this.#file.close();
    this.#file = file;
    const path = progress.isEnded ? endedPath : ownPath;
    if (path !== this.path) Deno.renameSync(this.path, path);
    this.path = path;
    if (Deno.build.os === "windows") return;
    using directory = Deno.openSync(dirname(path));
    directory.syncSync();
  }

  /** Adds a change, unless the file {@link isDue}. */
  append(change: Partial<Progress> & Pick<Progress, "partitions">): void {
    const roomBytes = this.#roomBytes;
    this.#roomBytes = 0; // A failed write may leave half a line, which nothing may follow.
    const lengthBytes = writeLine(this.#file, change);
    if (this.options.isDurable) this.#file.syncDataSync();
    this.#roomBytes = roomBytes - lengthBytes;
  }

  [Symbol.dispose](): void {
    this.#file.close();
  }
}

function writeLine(file: Deno.FsFile, value: object): number {
  const bytes = Buffer.from(`${JSON.stringify(value)}\n`);
  for (let at = 0; at < bytes.length;) at += file.writeSync(bytes.subarray(at));
  return bytes.length;
}
