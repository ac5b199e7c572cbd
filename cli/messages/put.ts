/**
 * `put`: reads the input, passes its messages to a `Load`, and reports the outcome. It stores all
 * of its input, or says where it stopped and how to continue.
 *
 * @module
 */

import { gzipSync, zstdCompressSync } from "node:zlib";
import { INTERNALS } from "../../client/internals.ts";
import { OutcomeUnknownError } from "../../client/errors.ts";
import type { HttpTransport } from "../../client/http_transport.ts";
import type { WalrusClient } from "../../client/mod.ts";
import { UNCONFIRMED_AGE_MS_MAX } from "../../client/partition_producer.ts";
import { initProducer } from "../../client/producer.ts";
import { retry, type RetryOptions } from "../../client/retry.ts";
import { withRecords } from "../../wire/batch_header.ts";
import { MAX_FRAME_BYTES_DEFAULT, splitPartition } from "../../wire/mod.ts";
import { type Crc32c, crc32cByTables } from "../../storage/common/crc32c.ts";
import { concatBytes, LineReader, NotTextError, untilAborted } from "../../world/mod.ts";
import { counted } from "../../world/units.ts";
import type { Input } from "../common/input_file.ts";
import { FailureError, FailureWithStepsError, UsageError } from "../common/mod.ts";
import { withProgress } from "../common/progress.ts";
import { printOk, type ShellDeps } from "../shell/parts.ts";
import type { PutFlags } from "../shell/put_command.ts";
import { pause } from "../shell/signals.ts";
import type { LineMessage } from "./json_lines.ts";
import { lineParserOf } from "./line_records.ts";
import { Load, type LoadFailure } from "./load.ts";
import { decodeResumePoint, encodeResumePoint, type ResumePoint } from "./resume_point.ts";
import { encodeAll } from "./schemas.ts";

/** JSON escapes a byte as at most six, so a line can be that much longer than its message. */
const JSON_LINE_BYTES_MAX = 6 * MAX_FRAME_BYTES_DEFAULT;
/** After a signal, the requests in flight have this long to complete, in milliseconds. */
const DRAIN_MS = 3000;
/** An outage that is shorter than this is not reported. */
const FAILOVER_MS = 3000;
/**
 * Ctrl-C also ends the program that writes to the pipe, perhaps within a line. So an unterminated
 * last line waits this long for the signal.
 */
const SIGNAL_DELAY_MS = 20;
const NATIVE_CRC_BYTES_MIN = 32 * 1024 * 1024;
const COMPRESSORS = { gzip: gzipSync, zstd: zstdCompressSync } as const;

/** The arguments of {@link put}. */
export interface PutOptions {
  /** A topic, or a partition such as `logs/3`. */
  readonly name: string;
  /** The lines, or with `isSingle` the only message. */
  readonly input: Input;
  readonly isSingle: boolean;
  readonly flags: PutFlags;
  readonly deps: ShellDeps;
  readonly signal: AbortSignal;
}

/** Stores the input, and prints the result. @throws {FailureError | ClientError} */
export async function put(client: WalrusClient, options: PutOptions): Promise<void> {
  const { deps: { output }, flags, input, isSingle, name, signal } = options;
  const { partition, topic } = splitPartition(name)!;
  const resume = resumePointOf(flags.resume ?? "0", topic);
  const canceled = new AbortController();
  const interrupted = new FailureError("Interrupted");
  let timer: ReturnType<typeof setTimeout> | undefined;
  const onSignal = () => timer = setTimeout(() => canceled.abort(interrupted), DRAIN_MS);
  signal.addEventListener("abort", onSignal);
  try {
    const { transport, ...limits } = client[INTERNALS].senderDeps;
    const send: HttpTransport["send"] = (request, sendOptions) =>
      transport.send(request, { ...sendOptions, signal: canceled.signal });
    const deps = { ...limits, transport: { send } };
    canceled.signal.addEventListener("abort", () => deps.kafka.disconnect());
    const retrying = { ...retryOptionsOf(limits, options), signal: canceled.signal };
    const codec = flags.compression;
    const crc32c = await crc32cFor(input);
    const load = new Load({
      crc32c,
      deps,
      retry: retrying,
      topic,
      partition,
      resume,
      init: await initProducer(topic, { ...deps, ...retrying }),
      compress: codec &&
        ((batch) => withRecords(batch, { codec, convert: COMPRESSORS[codec], crc32c })),
    });
    const http: WalrusClient["http"] = (request, body) =>
      retry(() => send(request, { body }), retrying);
    const feeder = new Feeder(load, { ...options, firstLine: resume.line + 1, http, topic });
    const isSilent = !output.isErrorTerminal || isSingle ||
      (input.sizeBytes === Infinity && Deno.stdin.isTerminal());
    const failure = await withProgress(
      { output, isSilent, totalBytes: input.sizeBytes },
      async (onProgress) => await load.finish(await feeder.feed(onProgress, interrupted)),
    );
    if (failure !== null) throw isSingle ? failure.error : explain(failure, flags);
    printResult(load, options);
  } finally {
    signal.removeEventListener("abort", onSignal);
    clearTimeout(timer);
  }
}

/** The native checksum saves a fifth of a load's CPU time, but takes milliseconds to load. */
async function crc32cFor({ sizeBytes }: Input): Promise<Crc32c> {
  if (sizeBytes < NATIVE_CRC_BYTES_MIN || sizeBytes === Infinity) return crc32cByTables;
  const opened = await (await import("../../ffi/mod.ts")).openShim();
  return opened.ok ? opened.shim.crc32c : crc32cByTables;
}

/** A stream can't be read again, so it waits through an outage unless `--timeout` was given. */
function retryOptionsOf(
  { clock, timeoutMs }: Pick<RetryOptions, "clock"> & { timeoutMs: number },
  { deps, input }: PutOptions,
): RetryOptions & { timeoutMs: number } {
  if (input.sizeBytes < Infinity || deps.hasTimeout()) return { clock, timeoutMs };
  let notedMs = -Infinity;
  const onRetry = ({ message }: Error, failingMs: number) => {
    if (failingMs < FAILOVER_MS || clock.nowMs() - notedMs < 60_000) return;
    notedMs = clock.nowMs();
    deps.warn(`Waiting for the cluster. To give up after a time, pass --timeout. ${message}`);
  };
  return { clock, timeoutMs: Infinity, onRetry };
}

/** @throws {UsageError | FailureError} if the load can't continue there. */
function resumePointOf(text: string, topic: string): ResumePoint {
  const point = decodeResumePoint(text);
  const { overhang } = point;
  if (overhang === null) return point;
  if (overhang.topic !== topic) throw new UsageError(`This --resume is for ${overhang.topic}.`);
  const unknownCount = unconfirmedCountOf(point);
  if (unknownCount === 0 || Date.now() - overhang.timeMs < UNCONFIRMED_AGE_MS_MAX) return point;
  const partitions = overhang.partitions.map(([partition, line]) => [partition, line] as const);
  throw new FailureWithStepsError(
    `After a day, the cluster can't tell whether it has stored ${counted(unknownCount, "line")}.`,
    [
      "To send them again, which may store them twice, repeat the command with:",
      `  --resume ${encodeResumePoint({ ...point, overhang: { ...overhang, partitions } })}`,
    ],
  );
}

function unconfirmedCountOf({ overhang }: ResumePoint): number {
  const counts = overhang?.partitions.flatMap(([, , batches]) => batches?.[3] ?? []) ?? [];
  return counts.reduce((sum, count) => sum + count, 0);
}

type FeederOptions = PutOptions & { firstLine: number; http: WalrusClient["http"]; topic: string };

/** Reads the input, and adds its messages to the load. */
class Feeder {
  readonly #load: Load;
  readonly #options: FeederOptions;
  readonly #lines: LineReader;
  readonly #parse: ReturnType<typeof lineParserOf>;
  /** The first line that the load hasn't taken. */
  #nextLine = 1;

  constructor(load: Load, options: FeederOptions) {
    const { delimiter, json, null: isNulDelimited } = options.flags;
    this.#load = load;
    this.#options = options;
    this.#parse = lineParserOf(options.flags);
    this.#lines = new LineReader({
      delimiter: isNulDelimited ? Uint8Array.of(0) : delimiter,
      lengthBytesMax: json ? JSON_LINE_BYTES_MAX : MAX_FRAME_BYTES_DEFAULT,
    });
  }

  /** Returns why it stopped before the end of the input, or `null`. */
  async feed(onProgress: (bytes: number) => void, interrupted: Error): Promise<LoadFailure | null> {
    const { firstLine, input, isSingle, signal } = this.#options;
    const stops = [signal, this.#load.failed.signal];
    const chunks = input.chunks[Symbol.asyncIterator]();
    const parts: Uint8Array[] = [];
    try {
      for (let readBytes = 0;; onProgress(readBytes)) {
        // The next input could take hours.
        const reading = chunks.next();
        await untilAborted(stops, reading);
        if (stops.some(({ aborted }) => aborted)) throw interrupted;
        const { done, value: chunk } = await reading;
        if (done) break;
        readBytes += chunk.length;
        if (!isSingle) {
          this.#lines.push(chunk);
          await this.#addLines();
        } else if (readBytes <= MAX_FRAME_BYTES_DEFAULT) parts.push(chunk.slice());
        else {
          throw new FailureError(
            `The message exceeds ${MAX_FRAME_BYTES_DEFAULT} bytes: omit --whole to send each line as a message.`,
          );
        }
      }
      if (isSingle) await this.#add([[1, this.#parse(concatBytes(parts))!]]);
      if (this.#lines.restBytes > 0 && this.#lines.number > 0 && input.sizeBytes === Infinity) {
        await pause(SIGNAL_DELAY_MS, signal);
        if (signal.aborted) throw interrupted;
      }
      this.#lines.finish();
      await this.#addLines();
    } catch (error) {
      chunks.return?.().catch(() => {});
      return { line: this.#nextLine, error: error as Error };
    }
    if (isSingle || this.#nextLine >= firstLine) return null;
    const lines = counted(this.#lines.number, "line");
    throw new FailureError(`The input ends after ${lines}, before the line of --resume.`);
  }

  /** Adds the complete lines that have been read. */
  async #addLines(): Promise<void> {
    const { firstLine, flags: { keySchema, valueSchema } } = this.#options;
    const lines = this.#lines;
    const load = this.#load;
    await load.begin();
    if (load.failed.signal.aborted) throw load.failed.signal.reason;
    const toEncode: [number, LineMessage][] | null = keySchema || valueSchema ? [] : null;
    try {
      while (lines.next()) {
        const { bytes, end, number, start } = lines;
        const message = number < firstLine ? null : this.#parse(bytes.subarray(start, end));
        if (message !== null) {
          if (toEncode === null) load.add(number, message);
          else toEncode.push([number, message]);
        }
        this.#nextLine = number + 1;
      }
    } finally {
      // An error of these lines takes precedence over that of a later one.
      if (toEncode !== null) await this.#add(toEncode);
    }
    await load.end();
  }

  /** Adds messages with their line numbers, and encodes them if the flags name a schema. */
  async #add(numbered: readonly [number, LineMessage][]): Promise<void> {
    const { flags, http, topic } = this.#options;
    const messages = numbered.map(([, message]) => message);
    const hasSchema = flags.keySchema || flags.valueSchema;
    let index = 0;
    try {
      for await (
        const each of hasSchema ? encodeAll(messages, { flags, send: http, topic }) : messages
      ) {
        this.#load.add(numbered[index]![0], each);
        index++;
      }
    } catch (error) {
      this.#nextLine = numbered[index]![0];
      throw error;
    }
  }
}

/** Says where the load stopped, what is stored, and how to continue. */
function explain(
  { error, line, resume }: LoadFailure & { resume: ResumePoint },
  { delimiter, null: isNulDelimited }: PutFlags,
): FailureError {
  if (error instanceof NotTextError) {
    return new FailureError(
      `Nothing was stored: ${error.message}. To store the exact bytes, pass --delimiter or --whole.`,
    );
  }
  const unit = delimiter || isNulDelimited ? "record" : "line";
  const laterCount = resume.overhang?.storedCount ?? 0;
  const unknownCount = unconfirmedCountOf(resume);
  const facts = [
    resume.line === 0
      ? ""
      : `${unit[0]!.toUpperCase()}${unit.slice(1)}s 1 to ${resume.line} are stored.`,
    laterCount > 0 ? `Other partitions have stored ${counted(laterCount, `later ${unit}`)}.` : "",
    unknownCount > 0 ? `The outcome of ${counted(unknownCount, unit)} is unknown.` : "",
  ].filter((fact) => fact !== "");
  const reason = /[.!?]$/.test(error.message) ? error.message : `${error.message}.`;
  const steps = facts.length === 0 ? ["Nothing was stored."] : [
    facts.join(" "),
    `To store each of the other ${unit}s once, repeat the command on the same input with:`,
    `  --resume ${encodeResumePoint(resume)}`,
  ];
  const cause = unknownCount > 0 ? new OutcomeUnknownError(reason) : error;
  return new FailureWithStepsError(`Stopped at ${unit} ${line}: ${reason}`, steps, { cause });
}

function printResult({ partitions }: Load, { deps: { output }, isSingle }: PutOptions): void {
  const used = partitions.flatMap((each) => each?.storedCount ? each : []);
  if (isSingle) {
    return printOk(output, ` partition ${used[0]!.partition}, offset ${used[0]!.lastOffset}`);
  }
  const count = used.reduce((sum, { storedCount }) => sum + storedCount, 0);
  const counts = used.map(({ partition, storedCount }) => ({ partition, count: storedCount }));
  if (output.isJson) return printOk(output, "", { count, partitions: counts });
  const list = counts.map(({ count, partition }) => `${partition}: ${count}`).join(", ");
  printOk(
    output,
    used.some(({ partition }) => partition > 0) ? ` ${count} (partition ${list})` : ` ${count}`,
  );
}
