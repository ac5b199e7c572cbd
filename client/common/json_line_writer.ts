/**
 * Writes the format of `tail --json`, `dump --json` and the console's downloads, which `put --json`
 * reads: one object for each line. For bytes that are not valid UTF-8, `base64` replaces `text`,
 * and `key_base64` replaces `key`. docs/guides/load-and-export.md describes it for users.
 *
 * | field | value |
 * | ----- | ----- |
 * | `partition` | the partition |
 * | `partition_count` | the topic's number of partitions, if it is known; `put` compares it with its target's |
 * | `offset` | the offset; `put` ignores it, because the topic assigns offsets |
 * | `timestamp_ms` | milliseconds since the Unix epoch, or -1 if the message has no timestamp |
 * | `key` | omitted if the message has no key |
 * | `headers` | an array of `{"name":"…","text":"…"}`; omitted if empty |
 * | `text` | the value, which may be `null` |
 * | `decoded` | as in the HTTP API; `put` ignores it, because it repeats the key and the value |
 *
 * @module
 */

import type { OutputBuffer } from "../../world/output_buffer.ts";
import { printableJson } from "../../world/printable.ts";
import type { Message } from "./message_types.ts";

/** Tests whether bytes are valid UTF-8. A browser lacks the fast test of `node:buffer`. */
type IsUtf8 = (bytes: Uint8Array) => boolean;

const ENCODER = new TextEncoder();

/** Writes a message as one line. */
export function writeJsonLine(
  out: OutputBuffer,
  message: Pick<Message, "value"> & Partial<Message> & { decoded?: unknown },
  { isUtf8, partitionCount }: { isUtf8: IsUtf8; partitionCount?: number | undefined },
): void {
  const { decoded, headers, key, offset, partition, timestampMs, value } = message;
  out.ascii("{");
  if (partition !== undefined) writeNumber(out, '"partition":', partition);
  if (partitionCount !== undefined) writeNumber(out, '"partition_count":', partitionCount);
  if (offset !== undefined) writeNumber(out, '"offset":', offset);
  if (timestampMs !== undefined) writeNumber(out, '"timestamp_ms":', timestampMs ?? -1);
  if (key) {
    writeBytes(out, key, { isUtf8, names: KEY_NAMES });
    out.ascii(",");
  }
  if (headers?.length) {
    for (const [index, header] of headers.entries()) {
      out.ascii(index === 0 ? '"headers":[{"name":' : '},{"name":');
      out.jsonString(ENCODER.encode(header.name));
      out.ascii(",");
      writeBytes(out, header.value, { isUtf8, names: VALUE_NAMES });
    }
    out.ascii("}],");
  }
  writeBytes(out, value, { isUtf8, names: VALUE_NAMES });
  if (decoded !== undefined) out.text(`,"decoded":${printableJson(decoded)}`);
  out.ascii("}\n");
}

const KEY_NAMES = ['"key":', '"key_base64":'] as const;
const VALUE_NAMES = ['"text":', '"base64":'] as const;

function writeNumber(out: OutputBuffer, name: string, number: number): void {
  out.ascii(name);
  out.ascii(`${number}`);
  out.ascii(",");
}

function writeBytes(
  out: OutputBuffer,
  bytes: Uint8Array | null,
  { isUtf8, names }: { isUtf8: IsUtf8; names: readonly [text: string, base64: string] },
): void {
  if (bytes !== null && !isUtf8(bytes)) return out.text(`${names[1]}"${bytes.toBase64()}"`);
  out.ascii(names[0]);
  if (bytes === null) out.ascii("null");
  else out.jsonString(bytes);
}
