/**
 * Chooses the progress file of a `put`, and keeps it up to date.
 *
 * By default, each load has a file of its own in the user's state directory, in a folder for its
 * topic's name. So concurrent loads don't disturb each other, and `--resume` also finds a load
 * whose input was corrected under another name.
 *
 * @module
 */

import * as fs from "node:fs";
import { uptime } from "node:os";
import { dirname } from "node:path";
import { crc32 } from "node:zlib";
import { bootId } from "../../world/real/mod.ts";
import {
  FailureError,
  FailureWithStepsError,
  statePath,
  systemReason,
  UsageError,
} from "../common/mod.ts";
import { type InputStart, type Progress, ProgressFile, readProgress } from "./progress_file.ts";

/** The number of first bytes that identify an input. */
export const START_BYTES = 256;
/** The name of standard input, and of any other stream. */
export const STREAM = "-";
/** Few interrupted streams are ever resumed, so their files are removed after this time. */
const STREAM_AGE_MS_MAX = 30 * 86_400_000;

/** Returns the identity of an input that starts with these bytes. */
export function startOf(bytes: Uint8Array): InputStart {
  const first = bytes.subarray(0, START_BYTES);
  return { lengthBytes: first.length, checksum: crc32(first) };
}

/** Whether an input that starts with these bytes has this identity. */
export function hasStart(bytes: Uint8Array, { checksum, lengthBytes }: InputStart): boolean {
  return bytes.length >= lengthBytes && crc32(bytes.subarray(0, lengthBytes)) === checksum;
}

/** Whether two paths name one regular file. {@link STREAM} as `other` means standard input. */
export function isSameFile(path: string, other: string): boolean {
  const [a, b] = [path, other === STREAM ? "/dev/stdin" : other].map((each) =>
    fs.existsSync(each) ? fs.statSync(each, { bigint: true }) : null
  );
  return a?.isFile() === true && a.dev === b?.dev && a.ino === b.ino;
}

/** Changes with each start of the host. Without a boot id, it is the hour of the start. */
export function currentBoot(): string {
  return bootId() || `${Math.floor((Date.now() / 1000 - uptime()) / 3600)}`;
}

/** What {@link LoadRecorder.open} needs to choose a file. */
export interface RecorderOptions {
  readonly topic: string;
  readonly topicId: string;
  /** The input's real path, or {@link STREAM}. */
  readonly input: string;
  /** Returns the input's first bytes. It is called only to choose among several loads. */
  readonly peek: () => Promise<Uint8Array>;
  readonly mode: "new" | "resume" | "restart";
  /** The file of `--progress`. */
  readonly path: string | undefined;
  readonly warn: (text: string) => void;
}

/** Owns the progress of one `put`, and its file if that can be written. */
export class LoadRecorder implements Disposable {
  /** The progress of the unfinished load that it continues. */
  readonly earlier: Progress | null;
  readonly #warn: RecorderOptions["warn"];
  #file: ProgressFile | null;
  #fields: Partial<Progress>;
  readonly #partitions: Map<number, Progress["partitions"][number]> = new Map();

  constructor(file: ProgressFile | null, earlier: Progress | null, warn: RecorderOptions["warn"]) {
    this.#file = file;
    this.earlier = earlier;
    this.#warn = warn;
    this.#fields = earlier ?? {};
  }

  /** @throws {FailureError} if the flags don't say what to do with an unfinished load. */
  static async open(options: RecorderOptions): Promise<LoadRecorder> {
    const { input, mode, topic, warn } = options;
    const folder = folderOf(topic);
    const chosen = options.path ?? await chooseFile(folder, options);
    if (options.path !== undefined && fs.existsSync(options.path)) {
      // The file is replaced and removed, which would destroy the input or a device.
      if (isSameFile(options.path, input) || !fs.statSync(options.path).isFile()) {
        throw new UsageError("--progress must be a regular file, and not the input.");
      }
    }
    // Two loads of one file get the same name, so that the lock keeps them apart.
    const name = input === STREAM ? crypto.randomUUID() : `${options.topicId}-${crc32(input)}`;
    let file: ProgressFile | null;
    try {
      if (chosen === undefined && folder === null) {
        throw new Error("the user has no home directory");
      }
      if (chosen === undefined && mode === "resume") throw noLoadError(topic);
      file = ProgressFile.maybeLock(chosen ?? `${folder}/${name}.jsonl`);
    } catch (error) {
      if (error instanceof FailureError) throw error;
      const reason = systemReason(error);
      const text = `Can't write a progress file (${reason}). Name another with --progress.`;
      const mayHaveLoad = chosen !== undefined && fs.existsSync(chosen) && mode !== "restart";
      if (mode === "resume" || mayHaveLoad) throw new FailureError(text);
      warn(`This load can't be resumed. ${text}`);
      return new LoadRecorder(null, null, warn);
    }
    if (file === null) throw new FailureError(`Another put is loading this input into ${topic}.`);
    try {
      const earlier = mode === "restart" ? null : readProgress(file.path);
      if (earlier === null && mode === "resume") throw noLoadError(topic);
      if (earlier === null || mode !== "new") return new LoadRecorder(file, earlier, warn);
      if (earlier.check.lastLine === 0) return new LoadRecorder(file, null, warn);
      throw new FailureWithStepsError(`A load of this input into ${topic} is unfinished.`, [
        "To store each of its other lines once, add --resume.",
        "To load all lines, also those that are stored, add --restart.",
      ]);
    } catch (error) {
      file[Symbol.dispose]();
      throw error;
    }
  }

  get isResumable(): boolean {
    return this.#file !== null;
  }

  /** The last progress that it has recorded. */
  get current(): Progress {
    return { ...this.#fields as Progress, partitions: [...this.#partitions.values()] };
  }

  /** Sets fields for the next record. */
  set(fields: Partial<Progress>): void {
    this.#fields = { ...this.#fields, ...fields };
    for (const each of fields.partitions ?? []) this.#partitions.set(each.partition, each);
  }

  /** Replaces the progress. With `boot: null`, the load has stopped. */
  start(change: Partial<Progress> & Pick<Progress, "partitions">): void {
    this.#partitions.clear();
    this.set({ boot: currentBoot(), ...change });
    this.#write((file) => file.replace(this.current));
  }

  /** Records a change, so that it survives a kill. */
  record(change: Partial<Progress> & Pick<Progress, "partitions">): void {
    this.set(change);
    const { start } = this.#fields as Progress;
    this.#write((file) =>
      file.isDue ? file.replace(this.current) : file.append({ ...change, start })
    );
  }

  /** Call it when nothing is left to resume. */
  remove(): void {
    this.#file?.remove();
  }

  /** Keeps the progress of a stream that has ended, in place of that of the topic's last one. */
  keep(progress: Pick<Progress, "line" | "partitions">): void {
    this.start({ ...progress, boot: null });
    this.#write(({ path }) => fs.renameSync(path, `${dirname(path)}/ended.jsonl`));
  }

  [Symbol.dispose](): void {
    this.#file?.[Symbol.dispose]();
  }

  /** ⛔ A file that lacks a batch would make the next load store it again, so it is removed. */
  #write(write: (file: ProgressFile) => void): void {
    try {
      if (this.#file !== null) write(this.#file);
    } catch (error) {
      using file = this.#file!;
      file.remove();
      this.#file = null;
      this.#warn(`This load can't be resumed. Can't write ${file.path}: ${systemReason(error)}.`);
    }
  }
}

/** A capital and a dot are escaped, because a file system may ignore case. */
function folderOf(topic: string): string | null {
  const name = topic.replace(/[A-Z.]/g, (letter) => `%${letter.charCodeAt(0).toString(16)}`);
  return statePath(`loads/${name.slice(0, 200)}-${crc32(topic)}`, Deno.env.get);
}

/** Returns the file of the unfinished load that this command is about, if there is one. */
async function chooseFile(
  folder: string | null,
  { input, mode, peek, topicId }: RecorderOptions,
): Promise<string | undefined> {
  const all = listLoads(folder);
  const own = all.filter(({ progress }) => progress.input === input && input !== STREAM);
  const exact = own.find(({ progress }) => progress.topicId === topicId);
  if (exact !== undefined || mode !== "resume") return exact?.path;
  // A load that has read nothing would match any input, also one whose load has finished.
  const others = all.filter(({ progress }) =>
    progress.input === input || progress.check.lastLine > 0
  );
  const stopped = (own.length > 0 ? own : others).filter(({ path }) => !isRunning(path));
  if (stopped.length < 2) return stopped[0]?.path;
  const bytes = await peek();
  const rankOf = ({ progress }: { progress: Progress }) =>
    4 * Number(progress.check.lastLine > 0 && hasStart(bytes, progress.start)) +
    2 * Number(progress.topicId === topicId) + Number(progress.input === input);
  return stopped.sort((a, b) => rankOf(b) - rankOf(a))[0]!.path;
}

/** Returns the readable progress files, newest first. It removes the outdated ones. */
function listLoads(folder: string | null): { path: string; progress: Progress; timeMs: number }[] {
  const names = folder !== null && fs.existsSync(folder) ? fs.readdirSync(folder) : [];
  return names.filter((name) => name.endsWith(".jsonl")).flatMap((name) => {
    const path = `${folder}/${name}`;
    try {
      const load = { path, progress: readProgress(path)!, timeMs: fs.statSync(path).mtimeMs };
      const isOld = load.progress.input === STREAM && Date.now() - load.timeMs > STREAM_AGE_MS_MAX;
      if (!isOld || isRunning(path)) return [load];
      fs.rmSync(path);
    } catch { /* It is empty, damaged or gone. A load of its own input reports damage. */ }
    return [];
  }).sort((a, b) => b.timeMs - a.timeMs);
}

function isRunning(path: string): boolean {
  try {
    using file = Deno.openSync(path);
    return !file.tryLockSync(false);
  } catch {
    return true;
  }
}

function noLoadError(topic: string): Error {
  return new FailureError(
    `No load into ${topic} is left to resume: it has finished, is still running, or has not started. ` +
      "Nothing was stored.",
  );
}
