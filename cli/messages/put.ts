/**
 * `put`: runs a `Load` for its input, and reports the outcome.
 * It stores all of its input, or says where it stopped and how to continue.
 *
 * @module
 */

import { gzipSync, zstdCompressSync } from "node:zlib";
import { requireLastStableOffset } from "../../client/consumer/consumer.ts";
import { INTERNALS } from "../../client/internals.ts";
import { OutcomeUnknownError } from "../../client/common/errors.ts";
import type { HttpTransport } from "../../client/transport/http_transport.ts";
import type { WalrusClient } from "../../client/mod.ts";
import { initProducer, type ProducerInit } from "../../client/producer/producer.ts";
import { retry, type RetryOptions } from "../../client/transport/retry.ts";
import { withRecords } from "../../wire/batch_header.ts";
import { splitPartition } from "../../wire/mod.ts";
import { type Crc32c, crc32cByTables } from "../../storage/common/crc32c.ts";
import { concatBytes, NotTextError } from "../../world/mod.ts";
import { counted } from "../../world/units.ts";
import type { Input } from "../common/input_file.ts";
import { FailureError, FailureWithStepsError } from "../common/mod.ts";
import { withProgress } from "../common/progress.ts";
import { printOk, type ShellDeps } from "../shell/parts.ts";
import { delimiterOf, Feeder } from "./feeder.ts";
import { ChangedInputError, InputChecksum, NO_CHECK } from "./input_checksum.ts";
import { Load, type LoadOptions } from "./load.ts";
import { currentBoot, LoadRecorder, START_BYTES, startOf, STREAM } from "./load_recorder.ts";
import type { LoadFailure } from "./partition_load.ts";
import type { Progress } from "./progress_file.ts";
import { Rejects } from "./rejects.ts";
import { mayDouble, searchBatches, type SearchDeps } from "./unconfirmed_batches.ts";
import type { PutFlags } from "../shell/message_flags.ts";

/** After a signal, the requests in flight have this long to complete, in milliseconds. */
const DRAIN_MS = 3000;
/** An outage that is shorter than this is not reported. */
const FAILOVER_MS = 3000;
const NATIVE_CRC_BYTES_MIN = 32 * 1024 * 1024;
const COMPRESSORS = { gzip: gzipSync, zstd: zstdCompressSync } as const;

/** The arguments of {@link put}. */
export interface PutOptions {
  /** A topic, or a partition such as `logs/3`. */
  readonly name: string;
  /** The lines, or with `isSingle` the only message. */
  readonly input: Input;
  readonly isSingle: boolean;
  /** The real path of the input, or `-` for a stream. */
  readonly inputName: string;
  readonly flags: PutFlags;
  readonly deps: ShellDeps;
  readonly signal: AbortSignal;
}

/** Stores the input, and prints the result. @throws {FailureError | ClientError} */
export async function put(client: WalrusClient, options: PutOptions): Promise<void> {
  const { deps: { warn }, flags, inputName, isSingle, name, signal } = options;
  const { topic } = splitPartition(name)!;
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
    const init = await initProducer(topic, { ...deps, ...retrying });
    const { input, peek } = peekable(options.input);
    const isResumed = flags.resume || flags.resend;
    const mode = flags.restart ? "restart" : isResumed ? "resume" : "new";
    const choice = { input: inputName, mode, path: flags.progress, peek, topic, warn } as const;
    const rejects = flags.rejects === undefined
      ? null
      : new Rejects(flags.rejects, [inputName, flags.progress]);
    using recorder = isSingle
      ? new LoadRecorder(null, null, warn)
      : await LoadRecorder.open({ ...choice, topicId: init.topicId });
    const { consumer } = client[INTERNALS].tailDeps;
    const job = new PutJob({
      ...options,
      interrupted,
      recorder,
      rejects,
      sending: { deps, retry: retrying, crc32c: await crc32cFor(input) },
      send: (request, sendOptions) => retry(() => send(request, sendOptions), retrying),
      offsetsOf: (partition) =>
        retry(async () => {
          const [listed] = await consumer.offsets(`${topic}/${partition}`, undefined);
          requireLastStableOffset(listed!);
          return listed!;
        }, retrying),
    });
    await job.load(input, init);
    job.printResult();
  } finally {
    signal.removeEventListener("abort", onSignal);
    clearTimeout(timer);
  }
}

interface PutJobOptions extends PutOptions, Pick<SearchDeps, "offsetsOf" | "send"> {
  readonly interrupted: Error;
  readonly recorder: LoadRecorder;
  readonly rejects: Rejects | null;
  readonly sending: Required<Pick<LoadOptions, "crc32c" | "deps" | "retry">>;
}

/** The outcome of one input. */
interface Outcome {
  readonly failure: LoadFailure | null;
  /** `null` if the input was not found to be that of the unfinished load. */
  readonly progress: Pick<Progress, "line" | "partitions"> | null;
}

/** Owns the counts of one `put`. */
class PutJob {
  readonly #options: PutJobOptions;
  readonly #topic: string;
  /** By partition. */
  readonly #counts: number[] = [];
  #lastOffset = -1;

  constructor(options: PutJobOptions) {
    this.#options = options;
    this.#topic = splitPartition(options.name)!.topic;
  }

  async load(input: Input, init: ProducerInit): Promise<void> {
    const { flags, inputName, isSingle, recorder } = this.#options;
    const outcome = await this.#run(input, {
      earlier: recorder.earlier ?? this.#fresh(init),
      init,
    });
    // If the export of a piped copy fails, its pipe ends like that of a complete one.
    const mayBeCut = flags.json && inputName === STREAM && flags.progress === undefined;
    if (outcome.failure === null) {
      return mayBeCut ? recorder.keep(outcome.progress!) : recorder.remove();
    }
    throw isSingle ? outcome.failure.error : this.#explain(outcome);
  }

  #fresh({ partitionCount, producerId, topicId }: ProducerInit): Progress {
    return {
      topicId,
      input: this.#options.inputName,
      flags: messageFlagsOf(this.#options),
      seed: Number(producerId.slice(-6)),
      partitionCount,
      start: startOf(new Uint8Array(0)),
      line: 0,
      check: NO_CHECK,
      failedLine: null,
      keySchemaId: null,
      boot: null,
      partitions: [],
    };
  }

  async #run(input: Input, start: { earlier: Progress; init: ProducerInit }): Promise<Outcome> {
    const { deps: { output }, flags, interrupted, isSingle, name } = this.#options;
    const { recorder, rejects, send, sending } = this.#options;
    const earlier = await this.#resumable(start.earlier, start.init);
    recorder.set(earlier);
    const checksum = new InputChecksum({ delimiter: delimiterOf(flags), expected: earlier.check });
    const { crc32c } = sending;
    const codec = flags.compression;
    const load = new Load({
      ...sending,
      ...splitPartition(name)!,
      init: start.init,
      earlier,
      input: checksum,
      recorder,
      hasKeySchema: flags.keySchema !== undefined,
      keepsPartitions: flags.keepPartitions ?? false,
      onRejected: rejects &&
        ((rejection) => rejects.add(rejection, checksum.lineAt(rejection.line))),
      compress: codec &&
        ((batch) => withRecords(batch, { codec, convert: COMPRESSORS[codec], crc32c })),
    });
    const http: WalrusClient["http"] = (request, body) => send(request, { body });
    const feeder = new Feeder(load, {
      ...this.#options,
      checksum,
      earlier,
      http,
      input,
      topic: this.#topic,
    });
    const isSilent = !output.isErrorTerminal || isSingle ||
      (input.sizeBytes === Infinity && Deno.stdin.isTerminal());
    return await withProgress(
      { output, isSilent, totalBytes: input.sizeBytes },
      async (onProgress) => {
        const stop = await feeder.feed(onProgress, interrupted);
        if (!load.isVerified) return { failure: stop, progress: null };
        const outcome = await load.finish(stop);
        if (outcome.failure !== null) recorder.start({ ...outcome.progress, boot: null });
        for (
          const { endOffset, partition, storedCount } of load.partitions.filter((each) => !!each)
        ) {
          if (storedCount > 0) {
            this.#counts[partition] = (this.#counts[partition] ?? 0) +
              storedCount;
          }
          this.#lastOffset = endOffset - 1;
        }
        return outcome;
      },
    );
  }

  /**
   * Searches for the unconfirmed batches. @throws {FailureError} unless it can continue exactly.
   */
  async #resumable(earlier: Progress, init: ProducerInit): Promise<LoadOptions["earlier"]> {
    const topic = this.#topic;
    const { flags: { resend } } = this.#options;
    if (earlier.topicId !== init.topicId) {
      throw refusal(
        `The topic ${topic} was deleted and created again, or is in another cluster, so it lacks the first lines.`,
      );
    }
    const flags = messageFlagsOf(this.#options);
    if (earlier.flags !== flags && earlier.check.lastLine > earlier.line) {
      throw refusal(
        `The unfinished load has other flags, so its lines had other partitions: ${earlier.flags}.`,
      );
    }
    if (earlier.boot !== null && earlier.boot !== currentBoot() && !resend) {
      throw refusal(
        "The host has restarted during the load, so its progress file may lack the last batches.",
        RESEND,
      );
    }
    const deps = { ...this.#options, isCompacted: init.isCompacted, topic };
    const partitions = [];
    for (const each of earlier.partitions) partitions.push(await searchBatches(each, deps));
    const doubtful = partitions.filter((each) => mayDouble(each, Date.now()));
    if (doubtful.length > 0 && !resend) {
      const lines = counted(unconfirmedCountOf({ partitions: doubtful }), "line");
      throw refusal(`The cluster can no longer tell whether it has stored ${lines}.`, RESEND);
    }
    // The user accepts duplicates, so a rejection of these batches is final.
    const accepted = partitions.map((each) => resend ? { ...each, isAbsent: true } : each);
    return { ...earlier, flags, input: this.#options.inputName, partitions: accepted };
  }

  /** Says where the load stopped, what is stored, and how to continue. */
  #explain({ failure, progress }: Outcome): Error {
    const { error, line } = failure!;
    const { flags, recorder, rejects } = this.#options;
    if (error instanceof ChangedInputError) return refusal(error.message);
    if (error instanceof NotTextError) {
      return new FailureError(
        `Nothing was stored: ${error.message}. To store the exact bytes, pass --delimiter or --whole.`,
      );
    }
    const unit = delimiterOf(flags) ? "record" : "line";
    const reason = /[.!?]$/.test(error.message) ? error.message : `${error.message}.`;
    const text = `Stopped at ${unit} ${line}: ${reason}`;
    const advice = !recorder.isResumable
      ? "It can't be resumed, because it has no progress file."
      : `To store each of the other ${unit}s once, repeat the command on the same input with --resume`;
    if (progress === null) {
      return new FailureWithStepsError(text, ["This run has stored nothing.", advice], {
        cause: error,
      });
    }
    const unknownCount = unconfirmedCountOf(progress);
    const state = rejects === null ? "are stored" : `are stored, or saved in ${rejects.path}`;
    const isAhead = progress.partitions.some(({ doneLine }) => doneLine > progress.line);
    const facts = [
      progress.line > 0 &&
      `${unit[0]!.toUpperCase()}${unit.slice(1)}s 1 to ${progress.line} ${state}.`,
      isAhead && `Other partitions have stored later ${unit}s.`,
      unknownCount > 0 && `The outcome of ${counted(unknownCount, unit)} is unknown.`,
    ].filter((fact) => fact !== false);
    if (facts.length === 0) recorder.remove();
    const steps = facts.length === 0 ? ["Nothing was stored."] : [facts.join(" "), advice];
    const cause = unknownCount > 0 ? new OutcomeUnknownError(reason) : error;
    return new FailureWithStepsError(text, steps, { cause });
  }

  printResult(): void {
    const { deps: { output }, isSingle, rejects } = this.#options;
    const counts = this.#counts.flatMap((count, partition) => ({ partition, count }));
    if (isSingle) {
      return printOk(output, ` partition ${counts[0]!.partition}, offset ${this.#lastOffset}`);
    }
    const count = counts.reduce((sum, each) => sum + each.count, 0);
    if (output.isJson) {
      return printOk(output, "", {
        count,
        partitions: counts,
        ...rejects && { rejected: rejects.count },
      });
    }
    const list = counts.map(({ count, partition }) => `${partition}: ${count}`).join(", ");
    const stored = counts.some(({ partition }) => partition > 0)
      ? `${count} (partition ${list})`
      : count;
    const rejected = rejects?.count ? `, and ${rejects.count} rejected: see ${rejects.path}` : "";
    printOk(output, ` ${stored}${rejected}`);
  }
}

const RESEND = "To continue, and perhaps store some lines twice, add --resend.";

function refusal(reason: string, ...steps: string[]): Error {
  return new FailureWithStepsError(`Can't resume. ${reason}`, [
    "This run has stored nothing.",
    ...steps,
    "To load all lines, also those that are stored, pass --restart instead.",
  ]);
}

function unconfirmedCountOf(progress: Pick<Progress, "partitions"> | null): number {
  const counts = progress?.partitions.flatMap(({ unconfirmed }) => unconfirmed?.counts ?? []) ?? [];
  return counts.reduce((sum, count) => sum + count, 0);
}

/** Returns the target and the flags that determine a line's message and partition. */
function messageFlagsOf({ flags, name }: PutOptions): string {
  const { header, json, key, keyField, keySchema, repartition, timestampField } = flags;
  const [delimiter, keySeparator] = [delimiterOf(flags), flags.keySeparator].map((bytes) =>
    bytes?.toHex()
  );
  const keys = { key, keyField, keySeparator, keySchema };
  const values = {
    header,
    timestampField,
    tombstone: flags.tombstone,
    valueSchema: flags.valueSchema,
  };
  return JSON.stringify({ name, delimiter, json, repartition, ...keys, ...values });
}

/** Returns the same input, and a function that returns its first bytes before it is read. */
function peekable({ chunks, sizeBytes }: Input): { input: Input; peek: () => Promise<Uint8Array> } {
  const source = chunks[Symbol.asyncIterator]();
  let first: Uint8Array = new Uint8Array(0);
  const peek = async () => {
    while (first.length < START_BYTES) {
      const { done, value } = await source.next();
      if (done) break;
      first = concatBytes([first, value]);
    }
    return first;
  };
  async function* all(): AsyncGenerator<Uint8Array> {
    if (first.length > 0) yield first;
    yield* { [Symbol.asyncIterator]: () => source };
  }
  return { input: { chunks: all(), sizeBytes }, peek };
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
