/**
 * Maps system errors to the errors that the store handles.
 *
 * @module
 */

import { errnoName } from "../../ffi/mod.ts";
import { DiskError, errorMessage } from "../../world/mod.ts";

/** The meaning of system errors for a store. All others are `Other`. */
const CODES: Record<string, DiskError["code"]> = {
  ENOENT: "NotFound",
  EEXIST: "Exists",
  ENOSPC: "NoSpace",
  EDQUOT: "NoSpace",
  EFBIG: "NoSpace",
  // Too many open files, mostly connections. The disk is fine, and a retry will work when there are fewer.
  EMFILE: "NoSpace",
  ENFILE: "NoSpace",
  EACCES: "Denied",
  EPERM: "Denied",
  EROFS: "Denied",
  EIO: "Io",
};

const SENTENCES: Record<DiskError["code"], string> = {
  NotFound: "it does not exist",
  Exists: "it exists already",
  NoSpace: "no room: the disk is full, or a quota or limit is reached",
  Denied: "permission denied; check who owns the directory and whether it is mounted read-only",
  Io: "the device failed; check the disk and the kernel's log",
  Locked: "another process uses it",
  Other: "unexpected; see the system's error",
};

/** A {@link DiskError} for a system error by name (`EIO`). */
export function diskError(
  systemError: string,
  op: DiskError["op"],
  file: string,
  options?: ErrorOptions,
): DiskError {
  const code = CODES[systemError] ?? "Other";
  const what = file === "" ? "the data directory" : file;
  return new DiskError(
    op,
    code,
    file,
    `Can't ${op} ${what}: ${SENTENCES[code]} (${systemError}).`,
    options,
  );
}

/** A {@link DiskError} for anything that was thrown. Returns a {@link DiskError} as it is. */
export function diskErrorFrom(error: unknown, op: DiskError["op"], file: string): DiskError {
  if (error instanceof DiskError) return error;
  return diskError(systemErrorOf(error), op, file, { cause: error });
}

function systemErrorOf(error: unknown): string {
  const code = (error as { code?: unknown } | null)?.code;
  if (typeof code === "string") return code;
  const message = errorMessage(error);
  // Deno sets a code only for common errors.
  const errno = /\(os error (\d+)\)/.exec(message)?.[1];
  return errno === undefined ? message : errnoName(Number(errno));
}
