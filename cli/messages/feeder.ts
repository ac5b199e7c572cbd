/**
 * Reads the input of `put`, and adds its pending lines to a `Load`.
 *
 * @module
 */

import { crc32 } from "node:zlib";
import { rejectsRecord } from "../../client/producer/partition_producer.ts";
import type { WalrusClient } from "../../client/mod.ts";
import { MAX_FRAME_BYTES_DEFAULT } from "../../wire/mod.ts";
import { concatBytes, LineReader, untilAborted } from "../../world/mod.ts";
import { counted } from "../../world/units.ts";
import type { Input } from "../common/input_file.ts";
import { FailureError } from "../common/mod.ts";
import { pause } from "../shell/signals.ts";
import { ChangedInputError, type InputChecksum } from "./input_checksum.ts";
import type { LineMessage } from "./json_lines.ts";
import type { Ledger } from "./ledger.ts";
import { lineParserOf } from "./line_records.ts";
import { type Load, LoadError } from "./load.ts";
import { START_BYTES, startOf } from "./progress_choice.ts";
import { decodeLines, type Progress } from "./progress_file.ts";
import type { LoadFailure } from "./rejects.ts";
import { encodeAll, type SchemaFlags } from "./schemas.ts";
import type { SearchedProgress } from "./unconfirmed_batches.ts";
import type { PutFlags } from "../shell/message_flags.ts";

/** JSON escapes a byte as at most six, so a line can be that much longer than its message. */
const LONG_LINE_BYTES_MAX = 6 * MAX_FRAME_BYTES_DEFAULT;
/** The file of rejects gets this many bytes of a longer line. */
const EXCERPT_BYTES = 1000;
/**
 * Ctrl-C also ends the program that writes to the pipe, perhaps within a line. So an unterminated
 * last line waits this long for the signal.
 */
const SIGNAL_DELAY_MS = 20;
/** The first line of an array of objects, or of an object on several lines. */
const DOCUMENT_START = /^\s*(\[\s*(\{|$)|\{\s*$)/;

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
  /** The fields that identify this run's command. */
  readonly identity: Pick<Progress, "flags" | "input">;
  readonly checksum: InputChecksum;
  readonly ledger: Ledger;
  /** Whether tombstones have copies, because the topic is compacted and has grown. */
  readonly hasCopies: boolean;
  /** Searches for the earlier run's unconfirmed batches. */
  readonly search: () => Promise<SearchedProgress[]>;
  readonly warn: (text: string) => void;
}

/** Returns the bytes that end a record, or `undefined` for lines of text. */
export function delimiterOf(flags: PutFlags): Uint8Array | undefined {
  return flags.null ? Uint8Array.of(0) : flags.delimiter;
}

/** What a line gives. `null` is a blank line. */
type Converted = LineMessage | Error | null;

/** Owns the position in one input. */
export class Feeder {
  readonly #load: Load;
  readonly #options: FeederOptions;
  readonly #lines: LineReader;
  readonly #parse: ReturnType<typeof lineParserOf>;
  readonly #hasSchema: boolean;
  readonly #stopped: AbortSignal;
  #start: Uint8Array = new Uint8Array(0);
  /** The first line that is not known to be blank. */
  #firstLine = 1;

  constructor(load: Load, options: FeederOptions) {
    const { earlier, flags } = options;
    this.#load = load;
    this.#options = options;
    this.#stopped = AbortSignal.any([options.signal, load.failed]);
    this.#parse = lineParserOf(flags);
    this.#hasSchema = flags.keySchema !== undefined || flags.valueSchema !== undefined;
    const mayReject = flags.rejects !== undefined || earlier.rejects !== null ||
      earlier.rejectedCount > 0;
    this.#lines = new LineReader({
      delimiter: delimiterOf(flags),
      lengthBytesMax: flags.json || mayReject ? LONG_LINE_BYTES_MAX : MAX_FRAME_BYTES_DEFAULT,
      shortensLines: mayReject,
    });
  }

  /** Returns why it stopped before the end of the input, or `null`. */
  async feed(onProgress: (bytes: number) => void): Promise<LoadFailure | null> {
    const { checksum, earlier, input, isSingle, ledger, signal } = this.#options;
    const chunks = input.chunks[Symbol.asyncIterator]();
    const parts: Uint8Array[] = [];
    try {
      if (checksum.isVerified) await this.#takeOver();
      for (let readBytes = 0;; onProgress(readBytes)) {
        // The next input could take hours.
        const reading = chunks.next();
        await untilAborted([this.#stopped], reading);
        this.#stopped.throwIfAborted();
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
        for await (const [, each] of this.#convert([1], () => concatBytes(parts))) {
          if (each instanceof Error) throw each;
          this.#load.add(1, each!);
        }
      }
      if (this.#lines.restBytes > 0 && this.#lines.number > 0 && input.sizeBytes === Infinity) {
        await pause(SIGNAL_DELAY_MS, signal);
        signal.throwIfAborted();
      }
      this.#lines.finish();
      await this.#addLines();
      if (checksum.isVerified) return null;
      const lines = counted(this.#lines.number, "line");
      throw new ChangedInputError(
        `The input has ${lines}, but the recorded load has read ${earlier.check.lastLine}.`,
      );
    } catch (error) {
      chunks.return?.().catch(() => {});
      return { line: ledger.takenLine + 1, error: error as Error };
    }
  }

  #extendStart(chunk: Uint8Array): void {
    this.#start = concatBytes([this.#start, chunk.subarray(0, START_BYTES)]);
    this.#options.ledger.fields.start = startOf(this.#start);
  }

  /** Adds the complete lines that have been read. */
  async #addLines(): Promise<void> {
    const { checksum, ledger } = this.#options;
    while (!checksum.isVerified) {
      if (!this.#scan({ isTaking: false })) return;
      if (checksum.isVerified) await this.#takeOver();
    }
    await this.#load.begin();
    try {
      this.#scan({ isTaking: !this.#hasSchema });
    } finally {
      // An error of these lines takes precedence over that of a later one.
      if (this.#hasSchema) await this.#takeKept(range(ledger.takenLine, this.#lines.number));
    }
    await this.#load.end();
  }

  /**
   * Passes lines to the checksum, up to the next one at which that is compared. Returns whether it
   * got there.
   */
  #scan({ isTaking }: { isTaking: boolean }): boolean {
    const { checksum, earlier } = this.#options;
    const lines = this.#lines;
    const { lastLineMax } = checksum;
    const firstLine = lines.number + 1;
    let lastLine = 0;
    let partStart = 0;
    let partEnd = 0;
    let nextStart = 0;
    try {
      while (lines.number < lastLineMax && lines.next()) {
        const { bytes, end, number, start } = lines;
        if (number === firstLine) partStart = start;
        if (isTaking) {
          const line = bytes.subarray(start, end);
          this.#take(number, this.#maybeParse(line), line);
        }
        lastLine = number;
        partEnd = end;
        nextStart = bytes.length - lines.restBytes;
      }
    } finally {
      const bytes = lines.bytes.subarray(partStart, partEnd);
      const part = { bytes, lastDelimiter: lines.bytes.subarray(partEnd, nextStart), lastLine };
      // ⛔ No await may come before this, because a record of the ledger needs these lines.
      if (lastLine > 0) checksum.add(part, { isKept: lastLine > earlier.line });
    }
    return lines.number === lastLineMax;
  }

  /** Settles the earlier run's batches, and then adds the other lines that it has left pending. */
  async #takeOver(): Promise<void> {
    const { checksum, earlier: { check }, hasCopies, identity, ledger, search } = this.#options;
    const load = this.#load;
    await this.#requireOrder();
    const repeats = [];
    for (const { foundLines, isAbsent, ...progress } of await search()) {
      const isTombstone = (line: number) => this.#parse(this.#sentLineAt(line))?.fields[1] === null;
      const tombstones = hasCopies ? foundLines.filter(isTombstone) : [];
      await load.copy(progress.partition, await this.#convertSent(tombstones));
      ledger.onStored(foundLines);
      ledger.partitions.set(progress.partition, progress);
      const lines = decodeLines(progress.unconfirmed?.lines ?? "");
      const messages = await this.#convertSent(lines);
      if (lines.length > 0) {
        repeats.push({ isAbsent, lines, messages, partition: progress.partition });
      }
    }
    await ledger.start(identity);
    for (const each of repeats) load.repeat(each);
    await load.drain();
    load.failed.throwIfAborted();
    ledger.becomeTaking(checksum.wasCut ? check.lastLine : null);
    if (checksum.wasCut) {
      this.#options.warn(
        `The earlier input has ended within line ${check.lastLine}. The whole line follows now, ` +
          `but its first ${counted(check.cutBytes!, "byte")} may stay as a message or a reject.`,
      );
    }
    const done = ledger.doneLines();
    await this.#takeKept(range(ledger.takenLine, check.lastLine).filter((line) => !done.has(line)));
    ledger.takenLine = check.lastLine;
  }

  /**
   * A corrected line may have another key, whose later lines an earlier run has sent. ⛔ Call it
   * before the ledger starts: a record may make the correction part of the verified input.
   */
  async #requireOrder(): Promise<void> {
    const { checksum, earlier: { check: { exempt } }, flags, ledger } = this.#options;
    if (exempt === null || crc32(checksum.lineAt(exempt.line)) === exempt.checksum) return;
    const lines = [exempt.line, ...ledger.sentLines().values().filter((at) => at > exempt.line)];
    const keys = await Array.fromAsync(
      this.#convert(lines, this.#sentLineAt, { keySchema: flags.keySchema }),
      ([, each]) => {
        if (each instanceof Error && !isLineFault(each)) throw each;
        return each instanceof Error ? undefined : each?.fields[0]?.toBase64();
      },
    );
    if (keys[0] === undefined || !keys.includes(keys[0], 1)) return;
    throw new LoadError(
      "the corrected line could be stored after later lines of its key. " +
        "Make it blank, and send it separately if you still want it",
    );
  }

  /** Returns a line as the earlier run has read it. */
  readonly #sentLineAt = (line: number): Uint8Array => {
    const { checksum, earlier: { check } } = this.#options;
    return checksum.lineAt(line).subarray(0, line === check.lastLine ? check.cutBytes : undefined);
  };

  /** Returns the messages of lines that the earlier run has sent. */
  async #convertSent(lines: readonly number[]): Promise<LineMessage[]> {
    return await Array.fromAsync(this.#convert(lines, this.#sentLineAt), ([line, each]) => {
      if (each !== null && !(each instanceof Error)) return each;
      if (each !== null && !isLineFault(each)) throw each;
      throw new LoadError(
        `Line ${line} may be stored, but is invalid now: ${each?.message}. Name the earlier version ` +
          "of the schema. Or add --resend and --rejects, which may store some lines twice.",
      );
    });
  }

  async #takeKept(lines: readonly number[]): Promise<void> {
    const { checksum, ledger } = this.#options;
    for await (const [line, each] of this.#convert(lines, (line) => checksum.lineAt(line))) {
      ledger.takenLine = line - 1;
      this.#stopped.throwIfAborted();
      this.#take(line, each, checksum.lineAt(line));
    }
  }

  /** Parses lines, and encodes them if the flags name a schema. */
  async *#convert(
    lines: readonly number[],
    bytesOf: (line: number) => Uint8Array,
    flags: SchemaFlags = this.#options.flags,
  ): AsyncGenerator<[line: number, Converted]> {
    const { http: send, topic } = this.#options;
    const parsed = lines.map((line) => this.#maybeParse(bytesOf(line)));
    const isMessage = (each: Converted): each is LineMessage =>
      each !== null && !(each instanceof Error);
    const encoded = encodeAll(parsed.filter(isMessage), { flags, send, topic });
    for (const [index, each] of parsed.entries()) {
      const mustEncode = (flags.keySchema ?? flags.valueSchema) !== undefined && isMessage(each);
      yield [lines[index]!, mustEncode ? (await encoded.next()).value! : each];
    }
  }

  #maybeParse(bytes: Uint8Array): Converted {
    if (bytes.length > LONG_LINE_BYTES_MAX) {
      const limit = `the limit of ${LONG_LINE_BYTES_MAX} bytes`;
      return new FailureError(`the line exceeds ${limit}, so only its start is listed`);
    }
    try {
      return this.#parse(bytes);
    } catch (error) {
      return error as Error;
    }
  }

  /** Adds a line to the load, or rejects it. @throws its error, if the load must stop. */
  #take(line: number, converted: Converted, bytes: Uint8Array): void {
    try {
      if (converted instanceof Error) throw converted;
      if (converted !== null) this.#load.add(line, converted);
      else if (line === this.#firstLine) this.#firstLine++;
    } catch (error) {
      this.#reject({ line, error: error as Error }, bytes);
    }
    this.#options.ledger.takenLine = line;
  }

  #reject({ error, line }: LoadFailure, bytes: Uint8Array): void {
    const { flags, ledger } = this.#options;
    if (!isLineFault(error)) throw error;
    const excerpt = bytes.subarray(0, EXCERPT_BYTES);
    const isJson = flags.json || flags.keyField || flags.timestampField || flags.valueSchema;
    // Its last element would be the only line without a comma, and would be stored.
    if (line === this.#firstLine && isJson && DOCUMENT_START.test(`${Buffer.from(excerpt)}`)) {
      throw new LoadError(
        "each line must be one JSON value, but the input looks like one document: " +
          "convert an array with jq -c '.[]', and an object with jq -c",
      );
    }
    const listed = bytes.length > LONG_LINE_BYTES_MAX ? excerpt : bytes;
    if (!ledger.maybeReject({ error, line }, listed)) throw error;
  }
}

/** Whether only the line itself is at fault, so that other lines may still be stored. */
function isLineFault(error: Error): boolean {
  if (error instanceof LoadError) return false;
  return error instanceof FailureError || error.name === "InvalidRequestError" ||
    rejectsRecord(error);
}

/** Returns the numbers after the first, up to the second. */
function range(after: number, last: number): number[] {
  return Array.from({ length: last - after }, (_, index) => after + 1 + index);
}
