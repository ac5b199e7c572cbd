/**
 * Shows download progress on stderr: a progress bar on a terminal, and periodic lines otherwise.
 *
 * @module
 */

import type { Output } from "../common/mod.ts";
import { bytesText, durationText } from "../../world/units.ts";

const BAR_CHARS = 24;
const TERMINAL_INTERVAL_MS = 200;
const LINE_INTERVAL_MS = 10_000;
const CLEAR_LINE = "\r\x1b[K";

/**
 * Runs `work`, which reports the bytes completed so far. The first reported value is excluded from
 * the rate.
 */
export async function withProgress<T>(
  { output, totalBytes }: { output: Pick<Output, "error" | "isTerminal">; totalBytes: number },
  work: (onProgress: (bytes: number) => void) => Promise<T>,
): Promise<T> {
  const startMs = performance.now();
  let initialBytes: number | undefined;
  let done = 0;
  const show = () => {
    const rate = (done - (initialBytes ?? 0)) / (performance.now() - startMs);
    const text = progressText({ done, totalBytes, bytesPerMs: rate });
    output.error(output.isTerminal ? `${CLEAR_LINE}${text}` : `${text}\n`);
  };
  const timer = setInterval(show, output.isTerminal ? TERMINAL_INTERVAL_MS : LINE_INTERVAL_MS);
  try {
    return await work((bytes) => {
      initialBytes ??= bytes;
      done = bytes;
    });
  } finally {
    clearInterval(timer);
    if (output.isTerminal) output.error(CLEAR_LINE);
  }
}

/**
 * Formats a progress line:
 * `[######                  ]  25 %  1.0 GB of 4.0 GB, 200 MB/s, 15 s left`.
 */
export function progressText(
  { bytesPerMs, done, totalBytes }: { done: number; totalBytes: number; bytesPerMs: number },
): string {
  const fraction = Math.min(1, done / Math.max(1, totalBytes));
  const bar = "#".repeat(Math.floor(fraction * BAR_CHARS)).padEnd(BAR_CHARS);
  const rateText = bytesPerMs > 0
    ? `, ${bytesText(bytesPerMs * 1000)}/s, ${durationText((totalBytes - done) / bytesPerMs)} left`
    : "";
  const percent = `${Math.floor(100 * fraction)}`.padStart(3);
  return `[${bar}] ${percent} %  ${bytesText(done)} of ${bytesText(totalBytes)}${rateText}`;
}
