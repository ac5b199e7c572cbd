/**
 * Maps system errors to the errors that the store handles.
 *
 * @module
 */

import { errnoName } from "../../ffi/mod.ts";
import { DiskError, errorMessage } from "../../world/mod.ts";

/** `DiskError` codes by system error. All other errors map to `Other`. */
const CODES: Record<string, DiskError["code"]> = {
  ENOENT: "NotFound",
  EEXIST: "Exists",
  ENOSPC: "NoSpace",
  EDQUOT: "NoSpace",
  EFBIG: "NoSpace",
  // Too many open files, usually connections. The disk is healthy, and a retry succeeds once some
  // are closed.
  EMFILE: "NoSpace",
  ENFILE: "NoSpace",
  EACCES: "Denied",
  EPERM: "Denied",
  EROFS: "Denied",
  EIO: "Io",
};

const DESCRIPTIONS: Record<DiskError["code"], string> = {
  NotFound: "it does not exist",
  Exists: "it already exists",
  NoSpace: "no space left: the disk is full, or a quota or limit was reached",
  Denied: "permission denied; check who owns the directory and whether it is mounted read-only",
  Io: "I/O error; check the disk and the kernel log",
  Locked: "it is locked by another process",
  Other: "unexpected system error",
};

const NO_DESCRIPTORS = "too many open files; close some, or raise the limit with ulimit -n";

/** Creates a {@link DiskError} from the name of a system error, such as `EIO`. */
export function diskError(
  systemError: string,
  op: DiskError["op"],
  file: string,
  options?: ErrorOptions,
): DiskError {
  const code = CODES[systemError] ?? "Other";
  const what = file === "" ? "the data directory" : file;
  const lacksDescriptors = systemError === "EMFILE" || systemError === "ENFILE";
  const reason = lacksDescriptors ? NO_DESCRIPTORS : DESCRIPTIONS[code];
  return new DiskError(op, code, file, `Can't ${op} ${what}: ${reason} (${systemError}).`, options);
}

/** Wraps any thrown value in a {@link DiskError}, unless it already is one. */
export function diskErrorFrom(error: unknown, op: DiskError["op"], file: string): DiskError {
  if (error instanceof DiskError) return error;
  return diskError(systemErrorOf(error), op, file, { cause: error });
}

function systemErrorOf(error: unknown): string {
  const code = (error as { code?: unknown } | null)?.code;
  if (typeof code === "string") return code;
  const message = errorMessage(error);
  // Deno duplicates a descriptor for each asynchronous call. If the process has none left, that
  // call borrows the original, and synchronous calls fail with this message until it returns.
  if (message === "file busy") return "EMFILE";
  // Deno sets a code only for common errors.
  const errno = /\(os error (\d+)\)/.exec(message)?.[1];
  return errno === undefined ? message : errnoName(Number(errno));
}
