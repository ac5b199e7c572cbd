/**
 * Accepts any JSON as the value of a message. The value is cut from the request's text, because
 * parsing would change numbers such as 9007199254740993 and 1.10.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import { DELAY_MS_MAX } from "../../../../wire/deliver_after.ts";
import { endOfString, type Scheduler } from "../../../../world/mod.ts";
import { Bytes, NewMessage } from "./message_json.ts";
import { only } from "./schemas.ts";

/** A message to append, whose value may be any JSON. */
export const MessageInput = only({
  ...NewMessage.shape,
  value: z.union([
    Bytes,
    z.looseObject({}).refine(isJsonValue, "expected a string in Base64"),
    z.array(z.unknown()),
    z.number(),
    z.boolean(),
  ]).nullable().describe(
    "A string or `{base64}` is stored as its bytes, and other JSON exactly as it is written",
  ),
  delayMs: z.int().min(0).max(DELAY_MS_MAX).optional().describe(
    "Sets the header `walrus-deliver-after` by the node's clock. So a retry has the same content",
  ),
}).openapi("MessageInput");
export type MessageInput = z.infer<typeof MessageInput>;

/**
 * Converts each message, with its `value` replaced by its exact JSON text from the request body.
 * Strings, `null` and `{"base64": …}` stay as they are.
 *
 * @param options.body The request body, as valid JSON: one message, an array of messages, or an
 * object with that array in `field`.
 */
export async function mapMessages<Each extends MessageInput, Result>(
  messages: readonly Each[],
  convert: (message: Each & NewMessage) => Result,
  { body, field, scheduler }: { body: string; field?: string; scheduler: Scheduler },
): Promise<Result[]> {
  let texts: string[] | undefined;
  const split = () => {
    const list = field === undefined ? body.trim() : fieldOf(body, field);
    return list.startsWith("[") ? partsOf(list) : [list];
  };
  const results: Result[] = [];
  for (const [index, message] of messages.entries()) {
    if (index % 32 === 31 && scheduler.isTimeUp) await scheduler.next("request");
    const exact = isJsonValue(message.value)
      ? { ...message, value: fieldOf((texts ??= split())[index]!, "value") }
      : message as Each & NewMessage;
    results.push(convert(exact));
  }
  return results;
}

function isJsonValue(value: unknown): boolean {
  if (value === null || typeof value === "string") return false;
  return !(typeof value === "object" && "base64" in value && Object.keys(value).length === 1);
}

/** Returns the text of an object's field. */
function fieldOf(object: string, name: string): string {
  const parts = partsOf(object);
  return parts[parts.findLastIndex((part, at) => at % 2 === 0 && JSON.parse(part) === name) + 1]!;
}

/** Returns the texts of an array's items, or of an object's names and values in turns. */
function partsOf(json: string): string[] {
  const parts = [];
  for (let at = 0, depth = 0, start = 0; at < json.length; at++) {
    const character = json[at];
    if (character === '"') at = endOfString(json, at);
    else if (character === "{" || character === "[") {
      if (depth++ === 0) start = at + 1;
    } else {
      const isEnd = (character === "}" || character === "]") && --depth === 0;
      if (!isEnd && !(depth === 1 && (character === "," || character === ":"))) continue;
      parts.push(json.slice(start, at).trim());
      start = at + 1;
    }
  }
  return parts;
}
