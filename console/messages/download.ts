/**
 * Saves messages as files.
 *
 * @module
 */

import { apiPath, type Bytes, type Message, type MessagePage, request } from "../api/mod.ts";
import { cellsOf, type Display } from "./columns.ts";
import { decode, type Format, shown } from "./decoding.ts";
import { firstPageQuery, type View } from "./message_window.ts";
import { firstBytes } from "./values.ts";

/** Time for which the browser can still read a saved file, in milliseconds. */
const SAVE_MS = 60_000;

/** Hands a file to the browser's downloads. */
export function saveFile(name: string, parts: BlobPart[]): void {
  const href = URL.createObjectURL(new Blob(parts, { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { download: name, href }).click();
  globalThis.setTimeout(() => URL.revokeObjectURL(href), SAVE_MS);
}

/** Reads all pages of a view, oldest first. */
export async function* pagesOf(view: View, signal: AbortSignal): AsyncGenerator<MessagePage> {
  for (let after = "";;) {
    const path = apiPath(["topics", view.topic, "messages"], { ...firstPageQuery(view), after });
    const page = await request<MessagePage>(path, { signal });
    yield page;
    if (page.isEnd) return;
    after = page.after;
  }
}

/** Returns the first line of a CSV file. */
export function csvHead({ columns }: Display): string {
  return csvLine(["timestamp", "partition", "offset", "key", ...columns, "value"]);
}

/** Returns a message as a CSV line with the columns of the list. */
export function csvRow(message: Message, { columns, keyAs, valueAs }: Display): string {
  const { offset, partition, timestamp } = message;
  return csvLine([
    timestamp ?? "",
    `${partition}`,
    `${offset}`,
    fullText(shown(message, "key", keyAs) ?? "", keyAs),
    ...cellsOf(message, columns),
    fullText(shown(message, "value", valueAs) ?? "", valueAs),
  ]);
}

/** Like `decode()`, but doesn't shorten binary data. */
export function fullText(bytes: Bytes, preferred: Format | null): string {
  const { format, text } = decode(bytes, preferred);
  return format === "Hex" || format === "Schema"
    ? `0x${firstBytes(bytes, Infinity).toHex()}`
    : text;
}

function csvLine(cells: readonly string[]): string {
  // ⛔ A spreadsheet would run a producer's text as a formula.
  const inert = cells.map((cell) =>
    /^\s*[=+\-@]/.test(cell) && Number.isNaN(Number(cell)) ? `'${cell}` : cell
  );
  return `${inert.map((cell) => `"${cell.replaceAll('"', '""')}"`).join()}\r\n`;
}
