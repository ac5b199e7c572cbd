/**
 * Formats message values as text, JSON or hex.
 *
 * @module
 */

import { parseExactJson } from "../../world/exact_json.ts";
import type { Bytes } from "../api/mod.ts";
import { count } from "../ui/format.ts";

const ENCODER = new TextEncoder();
/** Maximum number of bytes in a hex dump. */
const HEX_BYTES_MAX = 15 * 1024;
/** Maximum number of characters to show or edit. The largest values would freeze the browser. */
export const TEXT_CHARACTERS_MAX = 100_000;
/** Bytes per line of a hex dump. Eight fit on a phone. */
const HEX_COLUMNS = 8;
/** Longer values are not parsed, because that would freeze the browser. */
const JSON_CHARACTERS_MAX = 2_000_000;
/**
 * Deeper values are shown as text. Otherwise one value could overflow the stack and break the
 * topic's page.
 */
const JSON_DEPTH_MAX = 100;

/** Returns the size of a value in bytes. */
export function lengthOf(value: Bytes): number {
  if (typeof value === "string") return ENCODER.encode(value).length;
  const { base64 } = value;
  return 3 * base64.length / 4 - (base64.endsWith("==") ? 2 : base64.endsWith("=") ? 1 : 0);
}

/**
 * Returns up to `length` bytes from the start of a value. `length` must be a multiple of three, or
 * `Infinity`.
 */
export function firstBytes(value: Bytes, length: number): Uint8Array<ArrayBuffer> {
  if (typeof value === "string") return ENCODER.encode(value.slice(0, length)).subarray(0, length);
  return Uint8Array.fromBase64(value.base64.slice(0, 4 * length / 3));
}

/** Parses a value as a JSON object or array. Returns `undefined` if it is neither. */
export function objectOf(value: Bytes | null): object | undefined {
  if (typeof value !== "string" || value.length > JSON_CHARACTERS_MAX) return undefined;
  if (!/^\s*[[{]/.test(value)) return undefined;
  try {
    const json = parseExactJson(value) as object;
    return isDeeperThan(JSON_DEPTH_MAX, json) ? undefined : json;
  } catch {
    return undefined;
  }
}

/**
 * Like {@link objectOf}, but numbers each name, for {@link membersOf}. `JSON.parse` would sort
 * numeric names, and drop the first value of a repeated one.
 */
export function orderedObjectOf(text: string): object | undefined {
  if (text.length > JSON_CHARACTERS_MAX || !/^\s*[[{]/.test(text)) return undefined;
  let index = 0;
  return objectOf(text.replace(
    /"[^"\\]*(?:\\.[^"\\]*)*(?:"(\s*:)?|\\?$)/gs,
    (string, colon) => colon ? `"${index++} ${string.slice(1)}` : string,
  ));
}

/** Returns the names and values in a part of {@link orderedObjectOf}, as they are stored. */
export function membersOf(json: object): [name: string, value: unknown][] {
  return Object.entries(json).map(([name, value]) => [name.slice(name.indexOf(" ") + 1), value]);
}

function isDeeperThan(depth: number, json: unknown): boolean {
  if (typeof json !== "object" || json === null) return false;
  return depth === 0 || Object.values(json).some((member) => isDeeperThan(depth - 1, member));
}

/** Counts the values in parsed JSON, including nested ones. */
export function countValues(json: unknown): number {
  if (typeof json !== "object" || json === null) return 1;
  return Object.values(json).reduce<number>((sum, member) => sum + countValues(member), 1);
}

/** Formats bytes as `00 ff`. */
export function hexOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(" ");
}

/** Truncates a string to the display limit. */
export function truncateText(text: string): string {
  const omittedCount = text.length - TEXT_CHARACTERS_MAX;
  return omittedCount <= 0
    ? text
    : `${text.slice(0, TEXT_CHARACTERS_MAX)}\n… ${count(omittedCount)} more characters`;
}

/** Returns a hex dump with offsets, hex digits and ASCII characters. */
export function hexDump(value: Bytes): string {
  const bytes = firstBytes(value, HEX_BYTES_MAX);
  const lines: string[] = [];
  for (let at = 0; at < bytes.length; at += HEX_COLUMNS) {
    const row = bytes.subarray(at, at + HEX_COLUMNS);
    const characters = Array.from(
      row,
      (byte) => byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : "·",
    ).join("");
    const offset = at.toString(16).padStart(6, "0");
    lines.push(`${offset}  ${hexOf(row).padEnd(3 * HEX_COLUMNS)} ${characters}`);
  }
  const omittedCount = lengthOf(value) - bytes.length;
  if (omittedCount > 0) lines.push(`… ${count(omittedCount)} more bytes`);
  return lines.join("\n");
}
