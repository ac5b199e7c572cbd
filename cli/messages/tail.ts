/**
 * `tail`: prints a topic's messages from a start offset, and then follows new messages.
 *
 * @module
 */

import { INTERNALS } from "../../client/internals.ts";
import type { OffsetRange, TailOptions, WalrusClient } from "../../client/mod.ts";
import { MessageCursor } from "../../client/common/record_batch.ts";
import { settledOffsets } from "../../client/consumer/settled_offsets.ts";
import { ranges } from "../../client/consumer/tail.ts";
import { splitPartition } from "../../wire/mod.ts";
import { printableText } from "../../world/mod.ts";
import { EXIT, FailureError, type Output, TIME_FORMS, UsageError } from "../common/mod.ts";
import { watchOutputPipe } from "../common/pipe.ts";
import type { ShellDeps } from "../shell/parts.ts";
import type { PrintedMessage } from "./json_lines.ts";
import { MessagePrinter } from "./printer.ts";
import { decodeAll, isDecoding } from "./schemas.ts";
import { filterQueryOf, search } from "./search.ts";
import { endsOfRange, offsetsAt, type TimeRange } from "./time_offsets.ts";
import type { TailFlags } from "../shell/message_flags.ts";

/** The lowest number that can be a date without dashes. */
const TIME_LIKE_MIN = 19_700_101;

/** The arguments of a command that prints messages. */
export interface ReadOptions<Flags> {
  topic: string;
  flags: Flags;
  signal: AbortSignal;
  deps: ShellDeps;
}

/** Prints the messages that the flags select. Returns the exit code. */
export async function tail(client: WalrusClient, options: ReadOptions<TailFlags>): Promise<number> {
  const { deps: { output }, flags, signal, topic: name } = options;
  const { countOnly, group, until } = flags;
  const follow = flags.follow && until === undefined && !countOnly;
  const from = flags.from ?? flags.since ?? (follow && group === undefined ? "latest" : "earliest");
  // A group can't omit messages, so its times are only positions.
  const untilMs = group === undefined && until instanceof Date ? until.getTime() : Infinity;
  const hasSince = group === undefined && (flags.since !== undefined || untilMs < Infinity);
  const sinceMs = hasSince && from instanceof Date ? from.getTime() : -Infinity;
  const sink = new Sink(output, { ...flags, sinceMs, untilMs });
  if (output.isTerminal && from === "latest" && follow && group === undefined) {
    const start = flags.count ? `-${flags.count}` : "earliest";
    sink.report(`Waiting for new messages. For older ones, add --from ${start}`);
  }
  const { tailDeps } = client[INTERNALS];
  // A lookup by time sees only the stable messages.
  if (!follow && (from instanceof Date || until instanceof Date)) {
    await settledOffsets(name, { ...tailDeps, signal });
  }
  if (typeof until === "number") await requireOffset(client, { name, until });
  if (flags.json && !countOnly) {
    const listed = await tailDeps.consumer.offsets(splitPartition(name)!.topic, undefined).catch(
      () => null,
    );
    sink.printer.partitionCount = listed?.length;
  }
  const range = {
    from: from instanceof Date ? await offsetsAt(client, { name, time: from }) : from,
    until: untilMs < Infinity
      ? await endsOfRange(client, { name, signal, sinceMs, untilMs })
      : until instanceof Date
      ? await offsetsAt(client, { name, time: until })
      : until,
    follow,
    signal,
    onError: ({ message }: Error) => sink.report(message),
    onTrimmed: (range: OffsetRange) => sink.skip(range, "deleted before they were read"),
    onUnreadable: (range: OffsetRange) => sink.skip(range, "corrupt record batch"),
  };
  const filter = filterQueryOf(flags);
  const hasDecoding = await isDecoding(client, flags);
  if (filter === null) {
    await printRanges(client, {
      ...range,
      group,
      name,
      sink,
      hasDecoding: hasDecoding && !countOnly,
    });
  } else {
    const onUntested = (text: string) => {
      sink.hasSkipped = true;
      sink.report(text);
    };
    for await (const messages of search(client, { ...range, filter, name, onUntested })) {
      for (const each of messages) sink.print(hasDecoding ? each : { ...each, decoded: undefined });
      sink.printer.flush();
      if (sink.left === 0) break;
    }
  }
  if (!follow && signal.aborted && sink.left > 0) {
    throw new FailureError("Interrupted before the end of the topic.");
  }
  if (countOnly) output.out(flags.json ? `{"count":${sink.count}}\n` : `${sink.count}\n`);
  if (!follow && sink.hasSkipped && !flags.peek) return EXIT.failure;
  if (sink.count > 0 || countOnly || signal.aborted) return EXIT.ok;
  sink.report("EMPTY");
  return EXIT.empty;
}

/** @throws {UsageError} if the number is probably a timestamp or a date. */
async function requireOffset(
  client: WalrusClient,
  { name, until }: { name: string; until: number },
): Promise<void> {
  if (until < TIME_LIKE_MIN) return;
  const endOffset = (await client.offsets(name)).reduce(
    (end, each) => Math.max(end, each.lastStableOffset),
    0,
  );
  if (until <= 2 * endOffset) return;
  throw new UsageError(
    `--until ${until} is an offset, but ${name} ends at ${endOffset}. Write a time as ${TIME_FORMS}.`,
  );
}

/** Prints the record batches of the topic. A group commits a range once it has left the pipe. */
async function printRanges(
  client: WalrusClient,
  { hasDecoding, name, sink, ...options }: TailOptions & {
    hasDecoding: boolean;
    name: string;
    sink: Sink;
  },
): Promise<void> {
  const { topic } = splitPartition(name)!;
  const awaitPipe = options.group === undefined ? null : watchOutputPipe();
  const loop = ranges(client[INTERNALS].tailDeps, name, { ...options, autoCommit: true });
  let response: ArrayBuffer | null = null;
  for await (const range of loop) {
    // Free the previous response, so that the next one reuses the memory. ⛔ Its ranges share one
    // buffer, and an export takes them in another order. So only another buffer shows their end.
    if (response !== range.bytes.buffer) response?.transfer(0);
    response = range.bytes.buffer as ArrayBuffer;
    const cursor = new MessageCursor(range.bytes, range);
    if (hasDecoding) {
      const messages = function* () {
        for (let left = sink.left; left > 0 && sink.advance(cursor); left--) yield cursor.message();
      };
      for await (const batch of decodeAll(messages(), { client, topic })) {
        for (const message of batch) sink.print(message);
      }
    } else sink.printAll(cursor);
    sink.printer.flush();
    for (const skipped of cursor.unreadable) options.onUnreadable!(skipped);
    const pipe = await awaitPipe?.(options.signal!);
    // A reader that leaves before the last message may not have wanted all that it has read.
    if (pipe?.isClosed && (!pipe.isRead || sink.left > 0)) throw new Deno.errors.BrokenPipe();
    if (pipe?.isRead === false) break;
    if (sink.left > 0) continue;
    // Leaving the loop commits nothing of the current range.
    if (options.group !== undefined) await loop.commit(cursor);
    break;
  }
}

/** Counts and prints the messages, up to the limit of `--count`. */
class Sink {
  readonly printer: MessagePrinter;
  count = 0;
  hasSkipped = false;
  readonly #output: Output;
  readonly #countMax: number;
  readonly #isCounting: boolean;
  readonly #times: TimeRange;
  #lastError: string | undefined;

  constructor(output: Output, flags: TailFlags & TimeRange) {
    this.#times = flags;
    this.printer = new MessagePrinter(output, flags);
    this.#output = output;
    this.#countMax = flags.count ?? Infinity;
    this.#isCounting = flags.countOnly ?? false;
  }

  /** The number of messages that may still be printed. */
  get left(): number {
    return this.#countMax - this.count;
  }

  /** Moves the cursor to the next message in the time range. Returns false at its end. */
  advance(cursor: MessageCursor): boolean {
    while (cursor.next()) if (this.#isInRange(cursor.timestampMs)) return true;
    return false;
  }

  #isInRange(timestampMs: number | null | undefined): boolean {
    return (timestampMs ?? -1) >= this.#times.sinceMs && (timestampMs ?? -1) < this.#times.untilMs;
  }

  print(message: PrintedMessage): void {
    if (this.left === 0 || !this.#isInRange(message.timestampMs)) return;
    const error = message.decoded?.value?.error;
    if (error !== undefined && error !== this.#lastError) {
      this.#lastError = error;
      this.report(`Offset ${message.offset} was not decoded: ${error}`);
    }
    if (!this.#isCounting) this.printer.print(message);
    this.count++;
  }

  printAll(cursor: MessageCursor): void {
    const message = () => cursor.message();
    for (; this.count < this.#countMax && this.advance(cursor); this.count++) {
      if (!this.#isCounting) this.printer.printView(cursor, message);
    }
  }

  skip({ count, offset, partition }: OffsetRange, reason: string): void {
    this.hasSkipped = true;
    const where = partition === 0 ? "" : `partition ${partition}, `;
    const range = count === 1 ? `offset ${offset}` : `offsets ${offset} to ${offset + count - 1}`;
    this.report(`Skipped ${count} message${count === 1 ? "" : "s"} (${where}${range}): ${reason}.`);
  }

  report(line: string): void {
    this.printer.flush();
    this.#output.error(`${this.#output.paintError("dim", printableText(line))}\n`);
  }
}
