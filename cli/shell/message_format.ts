/**
 * Output formats for messages.
 *
 * | format | output per message |
 * | ------ | ------------------ |
 * | text | the value and a newline; on a terminal, unprintable bytes are escaped (`\r`, `\x1b`, `\xff`) |
 * | raw | the value, with no delimiter |
 * | null | the value and a NUL byte; the input format of `put --null` |
 * | json | an object with all available fields, and a newline; the input format of `put --json` |
 * | hex | a hex dump with 16 bytes per line |
 * | template | the text of `--format` with its placeholders replaced; escaped on a terminal, like text |
 *
 * JSON objects have the following keys. For invalid UTF-8, `base64` replaces `text` and
 * `key_base64` replaces `key`.
 *
 * | key | value |
 * | --- | ----- |
 * | `partition`, `offset` | partition and offset of the message |
 * | `timestamp_ms` | milliseconds since the Unix epoch; omitted if unknown |
 * | `key` | omitted if the message has no key |
 * | `headers` | an array of `{"name":"…","text":"…"}`; omitted if empty |
 * | `text` | the value, which may be `null` |
 * | `decoded` | as in the HTTP API; the text and template formats print its JSON instead of the bytes |
 *
 * @module
 */

import { type Command, InvalidArgumentError, Option } from "commander";
import type { Message, NewMessage } from "../../client/mod.ts";
import { concatBytes, printableJson } from "../../world/mod.ts";
import { FailureError, type Output } from "../common/mod.ts";
import { printable } from "./show.ts";
import type { DecodedParts } from "../../server/protocols/http/api.ts";

/** The flags `--raw`, `--null`, `--json`, `--hex` and `--format`. At most one is set. */
export interface FormatFlags {
  raw?: boolean;
  json?: boolean;
  hex?: boolean;
  null?: boolean;
  format?: Template;
}

/** A message value, with any other fields that are available. */
export type PrintedMessage = Pick<Message, "value"> & Partial<Message> & {
  decoded?: DecodedParts | undefined;
};

/** Returns one field of a message. A missing field is printed as empty text. */
type Field = (message: PrintedMessage) => Uint8Array | string | number | null | undefined;
/** A parsed `--format`: literal text and fields. */
type Template = readonly (string | Field)[];

/** The destination of printed messages. */
export type MessageOutput = Pick<Output, "isTerminal" | "out" | "outBytes">;

const LINE_FEED = Uint8Array.of(0x0a);
const NUL = Uint8Array.of(0);
const NO_BYTES = new Uint8Array(0);
const HEX_ROW_BYTES = 16;
/** Maximum length of an unparsable line when it is quoted in an error. */
const EXCERPT_LENGTH_MAX = 60;

/** The placeholders and escapes of `--format`. The letters are those of kcat. */
const PLACEHOLDERS: Readonly<Record<string, string | Field>> = {
  "%s": (message) => shown(message, "value"),
  "%k": (message) => shown(message, "key"),
  "%p": ({ partition }) => partition,
  "%o": ({ offset }) => offset,
  "%T": ({ timestampMs }) => timestampMs,
  "%h": ({ headers }) =>
    headers?.map(({ name, value }) => `${name}=${printable(value ?? NO_BYTES)}`).join(),
  "%%": "%",
  "\\n": "\n",
  "\\t": "\t",
  "\\\\": "\\",
};
const PLACEHOLDER_HELP =
  "%s value, %k key, %p partition, %o offset, %T timestamp, %h headers, %% percent sign, \\t tab, \\n newline";

/** Creates the `--format` option, for commands whose messages have all fields. */
export function templateOption(): Option {
  return new Option("--format <template>", `print ${PLACEHOLDER_HELP}`)
    .argParser(parseTemplate).conflicts(["raw", "json", "hex", "null"]);
}

function parseTemplate(text: string): Template {
  return (text.match(/[%\\].?|[^%\\]+/g) ?? []).map((token) => {
    const part = /^[%\\]/.test(token) ? PLACEHOLDERS[token] : token;
    if (part !== undefined) return part;
    throw new InvalidArgumentError(`Unknown placeholder ${token}. Expected ${PLACEHOLDER_HELP}.`);
  });
}

function templatePrinter(
  output: MessageOutput,
  template: Template,
): (message: PrintedMessage) => void {
  const encoder = new TextEncoder();
  const encodeField = (field: ReturnType<Field>) => {
    const bytes = field instanceof Uint8Array ? field : encoder.encode(`${field ?? ""}`);
    return output.isTerminal ? encoder.encode(printable(bytes)) : bytes;
  };
  return (message) => {
    const parts = template.map((part) =>
      typeof part === "string" ? encoder.encode(part) : encodeField(part(message))
    );
    output.outBytes(concatBytes(parts));
  };
}

/** Adds the format flags to a command. */
export function addFormatFlags<Target extends Command>(command: Target): Target {
  return command
    .addOption(new Option("--raw", "print raw values, with no delimiter"))
    .addOption(new Option("--json", "print one JSON object per line").conflicts("raw"))
    .addOption(new Option("--hex", "print a hex dump").conflicts(["raw", "json"]))
    .addOption(
      new Option("-0, --null", "terminate each message with a NUL byte")
        .conflicts(["raw", "json", "hex"]),
    );
}

/** Returns a function that prints messages to `output` in the selected format. */
export function messagePrinter(
  output: MessageOutput,
  { format, raw, json, hex, null: isNulTerminated }: FormatFlags,
): (message: PrintedMessage) => void {
  if (format) return templatePrinter(output, format);
  if (json) return (message) => output.out(`${jsonOf(message)}\n`);
  if (hex) return ({ value }) => output.out(hexOf(value ?? NO_BYTES));
  if (output.isTerminal && !raw && !isNulTerminated) {
    return (message) => output.out(`${printable(shown(message, "value"))}\n`);
  }
  return (message) => {
    output.outBytes(shown(message, "value"));
    if (!raw) output.outBytes(isNulTerminated ? NUL : LINE_FEED);
  };
}

function shown(message: PrintedMessage, part: "key" | "value"): Uint8Array {
  const json = message.decoded?.[part]?.json;
  return json === undefined ? message[part] ?? NO_BYTES : new TextEncoder().encode(json);
}

function jsonOf(
  { partition, decoded, offset, timestampMs, key, headers, value }: PrintedMessage,
): string {
  return printableJson({
    partition,
    offset,
    timestamp_ms: timestampMs ?? undefined,
    ...key && toJsonField(key, ["key", "key_base64"]),
    headers: headers?.length
      ? headers.map((header) => ({ name: header.name, ...toJsonField(header.value) }))
      : undefined,
    ...toJsonField(value),
    decoded,
  });
}

/** Encodes bytes as a text field, or as a Base64 field if they are not valid UTF-8. */
function toJsonField(
  bytes: Uint8Array | null,
  [textName, base64Name]: readonly [string, string] = ["text", "base64"],
): Record<string, string | null> {
  if (bytes === null) return { [textName]: null };
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    return { [textName]: text };
  } catch {
    return { [base64Name]: bytes.toBase64() };
  }
}

/** Parses a line in the `--json` format. @throws {FailureError} if it is malformed. */
export function messageOfJson(line: string): NewMessage {
  try {
    const { text, base64, key, key_base64, headers, timestamp_ms } = JSON.parse(line);
    const value = fromJsonField(text, base64);
    if (value !== undefined) {
      return {
        value,
        key: fromJsonField(key, key_base64) ?? null,
        headers: (headers ?? []).map((header: Record<string, unknown>) => ({
          name: header.name,
          value: fromJsonField(header.text, header.base64) ?? null,
        })),
        timestampMs: timestamp_ms ?? null,
      };
    }
  } catch { /* Fall through to the error below. */ }
  const excerpt = line.length > EXCERPT_LENGTH_MAX ? `${line.slice(0, EXCERPT_LENGTH_MAX)}…` : line;
  throw new FailureError(
    `${JSON.stringify(excerpt)} is not a message in the format of tail --json: ` +
      `expected {"text":"…"} or {"base64":"…"}.`,
  );
}

/** Decodes a text or Base64 field. Returns `undefined` if neither is present. */
function fromJsonField(text: unknown, base64: unknown): Uint8Array | null | undefined {
  if (text === null) return null;
  if (typeof text === "string" && text.isWellFormed()) return new TextEncoder().encode(text);
  return typeof base64 === "string" ? Uint8Array.fromBase64(base64) : undefined;
}

/** Formats bytes like `hexdump -C`. The last line is the length. */
function hexOf(bytes: Uint8Array): string {
  let text = "";
  for (let at = 0; at < bytes.length; at += HEX_ROW_BYTES) {
    const row = bytes.subarray(at, at + HEX_ROW_BYTES);
    const pairs = Array.from(row, (byte, i) => `${i === 8 ? " " : ""}${twoDigits(byte)} `).join("");
    const characters = Array.from(
      row,
      (byte) => byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : ".",
    );
    text += `${offsetText(at)}  ${pairs.padEnd(HEX_ROW_BYTES * 3 + 1)} |${characters.join("")}|\n`;
  }
  return `${text}${offsetText(bytes.length)}\n`;
}

function offsetText(at: number): string {
  return at.toString(16).padStart(8, "0");
}

function twoDigits(byte: number): string {
  return byte.toString(16).padStart(2, "0");
}
