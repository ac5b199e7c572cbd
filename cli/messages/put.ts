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
import { initProducer } from "../../client/producer/producer.ts";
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
import { Ledger } from "./ledger.ts";
import { Load, LoadError } from "./load.ts";
import { type Choice, chooseProgress, START_BYTES, startOf } from "./progress_choice.ts";
import { currentBoot, decodeLines, mayLackBatches, type Progress } from "./progress_file.ts";
import { type LoadFailure, Rejects } from "./rejects.ts";
import {
  mayDouble,
  searchBatches,
  type SearchDeps,
  type SearchedProgress,
} from "./unconfirmed_batches.ts";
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

/** The command doesn't fit the recorded load. It has stored nothing. */
class RefusalError extends FailureWithStepsError {
  constructor(reason: string, ...steps: string[]) {
    super(`Can't resume. ${reason}`, ["This run has stored nothing.", ...steps]);
  }
}

const RESEND = "To continue, and perhaps store some lines twice, add --resend.";
const RESTART = "To load all lines, also those that are stored, pass --restart instead.";

/** Stores the input, and prints the result. @throws {FailureError | ClientError} */
export async function put(client: WalrusClient, options: PutOptions): Promise<void> {
  const { signal } = options;
  const [stopped, canceled] = [new AbortController(), new AbortController()];
  let timer: ReturnType<typeof setTimeout> | undefined;
  const onSignal = () => {
    stopped.abort(new LoadError("Interrupted"));
    timer = setTimeout(() => canceled.abort(stopped.signal.reason), DRAIN_MS);
  };
  if (signal.aborted) onSignal();
  signal.addEventListener("abort", onSignal);
  try {
    await run(client, { ...options, canceled: canceled.signal, signal: stopped.signal });
  } finally {
    signal.removeEventListener("abort", onSignal);
    clearTimeout(timer);
  }
}

async function run(
  client: WalrusClient,
  options: PutOptions & { readonly canceled: AbortSignal },
): Promise<void> {
  const { canceled, deps: { output, warn }, flags, inputName, isSingle } = options;
  const { partition, topic } = splitPartition(options.name)!;
  const { senderDeps: { transport, ...limits }, tailDeps: { consumer } } = client[INTERNALS];
  const sendOnce: HttpTransport["send"] = (request, sendOptions) =>
    transport.send(request, { ...sendOptions, signal: canceled });
  const deps = { ...limits, transport: { send: sendOnce } };
  canceled.addEventListener("abort", () => deps.kafka.disconnect());
  const retrying = { ...retryOptionsOf(limits, options), signal: canceled };
  const send: HttpTransport["send"] = (request, sendOptions) =>
    retry(() => sendOnce(request, sendOptions), retrying);
  const offsetsOf = (partition: number) =>
    retry(async () => {
      const [listed] = await consumer.offsets(`${topic}/${partition}`, undefined);
      requireLastStableOffset(listed!);
      return listed!;
    }, retrying);

  const init = await initProducer(topic, { ...deps, ...retrying });
  const { topicId } = init;
  const { input, peek } = peekable(options.input);
  using rejects = flags.rejects === undefined
    ? null
    : new Rejects(flags.rejects, [inputName, flags.progress]);
  const fresh = freshProgress(topicId, options);
  const choice: Choice = isSingle
    ? { file: null, earlier: fresh }
    : await chooseProgress({ flags, fresh, input: inputName, peek, topic, topicId, warn });
  using _file = choice.file;
  const { earlier } = choice;
  requireSameLoad(earlier, { ...options, fresh });

  const checksum = new InputChecksum({ delimiter: delimiterOf(flags), expected: earlier.check });
  const ledger = new Ledger({ ...choice, input: checksum, rejects });
  const crc32c = await crc32cFor(input);
  const codec = flags.compression;
  const load = new Load({
    crc32c,
    deps,
    init,
    ledger,
    partition,
    topic,
    input: checksum,
    retry: retrying,
    keepsPartitions: flags.keepPartitions ?? false,
    skipsRejected: rejects !== null,
    compress: codec &&
      ((batch) => withRecords(batch, { codec, convert: COMPRESSORS[codec], crc32c })),
  });
  const feeder = new Feeder(load, {
    ...options,
    checksum,
    earlier,
    input,
    ledger,
    topic,
    warn,
    identity: { flags: fresh.flags, input: inputName },
    hasCopies: init.earlierCounts.length > 0,
    http: (request, body) => send(request, { body }),
    search: () => searchAll(earlier, { ...init, flags, offsetsOf, send, topic }),
  });
  const isSilent = !output.isErrorTerminal || isSingle ||
    (input.sizeBytes === Infinity && Deno.stdin.isTerminal());
  const failure = await withProgress(
    { output, isSilent, totalBytes: input.sizeBytes },
    async (onProgress) => {
      const stop = await feeder.feed(onProgress);
      return ledger.isStarted ? await load.finish(stop) : stop;
    },
  );
  const outcome = { ...options, ...choice, ledger, load };
  if (failure !== null) throw isSingle ? failure.error : explain(failure, outcome);
  printResult(outcome);
}

function freshProgress(topicId: string, options: PutOptions): Progress {
  return {
    topicId,
    input: options.inputName,
    flags: messageFlagsOf(options),
    start: startOf(new Uint8Array(0)),
    line: 0,
    check: NO_CHECK,
    done: [],
    partitions: [],
    storedCount: 0,
    rejectedCount: 0,
    rejects: null,
    isEnded: false,
    boot: options.flags.progress === undefined ? currentBoot() : null,
  };
}

/** @throws {RefusalError} unless the command can continue the recorded load exactly. */
function requireSameLoad(
  earlier: Progress,
  { flags, fresh, name }: PutOptions & { fresh: Progress },
): void {
  if (earlier.topicId !== fresh.topicId) {
    throw new RefusalError(
      `The recorded load is of another topic or cluster, or ${name} was deleted and created again.`,
      RESTART,
    );
  }
  if (earlier.flags !== fresh.flags && (earlier.isEnded || earlier.check.lastLine > earlier.line)) {
    throw new RefusalError(`The recorded load has other flags: ${earlier.flags}.`, RESTART);
  }
  if (mayLackBatches(earlier) && !flags.resend) {
    throw new RefusalError(
      "The host has restarted during the load, so its progress file may lack the last batches.",
      RESEND,
      RESTART,
    );
  }
}

/** Searches for the unconfirmed batches. @throws {RefusalError} if their fate stays unknown. */
async function searchAll(
  { partitions }: Progress,
  deps: SearchDeps & { flags: PutFlags },
): Promise<SearchedProgress[]> {
  const all: SearchedProgress[] = [];
  for (const each of partitions) all.push(await searchBatches(each, deps));
  // The user accepts duplicates, so the lines that weren't found are simply pending.
  if (deps.flags.resend) return all.map((each) => ({ ...each, unconfirmed: null }));
  const doubtful = all.filter((each) => mayDouble(each, Date.now()))
    .flatMap(({ unconfirmed }) => decodeLines(unconfirmed!.lines));
  if (doubtful.length === 0) return all;
  const lines = counted(doubtful.length, "line");
  const reason = `The cluster can no longer tell whether it has stored ${lines}.`;
  throw new RefusalError(reason, RESEND, RESTART);
}

interface Outcome extends Choice, PutOptions {
  readonly ledger: Ledger;
  readonly load: Load;
}

/** Says where the load stopped, what is stored, and how to continue. */
function explain(
  { error, line }: LoadFailure,
  { earlier, file, flags, inputName, ledger }: Outcome,
): Error {
  if (error instanceof RefusalError) return error;
  if (error instanceof ChangedInputError) {
    if (earlier.input === inputName && !earlier.isEnded) {
      return new RefusalError(error.message, RESTART);
    }
    const state = earlier.isEnded ? "finished" : "unfinished";
    return new RefusalError(
      `${error.message} That is the ${state} load of ${earlier.input}.`,
      flags.progress === undefined
        ? "This input has no recorded load. Omit --resume only if it was never loaded."
        : "For new input, name another progress file, or add --restart.",
    );
  }
  if (error instanceof NotTextError) {
    return new FailureError(
      `Nothing was stored: ${error.message}. To store the exact bytes, pass --delimiter or --whole.`,
    );
  }
  const unit = delimiterOf(flags) ? "record" : "line";
  const reason = /[.!?]$/.test(error.message) ? error.message : `${error.message}.`;
  const text = `Stopped at ${unit} ${line}: ${reason}`;
  const how = flags.progress !== undefined && !flags.restart
    ? ""
    : ` with --resume${flags.restart ? " instead of --restart" : ""}`;
  const advice = file === null
    ? "It can't be resumed, because it has no progress file."
    : `To store each of the other ${unit}s once, repeat the command on the same input${how}`;
  if (!ledger.isStarted) {
    return new FailureWithStepsError(text, ["This run has stored nothing.", advice], {
      cause: error,
    });
  }
  const unknownCount = ledger.unconfirmedLines().length;
  const { line: doneLine, rejectedCount } = ledger.fields;
  const state = rejectedCount === 0 ? "are stored" : "are stored or rejected";
  const isAhead = ledger.partitions.values().some((each) => each.doneLine > doneLine);
  const facts = [
    doneLine > 0 && `${unit[0]!.toUpperCase()}${unit.slice(1)}s 1 to ${doneLine} ${state}.`,
    isAhead && `Other partitions have stored later ${unit}s.`,
    unknownCount > 0 && `The outcome of ${counted(unknownCount, unit)} is unknown.`,
  ].filter((fact) => fact !== false);
  const steps = facts.length > 0
    ? [facts.join(" "), advice]
    : ["Nothing was stored.", ...rejectedCount > 0 ? [advice] : []];
  // The node validates a batch before it recognizes a repetition, so it may never tell.
  const code = error instanceof OutcomeUnknownError && "code" in error ? error.code : null;
  if (code === "invalidRecord" || code === "tooLarge") {
    steps.push("If it stops here again, add --resend, which may store some lines twice.");
  }
  const cause = unknownCount > 0 ? new OutcomeUnknownError(reason) : error;
  return new FailureWithStepsError(text, steps, { cause });
}

/** Prints the counts of this run. @throws {FailureError} if the load has only rejects. */
function printResult(
  { deps: { output, warn }, earlier, flags, isSingle, ledger, load }: Outcome,
): void {
  const stored = load.partitions.filter((each) => each !== undefined)
    .filter(({ storedCount }) => storedCount > 0);
  if (isSingle) {
    return printOk(
      output,
      ` partition ${stored[0]!.partition}, offset ${stored[0]!.endOffset - 1}`,
    );
  }
  const { line, rejectedCount, rejects, storedCount } = ledger.fields;
  if (storedCount === 0 && rejectedCount > 0) {
    const list = flags.rejects ?? rejects?.path ?? "the file of --rejects";
    throw new FailureWithStepsError(
      `Nothing was stored, and ${counted(rejectedCount, "line")} rejected: see ${list}.`,
      flags.progress === undefined ? [] : ["To try these lines again, add --restart."],
    );
  }
  if (earlier.isEnded && earlier.line === line && stored.length === 0) {
    warn("This load had already finished.");
  }
  const partitions = stored.map(({ partition, storedCount: count }) => ({ partition, count }));
  const count = partitions.reduce((sum, each) => sum + each.count, 0);
  const rejected = rejectedCount - earlier.rejectedCount;
  const list = partitions.map(({ count, partition }) => `${partition}: ${count}`).join(", ");
  const places = partitions.some(({ partition }) => partition > 0) ? ` (partition ${list})` : "";
  const more = rejected > 0 ? `, and ${rejected} rejected: see ${flags.rejects}` : "";
  const fields = { count, partitions, ...flags.rejects !== undefined && { rejected } };
  printOk(output, output.isJson ? "" : ` ${count}${places}${more}`, fields);
}

/** Returns the target and the flags that determine a line's message and partition. */
function messageFlagsOf({ flags, name }: PutOptions): string {
  const { header, json, key, keyField, keySchema, repartition, timestampField } = flags;
  const [delimiter, keySeparator] = [delimiterOf(flags), flags.keySeparator].map((bytes) =>
    bytes?.toHex()
  );
  // A resume may name another version of a schema.
  const keys = { key, keyField, keySeparator, keySchema: keySchema && true };
  const values = {
    header,
    timestampField,
    tombstone: flags.tombstone,
    valueSchema: flags.valueSchema && true,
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
