/**
 * Saves messages as files.
 *
 * @module
 */

import { writeXlsxStream } from "hucre/xlsx";
import { writeJsonLine } from "../../client/common/json_line_writer.ts";
import { messageOfJson } from "../../client/common/received_message.ts";
import { OutputBuffer } from "../../world/output_buffer.ts";
import { apiPath, type Message, type MessagePage, request, type TopicOffsets } from "../api/mod.ts";
import { count } from "../ui/format.ts";
import { cellsOf, type Display } from "./columns.ts";
import { fullText, shown } from "./decoding.ts";
import { firstPageQuery, type View } from "./message_window.ts";

/** Time for which the browser can still read a saved file, in milliseconds. */
const SAVE_MS = 60_000;
/** Excel's limit for the text of a cell. */
const CELL_CHARACTERS_MAX = 32_767;
/** Without it, Excel reads a CSV file in the system's legacy encoding. */
const BYTE_ORDER_MARK = "\ufeff";
const TRANSACTION_WAIT = { ms: 10_000, pollMs: 250 } as const;
const STRICT_DECODER = new TextDecoder("utf-8", { fatal: true });

/** Encodes pages of messages, and passes each part of the file to `append`. */
type Writer = (
  pages: AsyncIterable<readonly Message[]>,
  options: { display: Display; partitionCount?: number; append: (parts: BlobPart[]) => void },
) => Promise<void>;

/** The types of a download, by label. */
export const FILE_TYPES = {
  "JSON Lines": {
    extension: "jsonl",
    hint: "Exact keys, values and headers. walrus cli put --json loads this file.",
    write: writeJsonLines,
  },
  XLSX: {
    extension: "xlsx",
    hint: "The columns of the list as text cells, for a spreadsheet.",
    write: writeXlsx,
  },
  CSV: {
    extension: "csv",
    hint: "The columns of the list. A spreadsheet may round long numbers, and a cell that looks " +
      "like a formula gets an apostrophe.",
    write: writeCsv,
  },
} as const satisfies Record<string, { extension: string; hint: string; write: Writer }>;

/** Hands a file to the browser's downloads. */
export function saveFile(name: string, parts: BlobPart[]): void {
  const href = URL.createObjectURL(new Blob(parts, { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { download: name, href }).click();
  globalThis.setTimeout(() => URL.revokeObjectURL(href), SAVE_MS);
}

/** Reads all pages of a view, oldest first. */
export async function* pagesOf(view: View, signal: AbortSignal): AsyncGenerator<MessagePage> {
  await awaitTransactions(view, signal);
  for (let after = "";;) {
    const path = apiPath(["topics", view.topic, "messages"], { ...firstPageQuery(view), after });
    const page = await request<MessagePage>(path, { signal });
    // A transaction that began during the download hides only messages that are newer than it.
    yield { ...page, behindTransaction: [] };
    if (page.isEnd) return;
    after = page.after;
  }
}

/** An open transaction hides the later messages of its partition. @throws if it doesn't end. */
async function awaitTransactions({ partition, topic }: View, signal: AbortSignal): Promise<void> {
  const path = apiPath(["topics", topic, "offsets"], { partition: partition ?? undefined });
  const first = await request<TopicOffsets>(path, { signal });
  const untilMs = Date.now() + TRANSACTION_WAIT.ms;
  for (let listed = first;; listed = await request<TopicOffsets>(path, { signal })) {
    const blocked = first.partitions.find(({ endOffset }, at) =>
      endOffset !== null && (listed.partitions[at]?.lastStableOffset ?? 0) < endOffset
    );
    if (blocked === undefined) return;
    if (Date.now() > untilMs) {
      throw new Error(
        `An open transaction hides later messages of partition ${blocked.partition}. ` +
          "Try again when it has ended: see the page Transactions.",
      );
    }
    await new Promise((resolve) => setTimeout(resolve, TRANSACTION_WAIT.pollMs));
  }
}

async function writeJsonLines(
  ...[pages, { append, partitionCount }]: Parameters<Writer>
): Promise<void> {
  const out = new OutputBuffer({ outBytes: (bytes) => append([bytes.slice()]) });
  for await (const messages of pages) {
    for (const message of messages) {
      writeJsonLine(
        out,
        { ...messageOfJson(message), decoded: message.decoded },
        { isUtf8, partitionCount },
      );
    }
  }
  out.flush();
}

function isUtf8(bytes: Uint8Array): boolean {
  try {
    STRICT_DECODER.decode(bytes);
    return true;
  } catch {
    return false;
  }
}

async function writeCsv(...[pages, { append, display }]: Parameters<Writer>): Promise<void> {
  append([BYTE_ORDER_MARK, csvLine(headOf(display))]);
  for await (const messages of pages) append(messages.map((each) => csvLine(rowOf(each, display))));
}

async function writeXlsx(...[pages, { append, display }]: Parameters<Writer>): Promise<void> {
  async function* rows(): AsyncGenerator<string[]> {
    yield headOf(display).map(xlsxText);
    for await (const messages of pages) {
      for (const message of messages) {
        const row = rowOf(message, display);
        if (row.some(({ length }) => length > CELL_CHARACTERS_MAX)) {
          const { offset, partition } = message;
          throw new Error(
            `The message at offset ${offset} of partition ${partition} has more than the ` +
              `${count(CELL_CHARACTERS_MAX)} characters that a cell can hold. Choose another type.`,
          );
        }
        yield row.map(xlsxText);
      }
    }
  }
  await writeXlsxStream(rows(), { name: "Messages", freezePane: { rows: 1 } })
    .pipeTo(new WritableStream({ write: (bytes) => append([bytes.slice()]) }));
}

/**
 * XLSX writes a character that XML forbids as `_xFFFE_`. The library does so only for control
 * characters, and doesn't protect text that looks like such an escape.
 */
function xlsxText(text: string): string {
  return text.replace(
    /_(?=x[\da-f]{1,4}[_\ufffe\uffff\p{Cs}\p{Cc}])|[\ufffe\uffff\p{Cs}]/giu,
    (unit) => `_x${unit.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0")}_`,
  );
}

function headOf({ columns }: Display): string[] {
  return ["timestamp", "partition", "offset", "key", ...columns, "value", "tombstone"];
}

/** Returns a message's cells in the columns of {@link headOf}. */
function rowOf(message: Message, { columns, keyAs, valueAs }: Display): string[] {
  const { offset, partition, timestamp, value } = message;
  return [
    timestamp ?? "",
    `${partition}`,
    `${offset}`,
    fullText(shown(message, "key", keyAs) ?? "", keyAs),
    ...cellsOf(message, columns, (header) => fullText(header, null)),
    fullText(shown(message, "value", valueAs) ?? "", valueAs),
    value === null ? "yes" : "",
  ];
}

function csvLine(cells: readonly string[]): string {
  // ⛔ A spreadsheet would run a producer's text as a formula.
  const inert = cells.map((cell) =>
    /^\s*[=+\-@]/.test(cell) && Number.isNaN(Number(cell)) ? `'${cell}` : cell
  );
  return `${inert.map((cell) => `"${cell.replaceAll('"', '""')}"`).join()}\r\n`;
}
