/**
 * `walrus verify`: reads an entire data directory, and reports the location of any corruption.
 *
 * @module
 */

import {
  COLD_LIST_NAME,
  type EntryVisitor,
  preserveDirectoryAdvice,
  type VerifyReport,
  verifyStore,
} from "../../storage/mod.ts";
import { openDisk } from "../../storage/disk/mod.ts";
import { RealClock } from "../../world/real/mod.ts";
import { EXIT, FailureError, type Output } from "../common/mod.ts";

/** Arguments of `walrus verify`. */
export interface VerifyArgs {
  /** Data directory of a node or of the embedded library. It must not be in use. */
  dataDir: string;
  /** Whether to print a JSON object instead of a table. */
  json: boolean;
}

/**
 * Verifies a data directory and prints the report.
 *
 * @returns The exit code: 0 if no problems were found, 1 if any data is corrupt.
 * @throws {FailureError | DiskError | ForeignDirectoryError | CorruptionError}
 */
export async function runVerify(args: VerifyArgs, out: Pick<Output, "out">): Promise<number> {
  const report = await scanDataDirectory(args.dataDir, (scan) => scan());
  out.out(args.json ? `${JSON.stringify(report, null, 2)}\n` : describe(report));
  return isIntact(report) ? EXIT.ok : EXIT.failure;
}

/** Name of the log store's journal in the report. */
export const JOURNAL = "catalog";

/**
 * Opens a data directory read-only. `use` may scan it several times.
 * @throws {FailureError} if it has no data.
 */
export async function scanDataDirectory(
  dataDir: string,
  use: (
    scan: (visitor?: EntryVisitor) => Promise<VerifyReport | null>,
  ) => Promise<VerifyReport | null>,
): Promise<VerifyReport> {
  // Check first, because opening the directory would create it.
  if (!(await Deno.stat(dataDir).catch(() => null))?.isDirectory) {
    throw new FailureError(
      `${dataDir} is not a Walrus data directory. Specify one with --data-dir <path>.`,
    );
  }
  const disk = await openDisk({ directory: dataDir, isReadOnly: true });
  const world = { disk, clock: new RealClock(), crc: disk.crc32c };
  const report = await use((visitor) => verifyStore(world, visitor)).finally(() => disk.close());
  if (report === null) throw new FailureError(`${dataDir} contains no Walrus data.`);
  return report;
}

function isIntact({ bad, badIndex, missing, overlaps }: VerifyReport): boolean {
  return bad.length + missing.length + overlaps.length === 0 && badIndex === null;
}

function describe(report: VerifyReport): string {
  const lines = [`${"log".padEnd(40)} ${"records".padStart(24)} ${"entries".padStart(12)}  state`];
  for (const log of report.logs) {
    const range = `${log.startPosition}–${log.endPosition}`;
    const bad = report.bad.filter((frame) => frame.log === log.name && frame.kind === "corrupt");
    const isShared = report.overlaps.some(({ logs }) => logs.includes(log.name));
    const readable = isShared ? "OVERLAP" : log.certain ? "ok" : "ok, end uncertain";
    const state = bad.length > 0 ? "CORRUPT" : readable;
    const entries = log.endOffset - log.startOffset;
    lines.push(
      `${log.name.padEnd(40)} ${range.padStart(24)} ${String(entries).padStart(12)}  ${state}`,
    );
  }
  for (const { log, firstPosition, endPosition, file, fileOffset, kind } of report.bad) {
    const what = kind === "torn"
      ? `torn write at position ${firstPosition} after a crash (the next startup will truncate it)`
      : `positions ${firstPosition} to ${endPosition - 1} can't be read`;
    lines.push(`BAD  ${log}: ${what}, ${file} at byte ${fileOffset}`);
  }
  for (const { bytes, file, fileOffset, logs: [first, second] } of report.overlaps) {
    lines.push(
      `BAD  ${first} and ${second} both own ${bytes} bytes, ${file} at byte ${fileOffset}`,
    );
  }
  if (report.overlaps.length > 0) {
    lines.push(
      "The library of 0.5.0 could give two logs the same bytes after a full disk. Open this directory only with " +
        "0.6.1 or later, which keeps those bytes allocated, so that no further entry is lost. Consume both logs, and " +
        "commit past any corrupt entry. The overlap ends when one of them has freed that space.",
    );
  }
  for (const missing of report.missing) lines.push(`BAD  ${missing}`);
  if (report.missing.length > 0) {
    lines.push(
      "The list above may be incomplete. No data is lost if the data files can be recovered: check that their disk is " +
        `mounted and that symlinks to them are valid. If they are permanently lost: ${preserveDirectoryAdvice()}`,
    );
  } else if (report.bad.some(({ log, kind }) => log === JOURNAL && kind === "corrupt")) {
    lines.push(
      "The journal is corrupt: a node can't start from this directory, and the list above may be incomplete. " +
        preserveDirectoryAdvice(),
    );
  }
  if (report.bad.some(({ log }) => log === COLD_LIST_NAME)) {
    lines.push(
      "Both copies of the index of sealed logs are corrupt, so the list above is incomplete. At startup the node " +
        "will drop the affected logs, or refuse to start. See docs/operating/runbooks/disks.md#corrupt-data.",
    );
  }
  if (report.badIndex !== null) {
    lines.push(
      `BAD  ${report.badIndex} is corrupt or missing. No data is lost: the other index is intact, ` +
        "and the next startup will rewrite both.",
    );
  }
  const files = `${report.files} data ${report.files === 1 ? "file" : "files"}`;
  const total = `${report.logs.length} logs, ${report.bytesRead} bytes read in ` +
    `${report.durationMs.toFixed(0)} ms, ${files} of ${report.fileBytes} bytes, ` +
    `closed ${report.clean ? "cleanly" : "uncleanly"}`;
  lines.push(isIntact(report) ? `No problems found: ${total}.` : `${total}.`);
  return `${lines.join("\n")}\n`;
}
