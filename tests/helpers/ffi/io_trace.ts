/**
 * Reads the I/O trace of a process that runs with the recording shim (recorder.h). The trace shows
 * which bytes were submitted to the kernel, and when they became durable.
 *
 * @module
 */

import { closeSync, openSync, readSync, statSync } from "node:fs";
import { basename, dirname } from "node:path";
import { assert } from "../../../world/mod.ts";

const EVENT_DOUBLES = 8;
const EVENT_BYTES = EVENT_DOUBLES * Float64Array.BYTES_PER_ELEMENT;
const WRITE = 1;
const SYNC = 2;
const END = 3;
/** The ring id that denotes a plain system call. */
const CALL = -1;

/**
 * How a request was submitted: by system call, by io_uring or AIO, or as the linked pair of an
 * inline commit.
 */
export type Submission = "call" | "ring" | "linked";

/** A write that was submitted to the kernel. */
export interface SubmittedWrite {
  /** The inode, or -1 if the descriptor was closed. */
  file: number;
  fileOffset: number;
  bytes: Uint8Array;
  way: Submission;
  /** Whether the write used direct I/O. */
  isDirect: boolean;
}

/** A successful sync. */
export interface CompletedSync {
  file: number;
  /**
   * The writes that it made durable: those that completed before it started, and that no earlier
   * sync covered.
   */
  writes: readonly SubmittedWrite[];
  way: Submission;
  /** Byte position of its completion in the trace. */
  position: number;
}

/**
 * Returns the environment for a traced process. It needs a shim from
 * `buildShim({ isRecording: true })`.
 */
export function recordedEnvironment(
  { shim, record }: { shim: string; record: string },
): Record<string, string> {
  // LD_PRELOAD can't contain a path with a space.
  return {
    WALRUS_SHIM: shim,
    LD_LIBRARY_PATH: dirname(shim),
    LD_PRELOAD: basename(shim),
    WALRUS_RECORD: record,
  };
}

/** Returns the current length of the trace. Events after that position happened after this call. */
export function recordedBytes(path: string): number {
  return statSync(path).size;
}

/** A sync in flight. `linked` is the write that it waits for. */
interface RunningSync extends Omit<CompletedSync, "position"> {
  linked: SubmittedWrite | null;
}

/** Reads a trace incrementally, and tracks which writes are durable. */
export class IoTrace {
  readonly #path: string;
  #position = 0;
  /** Writes in flight, by ring and request. */
  readonly #writes = new Map<string, SubmittedWrite>();
  readonly #syncs = new Map<string, RunningSync>();
  /** The last submitted write, by ring. */
  readonly #last = new Map<number, SubmittedWrite>();
  /** Completed writes that are not durable yet, by file. */
  readonly #unsynced = new Map<number, SubmittedWrite[]>();

  constructor(path: string) {
    this.#path = path;
  }

  /** Returns the number of unsynced writes to a file. */
  unsynced(file: number): number {
    return this.#unsynced.get(file)?.length ?? 0;
  }

  /** Returns the writes and syncs that succeeded since the last call, in completion order. */
  next(): { writes: SubmittedWrite[]; syncs: CompletedSync[] } {
    const record = readFrom(this.#path, this.#position);
    const writes: SubmittedWrite[] = [];
    const syncs: CompletedSync[] = [];
    for (let at = 0; at + EVENT_BYTES <= record.length;) {
      const event = new Float64Array(record.slice(at, at + EVENT_BYTES).buffer);
      const [what, ring, request, file, fileOffset, length, isLinked, isDirect] = event as
        & Float64Array
        & [number, number, number, number, number, number, number, number];
      const start = at + EVENT_BYTES;
      const end = start + (what === WRITE ? length : 0);
      if (end > record.length) break; // the event is still being written, or the process was killed
      at = end;
      this.#position += end - start + EVENT_BYTES;
      const key = `${ring} ${request}`;
      const way = ring === CALL ? "call" : isLinked === 1 ? "linked" : "ring";
      if (what === WRITE) {
        const bytes = record.subarray(start, end);
        const write = { file, fileOffset, bytes, way, isDirect: isDirect === 1 } as const;
        this.#writes.set(key, write);
        this.#last.set(ring, write);
      } else if (what === SYNC) {
        const linked = isLinked === 1 ? this.#last.get(ring)! : null;
        this.#syncs.set(key, { file, way, linked, writes: this.#unsynced.get(file) ?? [] });
      } else {
        assert(what === END, `a record has only known events, not ${what}`);
        this.#end(key, length, { writes, syncs });
      }
    }
    return { writes, syncs };
  }

  #end(
    key: string,
    result: number,
    done: { writes: SubmittedWrite[]; syncs: CompletedSync[] },
  ): void {
    const write = this.#writes.get(key);
    const sync = this.#syncs.get(key);
    this.#writes.delete(key);
    this.#syncs.delete(key);
    if (write !== undefined && result > 0) {
      done.writes.push(this.#written({ ...write, bytes: write.bytes.subarray(0, result) }));
    }
    if (sync === undefined || result < 0) return;
    const { linked, ...rest } = sync;
    // A later sync may have completed first. Its writes must not be applied again, over newer ones.
    const unsynced = new Set(this.#unsynced.get(sync.file));
    const writes = sync.writes.filter((write) => unsynced.has(write));
    if (linked !== null) {
      const write = this.#written({ ...linked, way: "linked" });
      done.writes.push(write);
      if (write.file === sync.file) writes.push(write);
    }
    const left = this.#unsynced.get(sync.file) ?? [];
    this.#unsynced.set(sync.file, left.filter((one) => !writes.includes(one)));
    done.syncs.push({ ...rest, writes, position: this.#position });
  }

  #written(write: SubmittedWrite): SubmittedWrite {
    // Copy the array, because a sync in flight still references the old one.
    this.#unsynced.set(write.file, [...this.#unsynced.get(write.file) ?? [], write]);
    return write;
  }
}

function readFrom(path: string, position: number): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(recordedBytes(path) - position);
  const fd = openSync(path, "r");
  try {
    for (let at = 0; at < bytes.length;) {
      const got = readSync(fd, bytes, at, bytes.length - at, position + at);
      assert(got > 0, "a record only grows");
      at += got;
    }
  } finally {
    closeSync(fd);
  }
  return bytes;
}
