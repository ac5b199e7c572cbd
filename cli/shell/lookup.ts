/**
 * `lookup`: prints the latest message of a key in a compacted topic.
 *
 * @module
 */

import type { Command } from "commander";
import { apiPath } from "../../client/api_path.ts";
import { ServerError } from "../../client/errors.ts";
import { decodeJsonBytes } from "../../client/json_bytes.ts";
import type { KeyPage, Message } from "../../server/protocols/http/api.ts";
import { EXIT, FailureError, UsageError } from "../common/mod.ts";
import {
  addFormatFlags,
  type FormatFlags,
  messagePrinter,
  type PrintedMessage,
  templateOption,
} from "./message_format.ts";
import { shellCommand, type ShellDeps, topicName } from "./parts.ts";
import { decodeAll, isDecoding } from "./schemas.ts";

/** Creates the `lookup` command. */
export function lookupCommand(deps: ShellDeps): Command {
  const command = shellCommand(deps, {
    name: "lookup",
    summary: "Print the latest value of a key.",
    note:
      "Requires a compacted topic. Exits with 3 if the key has no value.\nA key with a schema is found by the JSON that is shown for it.",
    examples: ["lookup prices tea", "lookup prices tea --json"],
  }).argument("<topic>", "", topicName).argument("<key>").addOption(templateOption());
  return addFormatFlags(command).clientAction(
    async (client, topic: string, key: string, flags: FormatFlags) => {
      if (key === "") throw new UsageError("The key must not be empty.");
      const path = apiPath(["topics", topic, "keys", key], { decode: "true" });
      try {
        const found = await client.http<Message & Pick<KeyPage, "losses">>(`GET ${path}`);
        if (found.losses) deps.warn("The value may be stale, because a restore lost messages.");
        const messages = ReadableStream.from([decodeMessage(found)]);
        const printed = await isDecoding(client, flags)
          ? decodeAll(messages, { client, mayReadAhead: false, topic })
          : messages;
        for await (const message of printed) messagePrinter(deps.output, flags)(message);
        return EXIT.ok;
      } catch (error) {
        if (!(error instanceof ServerError) || error.code !== "unknownKey") throw error;
        if (isJsonUnread(error, { key, path }) && await isDecoding(client, {})) {
          throw new FailureError(
            "This node can't search for a key's JSON that has special characters, such as a " +
              "slash: upgrade all nodes to 0.6.1 or later.",
          );
        }
        deps.warn(error.message);
        return EXIT.empty;
      }
    },
  );
}

/**
 * A node of 0.6.0 doesn't decode base64url before it searches for a key's JSON, so it misses a key
 * with a schema. Its error then has the encoded text in place of the key.
 */
function isJsonUnread(error: ServerError, { key, path }: { key: string; path: string }): boolean {
  const encoded = /([\w-]+)\?.*encoding=base64url/.exec(path)?.[1];
  return encoded !== undefined && /^\s*["[{]/.test(key) && error.message.includes(encoded);
}

function decodeMessage(
  { headers, key, offset, partition, timestamp, value }: Message,
): PrintedMessage {
  return {
    partition,
    offset,
    timestampMs: timestamp === null ? null : Date.parse(timestamp),
    key: decodeJsonBytes(key),
    value: decodeJsonBytes(value),
    headers: headers.map(({ name, value }) => ({ name, value: decodeJsonBytes(value) })),
  };
}
