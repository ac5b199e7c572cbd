/**
 * `get` and `lookup`, which read single messages.
 *
 * @module
 */

import { apiPath } from "../../client/common/api_path.ts";
import { ServerError } from "../../client/common/errors.ts";
import type { WalrusClient } from "../../client/mod.ts";
import { messageOfJson } from "../../client/common/received_message.ts";
import { splitPartition } from "../../wire/mod.ts";
import type { KeyPage, Message, TopicDetails } from "../../server/protocols/http/api.ts";
import { EXIT, FailureError, FailureWithStepsError } from "../common/mod.ts";
import type { FormatFlags } from "../shell/message_format.ts";
import { MessagePrinter } from "./printer.ts";
import { decodeAll, isDecoding } from "./schemas.ts";
import { type ReadOptions, tail } from "./tail.ts";
import type { GetFlags } from "../shell/message_flags.ts";

/** Consumes and prints messages at the shared cursor. Returns the exit code. */
export async function get(client: WalrusClient, options: ReadOptions<GetFlags>): Promise<number> {
  const { deps: { output }, flags, signal, topic } = options;
  const count = flags.all ? Infinity : flags.count;
  if (flags.peek) {
    const from = await sharedCursorsOf(client, topic);
    // Like `GET`, it stops at an open transaction.
    const until: number[] = [];
    for (const each of await client.offsets(topic)) until[each.partition] = each.lastStableOffset;
    return await tail(client, {
      ...options,
      flags: { ...flags, count, from, until, follow: false },
    });
  }
  const hasSkipped = await reportDeleted(client, options);
  const printer = new MessagePrinter(output, flags);
  let printed = 0;
  // ⛔ A `GET` consumes its message, so send the next only when this one is written.
  for (; printed < count && !signal.aborted; printed++) {
    const value = await client.get(topic);
    if (value === null) break;
    try {
      printer.print({ value });
      printer.flush();
    } catch (error) {
      if (!(error instanceof FailureError)) throw error;
      const steps = ["This message was consumed:", JSON.stringify({ base64: value.toBase64() })];
      throw new FailureWithStepsError(error.message, steps, { cause: error });
    }
  }
  if (printed === 0) output.error(`${output.paintError("dim", "EMPTY")}\n`);
  if (hasSkipped) return EXIT.failure;
  return printed === 0 ? EXIT.empty : EXIT.ok;
}

/** `GET` can't tell that it skips deleted messages. Returns whether `--all` will skip any. */
async function reportDeleted(
  client: WalrusClient,
  { deps, flags, topic: name }: ReadOptions<GetFlags>,
): Promise<boolean> {
  const { partition: requested, topic } = splitPartition(name)!;
  // The user may lack the right to describe the topic.
  const details = await client.http<TopicDetails>(`GET /v1/topics/${topic}`).catch(() => null);
  const behind =
    details?.partitions.filter(({ logStartOffset, partition, sharedCursor }) =>
      (requested === null || partition === requested) && sharedCursor !== null &&
      sharedCursor < logStartOffset
    ) ?? [];
  for (const { logStartOffset, partition, sharedCursor } of behind) {
    const last = logStartOffset - 1;
    deps.warn(
      `Offsets ${sharedCursor} to ${last} of partition ${partition} were deleted before get read them.`,
    );
  }
  return behind.length > 0 && flags.all === true;
}

/** Returns the shared cursor's offset in each partition. Only the partition leaders track it. */
async function sharedCursorsOf(client: WalrusClient, name: string): Promise<number[]> {
  const { partition: requested, topic } = splitPartition(name)!;
  const { partitions } = await client.http<TopicDetails>(`GET /v1/topics/${topic}`);
  const offsets: number[] = [];
  for (const { partition, sharedCursor } of partitions) {
    if (requested !== null && partition !== requested) continue;
    if (sharedCursor === null) {
      throw new FailureError(
        `Can't read the shared cursor of ${topic}/${partition}, because the partition leader did not respond. Try again.`,
      );
    }
    // The cursor may be below the log start offset. `tail` then reports what `GET` will skip.
    offsets[partition] = sharedCursor;
  }
  return offsets;
}

/** Prints the latest message of a key in a compacted topic. Returns the exit code. */
export async function lookup(
  client: WalrusClient,
  { deps, flags, key, topic }: Omit<ReadOptions<FormatFlags>, "signal"> & { key: string },
): Promise<number> {
  const path = apiPath(["topics", topic, "keys", key], { decode: "true" });
  try {
    const found = await client.http<Message & Pick<KeyPage, "losses">>(`GET ${path}`);
    if (found.losses) deps.warn("The value may be stale, because a restore lost messages.");
    const messages = [messageOfJson(found)];
    const printer = new MessagePrinter(deps.output, flags);
    const batches = await isDecoding(client, flags)
      ? decodeAll(messages, { client, topic })
      : [messages];
    for await (const batch of batches) for (const message of batch) printer.print(message);
    printer.flush();
    return EXIT.ok;
  } catch (error) {
    if (!(error instanceof ServerError) || error.code !== "unknownKey") throw error;
    deps.warn(error.message);
    return EXIT.empty;
  }
}
