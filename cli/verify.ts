/**
 * `walrus verify`: reads a whole data directory and reports what is damaged, and where.
 *
 * @module
 */

import {
  COLD_LIST_NAME,
  preserveDirectoryAdvice,
  type VerifyReport,
  verifyStore,
} from "../storage/mod.ts";
import { openDisk } from "../storage/disk/mod.ts";
import { RealClock } from "../world/real/mod.ts";
import { EXIT, FailureError, type Output } from "./common/mod.ts";

/** Arguments of `walrus verify`. */
export interface VerifyArgs {
  /** Directory of a node or of the library. No process may use it meanwhile. */
  dataDir: string;
  /** One JSON object instead of a table. */
  json: boolean;
}

/**
 * Verifies a data directory and prints what it found.
 *
 * @returns The exit code: 0 if everything is good, 1 if something is damaged.
 * @throws {FailureError | DiskError | ForeignDirectoryError | CorruptionError}
 */
export async function runVerify(args: VerifyArgs, out: Pick<Output, "out">): Promise<number> {
  await mustBeStore(args.dataDir);
  const disk = await openDisk({ directory: args.dataDir, isReadOnly: true });
  try {
    const report = await verifyStore({ disk, clock: new RealClock(), crc: disk.crc32c });
    if (report === null) throw new FailureError(`${args.dataDir} holds no Walrus data.`);
    out.out(args.json ? `${JSON.stringify(report, null, 2)}\n` : describe(report));
    return isGood(report) ? EXIT.ok : EXIT.failure;
  } finally {
    await disk.close();
  }
}

/** The report's name for the store's journal. */
const JOURNAL = "catalog";

/** Fails if the directory doesn't exist: opening it would create it. @throws {FailureError} */
export async function mustBeStore(dataDir: string): Promise<void> {
  const stat = await Deno.stat(dataDir).catch(() => null);
  if (stat?.isDirectory) return;
  throw new FailureError(
    `${dataDir} is no Walrus data directory. Give the path of one with --data-dir <path>.`,
  );
}

function isGood({ bad, badIndex, missing }: VerifyReport): boolean {
  return bad.length === 0 && badIndex === null && missing.length === 0;
}

function describe(report: VerifyReport): string {
  const lines = [`${"log".padEnd(40)} ${"records".padStart(24)} ${"entries".padStart(12)}  state`];
  for (const log of report.logs) {
    const range = `${log.startPosition}–${log.endPosition}`;
    const bad = report.bad.filter((frame) => frame.log === log.name && frame.kind === "corrupt");
    const state = bad.length > 0 ? "DAMAGED" : log.certain ? "good" : "good, end uncertain";
    const entries = log.endOffset - log.startOffset;
    lines.push(
      `${log.name.padEnd(40)} ${range.padStart(24)} ${String(entries).padStart(12)}  ${state}`,
    );
  }
  for (const { log, firstPosition, endPosition, file, fileOffset, kind } of report.bad) {
    const what = kind === "torn"
      ? `torn at position ${firstPosition}, by a crash (the next start drops the rest)`
      : `positions ${firstPosition} to ${endPosition - 1} can't be read`;
    lines.push(`BAD  ${log}: ${what}, ${file} at byte ${fileOffset}`);
  }
  for (const missing of report.missing) lines.push(`BAD  ${missing}`);
  if (report.missing.length > 0) {
    lines.push(
      "The list above may be incomplete. Nothing is lost if the data files come back: is their disk mounted, and do " +
        `links to them lead there? Only if they are lost for good: ${preserveDirectoryAdvice()}`,
    );
  } else if (report.bad.some(({ log, kind }) => log === JOURNAL && kind === "corrupt")) {
    lines.push(
      "The journal is damaged: no node can start with this directory, and the list above may be incomplete. " +
        `${preserveDirectoryAdvice()} If there are none, a backup may have more.`,
    );
  }
  if (report.bad.some(({ log }) => log === COLD_LIST_NAME)) {
    lines.push(
      "Both copies of the index of sealed logs are damaged, so the list above is incomplete. A start drops the " +
        'missing logs, or refuses. See "Damaged data" in OPERATIONS.md.',
    );
  }
  if (report.badIndex !== null) {
    lines.push(
      `BAD  ${report.badIndex} is damaged or missing. Nothing is lost: the other index is good, ` +
        "and the next start writes both again.",
    );
  }
  const files = `${report.files} data ${report.files === 1 ? "file" : "files"}`;
  const total = `${report.logs.length} logs, ${report.bytesRead} bytes read in ` +
    `${report.durationMs.toFixed(0)} ms, ${files} of ${report.fileBytes} bytes, ` +
    `closed ${report.clean ? "cleanly" : "uncleanly"}`;
  lines.push(isGood(report) ? `All good: ${total}.` : `${total}.`);
  return `${lines.join("\n")}\n`;
}
