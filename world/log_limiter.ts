/**
 * Rate limiting for log lines that a client or a persistent failure can repeat. Without it, they
 * could fill the disk.
 *
 * @module
 */

/** Allows one line per key, and `keysMax` lines in total, in each interval. */
export class LogLimiter {
  readonly #intervalMs: number;
  readonly #keysMax: number;
  /** The time of each key's last line, oldest first. */
  readonly #loggedMs: Map<string, number> = new Map();

  constructor({ intervalMs, keysMax = 1 }: { intervalMs: number; keysMax?: number }) {
    this.#intervalMs = intervalMs;
    this.#keysMax = keysMax;
  }

  /** Returns whether the caller may log a line now, and counts that line. */
  admit(nowMs: number, key = ""): boolean {
    for (const [oldest, loggedMs] of this.#loggedMs) {
      if (nowMs - loggedMs < this.#intervalMs) break;
      this.#loggedMs.delete(oldest);
    }
    if (this.#loggedMs.has(key) || this.#loggedMs.size >= this.#keysMax) return false;
    this.#loggedMs.set(key, nowMs);
    return true;
  }
}
