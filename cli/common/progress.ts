/**
 * Shows progress on stderr: a progress bar on a terminal, and periodic lines otherwise.
 *
 * @module
 */

import { bytesText, durationText } from "../../world/units.ts";
import type { Output } from "./terminal.ts";

const BAR_CHARS = 24;
const TERMINAL_INTERVAL_MS = 200;
const LINE_INTERVAL_MS = 10_000;
const CLEAR_LINE = "\r\x1b[K";

/**
 * Runs `work`, which reports the bytes completed so far, and their total if it finds that out. The
 * first reported value is excluded from the rate.
 *
 * @param options.totalBytes `Infinity` if it is unknown.
 * @param options.isSilent Shows nothing.
 */
export async function withProgress<T>(
  { isSilent, output, totalBytes }: {
    output: Pick<Output, "error" | "isErrorTerminal">;
    totalBytes: number;
    isSilent?: boolean;
  },
  work: (onProgress: (bytes: number, totalBytes?: number) => void) => Promise<T>,
): Promise<T> {
  if (isSilent) return await work(() => {});
  const startMs = performance.now();
  let initialBytes: number | undefined;
  let done = 0;
  const show = () => {
    const rate = (done - (initialBytes ?? 0)) / (performance.now() - startMs);
    const text = progressText({ done, totalBytes, bytesPerMs: rate });
    output.error(output.isErrorTerminal ? `${CLEAR_LINE}${text}\r` : `${text}\n`);
  };
  const timer = setInterval(show, output.isErrorTerminal ? TERMINAL_INTERVAL_MS : LINE_INTERVAL_MS);
  try {
    return await work((bytes, total = totalBytes) => {
      initialBytes ??= bytes;
      totalBytes = total;
      done = bytes;
    });
  } finally {
    clearInterval(timer);
    if (output.isErrorTerminal) output.error(CLEAR_LINE);
  }
}

/**
 * Formats a progress line:
 * `[######                  ]  25 %  1.0 GB of 4.0 GB, 200 MB/s, 15 s left`.
 */
export function progressText(
  { bytesPerMs, done, totalBytes }: { done: number; totalBytes: number; bytesPerMs: number },
): string {
  if (totalBytes === Infinity) return `${bytesText(done)}, ${bytesText(bytesPerMs * 1000)}/s`;
  const fraction = Math.min(1, done / Math.max(1, totalBytes));
  const bar = "#".repeat(Math.floor(fraction * BAR_CHARS)).padEnd(BAR_CHARS);
  const rateText = bytesPerMs > 0
    ? `, ${bytesText(bytesPerMs * 1000)}/s, ${durationText((totalBytes - done) / bytesPerMs)} left`
    : "";
  const percent = `${Math.floor(100 * fraction)}`.padStart(3);
  return `[${bar}] ${percent} %  ${bytesText(done)} of ${bytesText(totalBytes)}${rateText}`;
}
