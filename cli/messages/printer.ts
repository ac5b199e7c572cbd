/**
 * Prints messages in the format that the flags select.
 *
 * | format | output per message |
 * | ------ | ------------------ |
 * | text | the value and a newline; on a terminal, unprintable bytes are escaped (`\r`, `\x1b`, `\xff`) |
 * | raw | the value, with no delimiter |
 * | null | the value and a NUL byte; the input format of `put --null` |
 * | json | a line of `json_line_writer.ts`; the input format of `put --json` |
 * | hex | a hex dump with 16 bytes per line |
 * | template | the text of `--format` with its placeholders replaced; escaped on a terminal, like text |
 *
 * The text and template formats print the JSON of a decoded key or value instead of its bytes.
 *
 * @module
 */

import { isUtf8 } from "node:buffer";
import { writeJsonLine } from "../../client/common/json_line_writer.ts";
import { OutputBuffer } from "../../world/mod.ts";
import { FailureError, type Output } from "../common/mod.ts";
import type { FormatFlags, Placeholder } from "../shell/message_format.ts";
import { printable } from "../shell/show.ts";
import type { PrintedMessage } from "./json_lines.ts";

const LINE_FEED = 0x0a;
const NO_BYTES = new Uint8Array(0);
const HEX_ROW_BYTES = 16;

/** The value of a reader's current message: `bytes[start, end)`. */
export interface ValueView {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
}

/** A missing field is printed as empty text. */
const FIELDS: Readonly<
  Record<Placeholder, (message: PrintedMessage) => Uint8Array | number | null | undefined>
> = {
  s: (message) => shown(message, "value"),
  k: (message) => shown(message, "key"),
  p: ({ partition }) => partition,
  o: ({ offset }) => offset,
  T: ({ timestampMs }) => timestampMs,
  h: ({ headers = [] }) =>
    Buffer.from(headers.map(({ name, value }) => `${name}=${printable(value ?? NO_BYTES)}`).join()),
};

/** Buffers its output. Call {@link flush} before a message counts as printed. */
export class MessagePrinter {
  /** The number of partitions of the messages' topic, for `--json`. */
  partitionCount: number | undefined;
  readonly #out: OutputBuffer;
  readonly #flags: FormatFlags;
  readonly #isTerminal: boolean;
  /** Whether the output has nothing but each value and a newline. */
  readonly #isPlain: boolean;

  constructor(output: Pick<Output, "isTerminal" | "outBytes">, flags: FormatFlags) {
    this.#out = new OutputBuffer(output);
    this.#flags = flags;
    this.#isTerminal = output.isTerminal;
    const { format, hex, json, raw } = flags;
    this.#isPlain = !(output.isTerminal || format || hex || json || raw || flags.null);
  }

  /** Like {@link print}, but calls `message` only if the format needs more than the value. */
  printView(view: ValueView, message: () => PrintedMessage): void {
    if (!this.#isPlain) return this.print(message());
    this.#out.bytes(view.bytes, view.start, view.end);
    this.#out.byte(LINE_FEED);
  }

  /** @throws {FailureError} if the format can't represent the message. */
  print(message: PrintedMessage): void {
    const out = this.#out;
    const { format, hex, json, null: isNulTerminated, raw } = this.#flags;
    if (json) return writeJsonLine(out, message, { isUtf8, partitionCount: this.partitionCount });
    if (hex) return out.text(hexOf(message.value ?? NO_BYTES));
    if (format) {
      for (const part of format) {
        if (typeof part === "string") this.#field(FIELDS[part](message));
        else out.bytes(part);
      }
      return;
    }
    const value = shown(message, "value");
    if (isNulTerminated && value.includes(0)) {
      this.flush();
      const { offset, partition = 0 } = message;
      const place = offset === undefined ? "" : ` at offset ${offset} of partition ${partition}`;
      throw new FailureError(
        `The value${place} contains a zero byte, so --null would split it: use --json.`,
      );
    }
    if (raw || isNulTerminated) out.bytes(value);
    else this.#field(value);
    if (!raw) out.byte(isNulTerminated ? 0 : LINE_FEED);
  }

  flush(): void {
    this.#out.flush();
  }

  #field(field: Uint8Array | number | null | undefined): void {
    if (!(field instanceof Uint8Array)) this.#out.ascii(`${field ?? ""}`);
    else if (this.#isTerminal) this.#out.text(printable(field));
    else this.#out.bytes(field);
  }
}

function shown(message: PrintedMessage, part: "key" | "value"): Uint8Array {
  const json = message.decoded?.[part]?.json;
  return json === undefined ? message[part] ?? NO_BYTES : Buffer.from(json);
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
