/**
 * Turns keys, values and headers into text. The node decodes those with a schema: see
 * {@link shown}.
 *
 * @module
 */

import type { Bytes } from "../api/mod.ts";
import { firstBytes, hexOf } from "./values.ts";
import type { Message } from "../../server/protocols/http/api.ts";

/** Number of bytes in the preview of a binary value. */
const PREVIEW_BYTES = 24;
/** Confluent's wire format starts with a zero byte and a 4-byte big-endian schema id. */
const SCHEMA_HEADER_BYTES = 5;
/** Registries assign ids sequentially, so a larger id suggests other data. */
const LIKELY_SCHEMA_ID_MAX = 2 ** 24;
/** Number of leading characters that decide whether a value is text. */
const SAMPLE_CHARACTERS = 256;
/** Maximum fraction of control characters in text. Coloured log lines have a few. */
const CONTROL_FRACTION_MAX = 0.2;
const CONTROL = /[^\P{Cc}\t\n\r]/gu;

interface Decoder {
  /** Returns `null` if the bytes can't have this format. */
  readonly decode: (bytes: Bytes) => string | null;
  /** Whether to choose this format automatically for bytes that it can decode. Default: yes. */
  readonly isLikely?: (bytes: Bytes) => boolean;
}

/** The formats, in the order of detection. Numbers are big-endian, as in Kafka's serializers. */
const DECODERS = {
  Integer: {
    decode: (bytes) =>
      `${viewOf(bytes, 4)?.getInt32(0) ?? viewOf(bytes, 8)?.getBigInt64(0) ?? ""}` || null,
    isLikely: isBinary,
  },
  Float: {
    decode: (bytes) =>
      `${viewOf(bytes, 4)?.getFloat32(0) ?? viewOf(bytes, 8)?.getFloat64(0) ?? ""}` || null,
    isLikely: () => false,
  },
  Schema: {
    decode: (bytes) => {
      const id = schemaIdOf(bytes);
      return id === null ? null : `schema id ${id} · ${hexPreview(bytes, SCHEMA_HEADER_BYTES)}`;
    },
    isLikely: (bytes) => schemaIdOf(bytes)! <= LIKELY_SCHEMA_ID_MAX,
  },
  UUID: {
    decode: (bytes) =>
      viewOf(bytes, 16) &&
      firstBytes(bytes, PREVIEW_BYTES).toHex().replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-"),
    isLikely: isBinary,
  },
  Text: {
    decode: (bytes) => typeof bytes === "string" ? bytes : null,
    isLikely: (bytes) => controlFractionOf(bytes) <= CONTROL_FRACTION_MAX,
  },
  Hex: { decode: (bytes) => hexPreview(bytes, 0) },
} as const satisfies Record<string, Decoder>;

/** A way to read bytes. */
export type Format = keyof typeof DECODERS;
/** All formats. */
export const FORMATS = Object.keys(DECODERS) as readonly Format[];

/**
 * Returns the decoded JSON of a key or a value, unless it has none or the user has chosen a format
 * for its bytes.
 */
export function shown(
  message: Message,
  part: "key" | "value",
  chosen: Format | null = null,
): Bytes | null {
  return (chosen === null ? message.decoded?.[part]?.json : null) ?? message[part];
}

/** Returns the formats that the bytes can have. */
export function formatsOf(bytes: Bytes): Format[] {
  return FORMATS.filter((format) => DECODERS[format].decode(bytes) !== null);
}

/**
 * Decodes bytes in the preferred format if they can have it, and otherwise in the most likely one.
 */
export function decode(
  bytes: Bytes,
  preferred: Format | null = null,
): { format: Format; text: string } {
  const formats = formatsOf(bytes);
  const format = formats.find((format) => format === preferred) ??
    formats.find((format) => (DECODERS[format] as Decoder).isLikely?.(bytes) ?? true)!;
  return { format, text: DECODERS[format].decode(bytes)! };
}

/**
 * Returns all bytes in the chosen format if they can have it, and otherwise as text or hex. Unlike
 * {@link decode}, it guesses no number or UUID.
 */
export function fullText(bytes: Bytes, chosen: Format | null): string {
  const { format, text } = decode(bytes, chosen);
  const isPreview = format === "Hex" || format === "Schema";
  if (format === chosen && !isPreview) return text;
  const isText = format !== chosen && typeof bytes === "string" && DECODERS.Text.isLikely(bytes);
  return isText ? bytes : `0x${firstBytes(bytes, Infinity).toHex()}`;
}

/** Returns a one-line preview of the first `length` characters. */
export function preview(
  bytes: Bytes,
  length: number,
  { format = null }: { format?: Format | null } = {},
): string {
  return escapeControls(decode(bytes, format).text.slice(0, length)).replace(/\s+/g, " ");
}

/** Writes control characters as `\x00`, because fonts show them as boxes. */
export function escapeControls(text: string): string {
  return text.replace(
    CONTROL,
    (control) => `\\x${control.charCodeAt(0).toString(16).padStart(2, "0")}`,
  );
}

/** Returns the text that finds these bytes in the API's `key` and `header` filters. */
export function literalOf(bytes: Bytes): string {
  const { format, text } = decode(bytes);
  const isLiteral = format === "Integer" || format === "UUID" || !isBinary(bytes) && text !== "";
  return isLiteral ? text : `0x${firstBytes(bytes, Infinity).toHex()}`;
}

/**
 * Whether the bytes are not plain text. Small integers are valid UTF-8, so the API sends them as
 * strings.
 */
export function isBinary(bytes: Bytes): boolean {
  return controlFractionOf(bytes) > 0;
}

function controlFractionOf(bytes: Bytes): number {
  if (typeof bytes !== "string") return 1;
  const sample = bytes.slice(0, SAMPLE_CHARACTERS);
  return (sample.match(CONTROL)?.length ?? 0) / Math.max(1, sample.length);
}

/** Returns `null` unless the bytes have exactly this length. */
function viewOf(bytes: Bytes, lengthBytes: number): DataView | null {
  const start = firstBytes(bytes, PREVIEW_BYTES);
  return start.length === lengthBytes ? new DataView(start.buffer) : null;
}

function schemaIdOf(bytes: Bytes): number | null {
  const start = firstBytes(bytes, PREVIEW_BYTES);
  if (start.length < SCHEMA_HEADER_BYTES || start[0] !== 0) return null;
  return new DataView(start.buffer).getUint32(1) || null;
}

function hexPreview(bytes: Bytes, from: number): string {
  const start = firstBytes(bytes, 2 * PREVIEW_BYTES);
  return hexOf(start.subarray(from, PREVIEW_BYTES)) + (start.length > PREVIEW_BYTES ? " …" : "");
}
