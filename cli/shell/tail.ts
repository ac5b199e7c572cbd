/**
 * `tail`: prints a topic's messages from a place on, and then new ones.
 *
 * @module
 */

import { type Command, InvalidArgumentError } from "commander";
import { UnavailableError } from "../../client/errors.ts";
import type { Message, PartitionOffsets, TrimmedEntries, WalrusClient } from "../../client/mod.ts";
import { splitPartition } from "../../client/wire/mod.ts";
import { printableText } from "../../world/mod.ts";
import { EXIT, integerBetween } from "../common/mod.ts";
import { TailRetryPolicy } from "./tail_retry_policy.ts";
import { addFormatFlags, type FormatFlags, messagePrinter } from "./message_format.ts";
import { partitionOrTopic, shellCommand, type ShellParts, topicName } from "./parts.ts";

/** Where a tail begins in each partition: at an offset, at its own one, or `count` messages before the end. */
export type TailStart =
  | { kind: "offset"; offset: number }
  | { kind: "each"; offsets: ReadonlyMap<number, number> }
  | { kind: "last"; count: number };

interface TailFlags extends FormatFlags {
  from: TailStart;
  count?: number;
  cursor?: string;
  follow: boolean;
}

const END: TailStart = { kind: "last", count: 0 };
/** Why messages are missing. */
const TRIMMED = "trimmed before they were read";
const GAPS = "Some offsets have no message to show: transactions and compaction leave gaps, " +
  "and so does a damaged batch.";

/** Parses `beginning`, `end`, an offset, or `-n` for the last n. @throws {InvalidArgumentError} */
export function tailStart(text: string): TailStart {
  if (text === "end") return END;
  if (text === "beginning") return { kind: "offset", offset: 0 };
  const [, minus, digits] = /^(-?)(\d{1,15})$/.exec(text) ?? [];
  if (digits === undefined) {
    throw new InvalidArgumentError("It must be beginning, end, an offset, or -n for the last n.");
  }
  const count = Number(digits);
  return minus === "-" ? { kind: "last", count } : { kind: "offset", offset: count };
}

/** Returns the offset where to begin. Trimmed messages are skipped. */
export function firstOffsetOf(
  start: TailStart,
  { partition, first, next }: Pick<PartitionOffsets, "partition" | "first" | "next">,
): number {
  if (start.kind === "offset") return Math.max(first, start.offset);
  if (start.kind === "each") return Math.max(first, start.offsets.get(partition) ?? 0);
  return Math.max(first, next - start.count);
}

/** Makes the command. */
export function tailCommand(parts: ShellParts): Command {
  const command = shellCommand(parts, {
    name: "tail",
    summary: "Print new messages until Ctrl-C.",
    note: "This takes nothing away: get and every other tail still read these messages.\n" +
      "With --cursor, printed messages count as read: for … | head -5, add -n 5.",
    examples: ["tail logs", "tail logs --from beginning --no-follow --json"],
  }).argument("<topic>", "", partitionOrTopic)
    .option("--from <place>", "beginning, end, an offset, or -n for the last n", tailStart, END)
    .option(
      "-n, --count <n>",
      "stop after n messages",
      integerBetween(1, Number.MAX_SAFE_INTEGER),
    )
    .option(
      "--cursor <name>",
      "read on from this named cursor and move it; a new cursor begins at --from",
      topicName,
    )
    .option("--no-follow", "stop at the end of the topic, don't wait for new messages");
  describeDefault(command, "--from", "end");
  return addFormatFlags(command).action((topic: string, flags: TailFlags) =>
    parts.withClient((client) =>
      parts.interruptible((signal) => tail(client, { topic, flags, signal, parts }))
    )
  );
}

function describeDefault(command: Command, long: string, text: string): void {
  const option = command.options.find((option) => option.long === long);
  if (option !== undefined) option.default(option.defaultValue, text);
}

/** What a tail reads of one partition. */
interface PartitionRange {
  partition: number;
  /** Its name for requests: the topic's if it has only one partition. */
  name: string;
  from: number;
  /** Offset of the next message to come. */
  next: number;
}

/** Returns where the tail begins in each partition. Says so if messages before that were trimmed. */
async function rangesOf(
  client: WalrusClient,
  topic: string,
  { flags, tell }: { flags: TailFlags; tell: (line: string) => void },
): Promise<PartitionRange[]> {
  const offsets = await offsetsOf(client, topic, flags.from);
  return await Promise.all(offsets.map(async ({ partition, first, next }) => {
    const name = offsets.length === 1 ? topic : `${topic}/${partition}`;
    const wished = firstOffsetOf(flags.from, { partition, first, next });
    if (flags.cursor !== undefined) {
      return { partition, name, next, from: await client.cursor(name, flags.cursor).begin(wished) };
    }
    if (flags.from.kind === "offset" && flags.from.offset > 0 && flags.from.offset < wished) {
      const { offset } = flags.from;
      const skipped = { partition, offset, count: wished - offset };
      tell(skippedText(skipped, TRIMMED));
    }
    return { partition, name, next, from: wished };
  }));
}

/**
 * Returns the offsets that can be read. Only a partition's leader knows its end, and without a majority there is no leader.
 * The remaining nodes can still serve what they hold, so `next` is infinite then.
 */
async function offsetsOf(
  client: WalrusClient,
  topic: string,
  start: TailStart,
): Promise<Omit<PartitionOffsets, "topicId">[]> {
  try {
    return await client.partitions(topic);
  } catch (error) {
    if (!(error instanceof UnavailableError) || start.kind === "last") throw error;
    const { first_offset: first = 0 } = await client.state(topic);
    return [{ partition: splitPartition(topic)?.partition ?? 0, first, next: Infinity }];
  }
}

/** Yields entries until one can't be read, and throws that error. Ends without an error if a majority has come back. */
async function* readWhatIsLeft(
  client: WalrusClient,
  topic: string,
  from: number,
): AsyncGenerator<Message, void, undefined> {
  for (let offset = from;;) {
    const { messages, nextOffset } = await client.fetch(topic, offset);
    if (messages.length === 0) return;
    yield* messages;
    offset = nextOffset;
  }
}

/** Prints the messages that the flags ask for. Returns the exit code. */
export async function tail(
  client: WalrusClient,
  { topic, flags, signal, parts }: {
    topic: string;
    flags: TailFlags;
    signal: AbortSignal;
    parts: ShellParts;
  },
): Promise<number> {
  const print = messagePrinter(parts.output, flags);
  const tell = (line: string) =>
    parts.output.error(`${parts.output.paintError("dim", printableText(line))}\n`);
  const ranges = await rangesOf(client, topic, { flags, tell });
  const end = new TailEnd({
    count: flags.count ?? Infinity,
    ends: flags.follow ? null : ranges,
  });
  for (const { partition, from } of ranges) end.reach(partition, from);
  const from = ranges.length === 1 ? ranges[0]!.from : ranges.map((range) => range.from);
  const isEmpty = end.signal.aborted;
  const patience = new TailRetryPolicy({
    isEndless: flags.follow,
    nowMs: () => performance.now(),
    tell,
  });
  // Without this, a tail that ends at the end would wait for them forever.
  const pass = ({ count, offset, partition }: TrimmedEntries) =>
    end.reach(partition, offset + count);
  let hasGaps = false;
  const options = {
    from,
    signal: AbortSignal.any([signal, end.signal]),
    onRetry: (error: Error) => patience.retry(error),
    onAnswer: () => patience.reset(),
    onTrimmed: (skipped: TrimmedEntries) => {
      tell(skippedText(skipped, TRIMMED));
      pass(skipped);
    },
    // A node doesn't say why an offset has no message, and each transaction leaves one.
    onUnreadable: (skipped: TrimmedEntries) => {
      if (!hasGaps) tell(GAPS);
      hasGaps = true;
      pass(skipped);
    },
  };
  const show = (message: Message) => {
    print(message);
    end.printed(message);
  };
  // Even if nothing is left to read: this reports trimmed messages, and moves the cursor past them.
  if (flags.cursor !== undefined) await client.cursor(topic, flags.cursor).each(show, options);
  else {
    const [only] = ranges;
    const hasEnd = flags.follow || only!.next < Infinity;
    const entries = hasEnd
      ? client.tail(topic, options)
      : readWhatIsLeft(client, topic, only!.from);
    for await (const entry of entries) {
      show(entry);
      if (end.signal.aborted) break;
    }
  }
  if (isEmpty) tell("EMPTY");
  return isEmpty ? EXIT.empty : EXIT.ok;
}

/** Decides when a tail ends: after `count` messages, or when all before the partitions' ends are printed or trimmed. */
class TailEnd {
  readonly #enough = new AbortController();
  /** Ends that were not reached yet, by partition; `null`: the tail goes on at the ends. */
  readonly #ends: Map<number, number> | null;
  #left: number;

  constructor({ count, ends }: { count: number; ends: readonly PartitionRange[] | null }) {
    this.#left = count;
    this.#ends = ends && new Map(ends.map(({ partition, next }) => [partition, next]));
  }

  get signal(): AbortSignal {
    return this.#enough.signal;
  }

  printed({ partition, offset }: Message): void {
    this.#left--;
    this.reach(partition, offset + 1);
  }

  /** Call this when everything before `offset` is printed or trimmed. */
  reach(partition: number, offset: number): void {
    if (offset >= (this.#ends?.get(partition) ?? Infinity)) this.#ends!.delete(partition);
    if (this.#left <= 0 || this.#ends?.size === 0) this.#enough.abort();
  }
}

/** The note about messages that a tail has missed. */
function skippedText({ partition, offset, count }: TrimmedEntries, why: string): string {
  const where = partition === 0 ? "" : `partition ${partition}, `;
  const range = count === 1 ? `offset ${offset}` : `offsets ${offset} to ${offset + count - 1}`;
  return `Skipped ${count} message${count === 1 ? "" : "s"} (${where}${range}): ${why}.`;
}
