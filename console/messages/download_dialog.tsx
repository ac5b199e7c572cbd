/**
 * The dialog that downloads the result of a search.
 *
 * @module
 */

import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { bytesText, Choice, count, counted, Dialog, Field, Notice, Select } from "../ui/mod.ts";
import type { Display } from "./columns.ts";
import { csvHead, csvRow, pagesOf, saveFile } from "./download.ts";
import type { MessageWindow, View } from "./message_window.ts";

/**
 * A download ends with the page that reaches this size, because the browser holds the file in
 * memory.
 */
const FILE_BYTES_MAX = 100_000_000;
const FILE_TYPES = ["JSON Lines", "CSV"] as const;

/**
 * Saves the listed messages, or reads and saves all that match. Closing the dialog cancels the
 * download.
 */
export function DownloadDialog({ display, onClose, view, window }: {
  view: View;
  display: Display;
  window: MessageWindow;
  onClose: () => void;
}): JSX.Element {
  const [scope, setScope] = useState<"listed" | "all">("listed");
  const [type, setType] = useState<typeof FILE_TYPES[number]>("JSON Lines");
  const [progress, setProgress] = useState("");
  const [closed] = useState(() => new AbortController());
  useEffect(() => () => closed.abort(), []);
  const isCsv = type === "CSV";
  const sizeLimit = bytesText(FILE_BYTES_MAX);
  const download = async () => {
    const parts: BlobPart[] = isCsv ? [csvHead(display)] : [];
    let bytes = 0;
    let saved = 0;
    let scanned = 0;
    let warning = "";
    for await (const page of scope === "all" ? pagesOf(view, closed.signal) : [window]) {
      if (bytes >= FILE_BYTES_MAX && page.messages.length > 0) {
        warning = `it reached ${sizeLimit}. For all messages, use a command from Share`;
        break;
      }
      if (page.unreadable.length > 0) warning = "some record batches are corrupt or too large";
      if (page.trimmed?.length) warning = "some messages were deleted before they were read";
      if (page.untested) warning = "some messages are too large for a condition";
      if (page.undecoded && window.isFiltered) {
        warning = "the search could not decode some messages";
      }
      const part = new Blob(
        page.messages.map((each) => isCsv ? csvRow(each, display) : `${JSON.stringify(each)}\n`),
      );
      parts.push(part);
      bytes += part.size;
      saved += page.messages.length;
      scanned += page.scanned;
      setProgress(`${count(saved)} found in ${counted(scanned, "message")}.`);
    }
    saveFile(`${view.topic}.${isCsv ? "csv" : "jsonl"}`, parts);
    if (warning !== "") throw new Error(`The file is incomplete, because ${warning}.`);
    onClose();
  };
  const from = view.start.at === "offset" || view.start.at === "time"
    ? "the start position"
    : "the oldest";
  return (
    <Dialog title="Download messages" action="Download" onClose={onClose} onSubmit={download}>
      <Field label="Messages">
        <Select
          options={[
            ["listed", `The ${counted(window.messages.length, "message")} in the list`],
            [
              "all",
              `All ${window.isFiltered ? "matches" : "messages"} from ${from}, up to ${sizeLimit}`,
            ],
          ]}
          value={scope}
          onChange={setScope}
        />
      </Field>
      <div class="field">
        <span>File type</span>
        <Choice label="File type" options={FILE_TYPES} value={type} onChange={setType} />
        <small>
          {isCsv
            ? "The columns of the list, for a spreadsheet."
            : "One message per line, with its exact key, value and headers."}
        </small>
      </div>
      {progress !== "" && <Notice>{progress}</Notice>}
    </Dialog>
  );
}
