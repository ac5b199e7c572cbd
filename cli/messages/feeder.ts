/**
 * Reads the input of `put`, and adds its messages to a `Load`.
 *
 * @module
 */

import { ServerError, UnavailableError } from "../../client/common/errors.ts";
import type { WalrusClient } from "../../client/mod.ts";
import { MAX_FRAME_BYTES_DEFAULT } from "../../wire/mod.ts";
import { concatBytes, LineReader, untilAborted } from "../../world/mod.ts";
import { counted } from "../../world/units.ts";
import type { Input } from "../common/input_file.ts";
import { FailureError } from "../common/mod.ts";
import { pause } from "../shell/signals.ts";
import { ChangedInputError, type InputChecksum } from "./input_checksum.ts";
import type { LineMessage } from "./json_lines.ts";
import { lineParserOf } from "./line_records.ts";
import { type Load, LoadError } from "./load.ts";
import { type LoadRecorder, START_BYTES, startOf } from "./load_recorder.ts";
import type { LoadFailure } from "./partition_load.ts";
import type { Progress } from "./progress_file.ts";
import type { Rejects } from "./rejects.ts";
import { encodeAll } from "./schemas.ts";
import type { PutFlags } from "../shell/message_flags.ts";

/** JSON escapes a byte as at most six, so a line can be that much longer than its message. */
const LONG_LINE_BYTES_MAX = 6 * MAX_FRAME_BYTES_DEFAULT;
/**
 * Ctrl-C also ends the program that writes to the pipe, perhaps within a line. So an unterminated
 * last line waits this long for the signal.
 */
const SIGNAL_DELAY_MS = 20;

/** Options of a {@link Feeder}. */
export interface FeederOptions {
  readonly input: Input;
  /** Whether the whole input is one message. */
  readonly isSingle: boolean;
  readonly flags: PutFlags;
  readonly signal: AbortSignal;
  readonly topic: string;
  readonly http: WalrusClient["http"];
  readonly earlier: Progress;
  readonly checksum: InputChecksum;
  readonly recorder: LoadRecorder;
  readonly rejects: Rejects | null;
}

/** Returns the bytes that end a record, or `undefined` for lines of text. */
export function delimiterOf(flags: PutFlags): Uint8Array | undefined {
  return flags.null ? Uint8Array.of(0) : flags.delimiter;
}

/** Owns the position in one input. */
export class Feeder {
  readonly #load: Load;
  readonly #options: FeederOptions;
  readonly #lines: LineReader;
  readonly #parse: ReturnType<typeof lineParserOf>;
  #start: Uint8Array = new Uint8Array(0);
  /** The first line that the load hasn't taken. */
  #nextLine = 1;

  constructor(load: Load, options: FeederOptions) {
    const { flags } = options;
    this.#load = load;
    this.#options = options;
    this.#parse = lineParserOf(flags);
    this.#lines = new LineReader({
      delimiter: delimiterOf(flags),
      lengthBytesMax: flags.json || flags.rejects ? LONG_LINE_BYTES_MAX : MAX_FRAME_BYTES_DEFAULT,
    });
  }

  /** Returns why it stopped before the end of the input, or `null`. */
  async feed(onProgress: (bytes: number) => void, interrupted: Error): Promise<LoadFailure | null> {
    const { earlier, input, isSingle, signal } = this.#options;
    const stops = [signal, this.#load.failed.signal];
    const chunks = input.chunks[Symbol.asyncIterator]();
    const parts: Uint8Array[] = [];
    try {
      await this.#load.begin();
      for (let readBytes = 0;; onProgress(readBytes)) {
        // The next input could take hours.
        const reading = chunks.next();
        await untilAborted(stops, reading.catch(() => {}));
        if (stops.some(({ aborted }) => aborted)) throw interrupted;
        const { done, value: chunk } = await reading;
        if (done) break;
        readBytes += chunk.length;
        if (!isSingle) {
          if (this.#start.length < START_BYTES) this.#extendStart(chunk);
          this.#lines.push(chunk);
          await this.#addLines();
        } else if (readBytes <= MAX_FRAME_BYTES_DEFAULT) parts.push(chunk.slice());
        else {
          throw new FailureError(
            `The message exceeds ${MAX_FRAME_BYTES_DEFAULT} bytes: omit --whole to send each line as a message.`,
          );
        }
      }
      if (isSingle) {
        await this.#encodeAndAdd([{ line: 1, message: this.#parse(concatBytes(parts))! }]);
      }
      if (this.#lines.restBytes > 0 && this.#lines.number > 0 && input.sizeBytes === Infinity) {
        await pause(SIGNAL_DELAY_MS, signal);
        if (signal.aborted) throw interrupted;
      }
      this.#lines.finish();
      await this.#addLines();
      if (this.#load.isVerified) return null;
      const lines = counted(this.#lines.number, "line");
      throw new ChangedInputError(
        `The input has ${lines}, but the unfinished load has read ${earlier.check.lastLine}.`,
      );
    } catch (error) {
      chunks.return?.().catch(() => {});
      return { line: this.#nextLine, error: error as Error };
    }
  }

  #extendStart(chunk: Uint8Array): void {
    this.#start = concatBytes([this.#start, chunk.subarray(0, START_BYTES)]);
    this.#options.recorder.set({ start: startOf(this.#start) });
  }

  /** Adds the complete lines that have been read. */
  async #addLines(): Promise<void> {
    const { flags: { keySchema, valueSchema } } = this.#options;
    const load = this.#load;
    for (let isCut = true; isCut;) {
      await load.begin();
      if (load.failed.signal.aborted) throw load.failed.signal.reason;
      const toEncode: Numbered[] | null = keySchema || valueSchema ? [] : null;
      try {
        isCut = this.#takeLines(toEncode);
      } finally {
        // An error of these lines takes precedence over that of a later one.
        if (toEncode !== null) await this.#encodeAndAdd(toEncode);
      }
      await load.end(this.#nextLine - 1);
    }
  }

  /**
   * Takes lines up to the next one at which the checksum is compared. Returns whether it got there.
   */
  #takeLines(toEncode: Numbered[] | null): boolean {
    const { checksum, earlier } = this.#options;
    const lines = this.#lines;
    const { lastLineMax } = checksum;
    const firstLine = this.#nextLine;
    let partStart = 0;
    let partEnd = 0;
    let nextStart = 0;
    try {
      while (lines.number < lastLineMax && lines.next()) {
        const { bytes, end, number, start } = lines;
        if (number === firstLine) partStart = start;
        if (number > earlier.line) this.#take(number, bytes.subarray(start, end), toEncode);
        this.#nextLine = number + 1;
        partEnd = end;
        nextStart = bytes.length - lines.restBytes;
      }
    } finally {
      const lastLine = this.#nextLine - 1;
      const bytes = lines.bytes.subarray(partStart, partEnd);
      const part = { bytes, lastDelimiter: lines.bytes.subarray(partEnd, nextStart), lastLine };
      // ⛔ No await may come before this. The batches of these lines are recorded in a microtask.
      if (lastLine >= firstLine) checksum.add(part, { isKept: lastLine > earlier.line });
    }
    return lines.number === lastLineMax;
  }

  #take(line: number, bytes: Uint8Array, toEncode: Numbered[] | null): void {
    try {
      const message = this.#parse(bytes);
      if (message === null) return;
      if (toEncode === null) this.#load.add(line, message);
      else toEncode.push({ line, message });
    } catch (error) {
      this.#reject({ line, error: error as Error }, bytes);
    }
  }

  /** Saves an invalid line. @throws its error, if the load must stop. */
  #reject(rejection: LoadFailure, bytes: Uint8Array): void {
    const { earlier: { check, failedLine }, rejects } = this.#options;
    const { error, line } = rejection;
    const isInvalid = error instanceof FailureError || error.name === "InvalidRequestError" ||
      (error instanceof ServerError && !(error instanceof UnavailableError) &&
        error.code === "invalidRecord");
    if (!isInvalid || error instanceof LoadError || error instanceof ChangedInputError) throw error;
    // An earlier process has saved it, or else the checksum will not match.
    if (line <= check.lastLine && line !== failedLine) return;
    if (rejects === null) throw error;
    rejects.add(rejection, bytes);
  }

  /** Adds messages, and encodes them if the flags name a schema. */
  async #encodeAndAdd(numbered: readonly Numbered[]): Promise<void> {
    const { checksum, flags, http, isSingle, topic } = this.#options;
    const hasSchema = flags.keySchema || flags.valueSchema;
    for (let index = 0; index < numbered.length; index++) {
      const messages = numbered.slice(index).map(({ message }) => message);
      try {
        for await (
          const each of hasSchema ? encodeAll(messages, { flags, send: http, topic }) : messages
        ) {
          this.#load.add(numbered[index]!.line, each);
          index++;
        }
      } catch (error) {
        const { line } = numbered[index]!;
        const nextLine = this.#nextLine;
        this.#nextLine = line;
        if (isSingle) throw error;
        this.#reject({ line, error: error as Error }, checksum.lineAt(line));
        this.#nextLine = nextLine;
      }
    }
  }
}

interface Numbered {
  readonly line: number;
  readonly message: LineMessage;
}
