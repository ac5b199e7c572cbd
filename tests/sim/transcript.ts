/**
 * Records all events of a simulation, as a hash and as lines of text.
 *
 * @module
 */

import type { LogFields, Logger, LogLevel } from "../../world/mod.ts";

const FNV_OFFSET = 0x811c9dc5;
const FNV_PRIME = 0x01000193;
/** Number of lines that are retained for a failure report. */
const LINES_KEPT = 400;

/**
 * The event log of one simulation. Two runs of a seed must produce the same
 * {@link Transcript.digest}.
 */
export class Transcript {
  readonly #nowMs: () => number;
  readonly #onLine: ((line: string) => void) | undefined;
  #low = FNV_OFFSET;
  #high = FNV_PRIME;
  #lines: string[] = [];
  #events = 0;

  constructor(nowMs: () => number, onLine?: (line: string) => void) {
    this.#nowMs = nowMs;
    this.#onLine = onLine;
  }

  /** Records one event. */
  add(source: string, what: string): void {
    const line = `${this.#nowMs().toFixed(3)} ${source} ${what}`;
    for (let i = 0; i < line.length; i++) this.#mix(line.charCodeAt(i));
    this.#events++;
    this.#onLine?.(line);
    this.#lines.push(line);
    if (this.#lines.length >= 2 * LINES_KEPT) this.#lines = this.#lines.slice(-LINES_KEPT);
  }

  /** Records bytes that a node sent. */
  addBytes(source: string, bytes: Uint8Array): void {
    for (let i = 0; i < source.length; i++) this.#mix(source.charCodeAt(i));
    this.#mix(Math.floor(this.#nowMs() * 1000));
    for (const byte of bytes) this.#mix(byte);
    this.#events++;
  }

  /** A hash of everything that was recorded. */
  get digest(): string {
    const hex = (half: number) => (half >>> 0).toString(16).padStart(8, "0");
    return `${hex(this.#high)}${hex(this.#low)}-${this.#events}`;
  }

  /** The most recent lines. */
  get lines(): readonly string[] {
    return this.#lines.slice(-LINES_KEPT);
  }

  /** The low half is FNV-1a. The high half mixes in the low half after each step. */
  #mix(value: number): void {
    this.#low = Math.imul(this.#low ^ value, FNV_PRIME);
    this.#high = Math.imul((this.#high << 5 | this.#high >>> 27) ^ this.#low, 0x9e3779b1);
  }
}

/** Adds a node's log lines to the transcript. */
export class TranscriptLogger implements Logger {
  readonly #transcript: Transcript;
  readonly #source: string;
  readonly #onLine: (level: LogLevel, message: string, fields: LogFields) => void;

  constructor(
    transcript: Transcript,
    source: string,
    onLine: (level: LogLevel, message: string, fields: LogFields) => void = () => {},
  ) {
    this.#transcript = transcript;
    this.#source = source;
    this.#onLine = onLine;
  }

  log(level: LogLevel, message: string, fields: LogFields = {}): void {
    const details = Object.entries(fields).map(([key, value]) => ` ${key}=${value}`).join("");
    this.#transcript.add(this.#source, `${level} ${message}${details}`);
    this.#onLine(level, message, fields);
  }

  child(): Logger {
    return this;
  }
}
