/**
 * Reads a log file while it grows, and finds the files that its rotation has left.
 *
 * A rotation renames `app.log` to a name such as `app.log.1` or `app.log-20270108`, or copies it
 * there and truncates it. A file is therefore identified by its first bytes, not by its name.
 *
 * @module
 */

import * as fs from "node:fs";
import { basename, dirname, join } from "node:path";
import type { Input } from "../common/input_file.ts";
import { FailureError, systemReason } from "../common/mod.ts";
import { pause } from "../shell/signals.ts";
import { hasStart, START_BYTES, startOf } from "./load_recorder.ts";
import type { Progress } from "./progress_file.ts";

const POLL_MS = 100;
const READ_BYTES = 512 * 1024;
const ROTATED_SUFFIX = /^[._-]\d[\d._T-]*(\.(gz|bz2|xz|zst))?$/;

/** The file has lost the bytes that were read. */
export class TruncatedError extends Error {}

/**
 * Returns the path of the log's file that has this start, or `null`. All files may start with the
 * same header, so it prefers the one with this inode.
 */
export function findByStart(
  path: string,
  { inode, start }: Pick<Progress, "inode" | "start">,
): string | null {
  const found = [path, ...rotatedFiles(path).map((each) => each.path).reverse()].filter((each) => {
    using file = maybeOpen(each);
    return file !== null && hasStart(firstBytesOf(file), start);
  });
  return found.find((each) => inodeOf(each) === inode) ?? found[0] ?? null;
}

/** Returns `null` if the file doesn't exist. */
export function inodeOf(path: string): number | null {
  return fs.statSync(path, { throwIfNoEntry: false })?.ino ?? null;
}

/** Returns the last change of the log's rotated files, in Unix milliseconds, or 0. */
export function lastRotatedMs(path: string): number {
  return rotatedFiles(path).at(-1)?.timeMs ?? 0;
}

/** Whether this is a rotated file of the log that has been compressed. */
export function isCompressed(path: string, logPath: string): boolean {
  return ROTATED_SUFFIX.exec(path.slice(logPath.length))?.[1] !== undefined;
}

/** Returns the path of the log's oldest file that has changed after this time. */
export function findAfter(path: string, timeMs: number | null): string {
  return rotatedFiles(path).find((each) => timeMs !== null && each.timeMs > timeMs)?.path ?? path;
}

/** One file of a log. Its chunks end once another file has taken its place. */
export class FollowedFile implements Input {
  readonly sizeBytes: number = Infinity;
  readonly chunks: AsyncIterable<Uint8Array>;
  /** Its last change, once its chunks have ended, in Unix milliseconds. */
  changedMs = 0;

  /** @param options.logPath The path to which the program writes. */
  constructor(path: string, options: { logPath: string; signal: AbortSignal }) {
    this.chunks = this.#read(path, options);
  }

  async *#read(
    path: string,
    { logPath, signal }: { logPath: string; signal: AbortSignal },
  ): AsyncGenerator<Uint8Array> {
    let opened = maybeOpen(path);
    for (; opened === null; opened = maybeOpen(path)) {
      await pause(POLL_MS, signal);
      signal.throwIfAborted();
    }
    using file = opened;
    const buffer = new Uint8Array(READ_BYTES);
    let start = startOf(firstBytesOf(file));
    for (let position = 0, isReplaced = false; !signal.aborted;) {
      file.seekSync(position, Deno.SeekMode.Start);
      const count = await file.read(buffer) ?? 0;
      // ⛔ Test after the read. The file may have been truncated, and have grown again.
      const first = firstBytesOf(file);
      const { ino, mtime, size } = file.statSync();
      if (size < position || !hasStart(first, start)) throw new TruncatedError();
      start = startOf(first);
      position += count;
      if (count > 0) yield buffer.subarray(0, count);
      else if (isReplaced) {
        this.changedMs = mtime!.getTime();
        return;
      } else {
        // The program writes to the old file until it has opened the new one.
        const current = fs.statSync(logPath, { throwIfNoEntry: false });
        isReplaced = current !== undefined && current.ino !== ino &&
          (current.size > 0 || findAfter(logPath, mtime!.getTime()) !== logPath);
        await pause(POLL_MS, signal);
      }
    }
    signal.throwIfAborted();
  }
}

/** Oldest first. */
function rotatedFiles(path: string): { path: string; timeMs: number }[] {
  const name = basename(path);
  return fs.readdirSync(dirname(path)).flatMap((each) => {
    if (!each.startsWith(name) || !ROTATED_SUFFIX.test(each.slice(name.length))) return [];
    const own = join(dirname(path), each);
    const timeMs = fs.existsSync(own) ? Deno.statSync(own).mtime!.getTime() : undefined;
    return timeMs === undefined ? [] : [{ path: own, timeMs }];
  }).sort((a, b) => a.timeMs - b.timeMs);
}

function maybeOpen(path: string): Deno.FsFile | null {
  try {
    return Deno.openSync(path);
  } catch (cause) {
    if (cause instanceof Deno.errors.NotFound) return null;
    throw new FailureError(`Can't read ${path}: ${systemReason(cause)}.`, { cause });
  }
}

function firstBytesOf(file: Deno.FsFile): Uint8Array {
  const bytes = new Uint8Array(START_BYTES);
  file.seekSync(0, Deno.SeekMode.Start);
  return bytes.subarray(0, file.readSync(bytes) ?? 0);
}
