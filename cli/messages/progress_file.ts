/**
 * The file in which a load keeps its progress, so that `put --resume` can continue it.
 *
 * It has one JSON object for each line: first a whole {@link Progress}, and then changes to it. A
 * change replaces the fields and the partitions that it has. ⛔ Each batch is recorded before it is
 * sent. So a last line that a kill has cut off describes nothing that a node has seen.
 *
 * A running load locks its file. It syncs the file when it starts and when it stops, but not for
 * each batch. After a power loss, the file may therefore lack batches that are stored.
 *
 * @module
 */

import * as fs from "node:fs";
import { dirname } from "node:path";
import { FailureError, systemReason } from "../common/mod.ts";
import type { InputCheck } from "./input_checksum.ts";

const VERSION = 1;
/** The changes are merged when they exceed this size, and the size of the first line. */
const CHANGES_BYTES_MAX = 256 * 1024;

/** What a load has stored, and what it may have stored. Line numbers start at 1. */
export interface Progress {
  readonly topicId: string;
  /** The input's real path, or `-`. */
  readonly input: string;
  /** The target and the flags that determine the messages. */
  readonly flags: string;
  /** With `partitionCount`, it determines the partition of each line without a key. */
  readonly seed: number;
  readonly partitionCount: number;
  /** The first bytes of the input. They tell which file or stream the load belongs to. */
  readonly start: InputStart;
  /** This line and all before it are stored or rejected. */
  readonly line: number;
  /** Covers all lines that the load has sent. */
  readonly check: InputCheck;
  /** A line that has failed. It is sent even if its partition has stored later lines. */
  readonly failedLine: number | null;
  /** With `--key-schema`: the schema's id, on which the keys' partitions depend. */
  readonly keySchemaId: number | null;
  /** The host's boot id while the load runs. `null` once it has stopped, and synced the file. */
  readonly boot: string | null;
  readonly partitions: readonly PartitionProgress[];
}

/** The length and the checksum of the first bytes of an input. */
export interface InputStart {
  readonly lengthBytes: number;
  readonly checksum: number;
}

/** The part of a {@link Progress} for one partition. */
export interface PartitionProgress {
  readonly partition: number;
  /** All lines of the partition up to this one are stored or rejected. */
  readonly doneLine: number;
  /** The offset after the last batch that is known to be stored, or 0. */
  readonly endOffset: number;
  /** The batches after that line that may be stored. */
  readonly unconfirmed: Unconfirmed | null;
}

/** Consecutive batches of one producer. */
export interface Unconfirmed {
  readonly producerId: string;
  readonly producerEpoch: number;
  readonly baseSequence: number;
  /** The number of messages in each batch. */
  readonly counts: readonly number[];
  /** None of them was sent before this time, in Unix milliseconds. */
  readonly sinceMs: number;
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
  try {
    const changes = text.split("\n").slice(0, -1).map((line) => JSON.parse(line));
    const all: PartitionProgress[] = changes.flatMap(({ partitions }) => partitions);
    const partitions = [...new Map(all.map((each) => [each.partition, each])).values()];
    const { version, ...progress } = changes.reduce((sum, change) => Object.assign(sum, change));
    if (version === VERSION) return { ...progress, partitions };
  } catch { /* It is reported below. */ }
  throw new FailureError(`${path} is damaged, or is not a progress file of this version of put.`);
}

/** Owns one progress file and its lock. Its methods throw the file system's errors. */
export class ProgressFile implements Disposable {
  readonly path: string;
  #file: Deno.FsFile;
  #wholeBytes = 0;
  #changesBytes = 0;

  private constructor(path: string, file: Deno.FsFile) {
    this.path = path;
    this.#file = file;
  }

  /** Opens or creates the file. Returns `null` if a running load has it. */
  static maybeLock(path: string): ProgressFile | null {
    fs.mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    const file = Deno.openSync(path, { create: true, write: true, mode: 0o600 });
    // Its owner may have replaced or removed the file between the two calls.
    const isOwn = file.tryLockSync(true) &&
      file.statSync().ino === fs.statSync(path, { throwIfNoEntry: false })?.ino;
    if (isOwn) return new ProgressFile(path, file);
    file.close();
    return null;
  }

  /** Whether the next record should be a whole one. */
  get isDue(): boolean {
    return this.#changesBytes > Math.max(CHANGES_BYTES_MAX, this.#wholeBytes);
  }

  /** Replaces the content, atomically and durably. */
  replace(progress: Progress): void {
    const temporary = `${this.path}.tmp`;
    const file = Deno.openSync(temporary, {
      create: true,
      truncate: true,
      write: true,
      mode: 0o600,
    });
    try {
      file.lockSync(true);
      this.#wholeBytes = writeLine(file, { version: VERSION, ...progress });
      file.syncDataSync();
      Deno.renameSync(temporary, this.path);
    } catch (error) {
      file.close();
      fs.rmSync(temporary, { force: true });
      throw error;
    }
    this.#file.close();
    this.#file = file;
    this.#changesBytes = 0;
    if (Deno.build.os === "windows") return;
    using directory = Deno.openSync(dirname(this.path));
    directory.syncSync();
  }

  /** Adds a change after {@link replace}. */
  append(change: Partial<Progress> & Pick<Progress, "partitions">): void {
    this.#changesBytes += writeLine(this.#file, change);
  }

  remove(): void {
    fs.rmSync(this.path, { force: true });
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
