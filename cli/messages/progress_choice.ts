/**
 * Chooses the progress file of a `put`, and decides whether the command starts a load or continues
 * one. docs/guides/load-and-export.md has the rules.
 *
 * Without `--progress`, each load has a file of its own in the user's state directory, in a folder
 * for its topic's name. So concurrent loads don't disturb each other, and `--resume` also finds a
 * load whose input was corrected under another name.
 *
 * @module
 */

import * as fs from "node:fs";
import { homedir } from "node:os";
import { crc32 } from "node:zlib";
import {
  FailureError,
  FailureWithStepsError,
  statePath,
  systemReason,
  UsageError,
} from "../common/mod.ts";
import type { PutFlags } from "../shell/message_flags.ts";
import {
  type InputStart,
  mayLackBatches,
  type Progress,
  ProgressFile,
  readProgress,
} from "./progress_file.ts";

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

/** Whether two paths name one regular file. {@link STREAM} as `other` means standard input. */
export function isSameFile(path: string, other: string): boolean {
  const [a, b] = [path, other === STREAM ? "/dev/stdin" : other].map((each) =>
    fs.existsSync(each) ? fs.statSync(each, { bigint: true }) : null
  );
  return a?.isFile() === true && a.dev === b?.dev && a.ino === b.ino;
}

/** Options of {@link chooseProgress}. */
export interface ChoiceOptions {
  readonly topic: string;
  readonly topicId: string;
  /** The input's real path, or {@link STREAM}. */
  readonly input: string;
  /** Returns the input's first bytes. It is called only to choose among several loads. */
  readonly peek: () => Promise<Uint8Array>;
  readonly flags: PutFlags;
  /** The progress of a load that starts. */
  readonly fresh: Progress;
  readonly warn: (text: string) => void;
}

/** A locked progress file, and the load that the command continues. */
export interface Choice {
  /** `null` if the load can't be resumed. */
  readonly file: ProgressFile | null;
  readonly earlier: Progress;
}

/** @throws {FailureError | UsageError} if the command may neither start a load nor continue one. */
export async function chooseProgress(options: ChoiceOptions): Promise<Choice> {
  const { flags, fresh, input, topic, topicId, warn } = options;
  const isNamed = flags.progress !== undefined;
  const mustContinue = flags.resume === true || (flags.resend === true && !isNamed);
  const folder = folderOf(topic);
  // Two loads of one file get the same name, so that the lock keeps them apart.
  const name = input === STREAM ? crypto.randomUUID() : `${topicId}-${crc32(input)}`;
  const ownPath = flags.progress ?? `${folder}/${name}.jsonl`;
  const exists = fs.existsSync(ownPath);
  // The file is replaced, which would destroy the input or a device.
  if (exists && (isSameFile(ownPath, input) || !fs.statSync(ownPath).isFile())) {
    throw new UsageError("--progress must be a regular file, and not the input.");
  }
  const loads = isNamed ? [] : listLoads(folder);
  const path = mustContinue && !exists ? await findLoad(loads, options) : ownPath;
  let file: ProgressFile | null = null;
  try {
    if (folder === null && !isNamed) throw new Error("the user has no home directory");
    const paths = isNamed ? {} : { endedPath: `${folder}/ended.jsonl`, ownPath };
    file = ProgressFile.maybeLock(path, { ...paths, isDurable: isNamed });
    if (file === null) throw runningError(topic);
    const earlier = flags.restart ? null : readProgress(path);
    if (earlier === null && mustContinue) throw noLoadError(topic);
    if (earlier !== null && (earlier.check.lastLine > 0 || mayLackBatches(earlier))) {
      if (isNamed || mustContinue) return { file, earlier };
      throw new FailureWithStepsError(`A load of this input into ${topic} is unfinished.`, [
        "To store each of its other lines once, add --resume.",
        "To load all lines, also those that are stored, add --restart.",
      ]);
    }
    file.replace(fresh);
    return { file, earlier: fresh };
  } catch (error) {
    file?.[Symbol.dispose]();
    if (error instanceof FailureError) throw error;
    const reason = systemReason(error);
    if (isNamed || exists || mustContinue) {
      throw new FailureError(`Nothing was stored. Can't write ${path}: ${reason}.`);
    }
    const text = `Can't write a progress file (${reason}). Name another with --progress.`;
    warn(`This load can't be resumed. ${text}`);
    return { file: null, earlier: fresh };
  }
}

/** A capital and a dot are escaped, because a file system may ignore case. */
function folderOf(topic: string): string | null {
  const name = topic.replace(/[A-Z.]/g, (letter) => `%${letter.charCodeAt(0).toString(16)}`);
  // A service of systemd may run without HOME.
  const environment = (name: string) =>
    Deno.env.get(name) ?? (name === "HOME" ? homedir() : undefined);
  return statePath(`loads/${name.slice(0, 200)}-${crc32(topic)}`, environment);
}

interface ListedLoad {
  readonly path: string;
  readonly progress: Progress;
  readonly timeMs: number;
}

/** Returns the file of the stopped load that fits the input best. @throws {FailureError} */
async function findLoad(
  loads: readonly ListedLoad[],
  { input, peek, topic, topicId }: ChoiceOptions,
): Promise<string> {
  // A load that has read nothing would match any input, also one whose load has finished.
  const possible = loads.filter(({ progress }) =>
    progress.input === input || progress.check.lastLine > 0
  );
  const stopped = possible.filter(({ path }) => !isRunning(path));
  if (stopped.length === 0) throw possible.length > 0 ? runningError(topic) : noLoadError(topic);
  if (stopped.length === 1) return stopped[0]!.path;
  const bytes = await peek();
  const hasStart = ({ check, start }: Progress) =>
    check.lastLine > 0 && startOf(bytes.subarray(0, start.lengthBytes)).checksum === start.checksum;
  const rankOf = ({ progress }: ListedLoad) =>
    16 * Number(progress.input === input && input !== STREAM) + 8 * Number(hasStart(progress)) +
    4 * Number(progress.topicId === topicId) + 2 * Number(!progress.isEnded) +
    Number(progress.input === input);
  return stopped.sort((a, b) => rankOf(b) - rankOf(a))[0]!.path;
}

/** Returns the readable progress files, newest first. It removes the outdated ones. */
function listLoads(folder: string | null): ListedLoad[] {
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

function runningError(topic: string): Error {
  return new FailureError(`Another put is still loading into ${topic}. Nothing was stored.`);
}

function noLoadError(topic: string): Error {
  return new FailureWithStepsError(`No load into ${topic} is recorded. Nothing was stored.`, [
    "For a command that starts or continues a load, use --progress FILE without --resume.",
  ]);
}
