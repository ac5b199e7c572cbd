/**
 * The dialog that downloads the result of a search.
 *
 * @module
 */

import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { Message } from "../api/mod.ts";
import { bytesText, Choice, count, counted, Dialog, Field, Notice, Select } from "../ui/mod.ts";
import type { Display } from "./columns.ts";
import { FILE_TYPES, pagesOf, saveFile } from "./download.ts";
import type { MessageWindow, Start, View } from "./message_window.ts";
import { omissionsOf, omissionTexts } from "./omissions.ts";

/**
 * A download ends with the page that reaches this size, because the browser holds the file in
 * memory.
 */
const FILE_BYTES_MAX = 100_000_000;
const TYPE_NAMES = Object.keys(FILE_TYPES) as readonly (keyof typeof FILE_TYPES)[];

/**
 * Saves the listed messages, or reads and saves all that match. Closing the dialog cancels the
 * download.
 */
export function DownloadDialog({ display, onClose, partitionCount, view, window }: {
  partitionCount: number;
  view: View;
  display: Display;
  window: MessageWindow;
  onClose: () => void;
}): JSX.Element {
  const [scope, setScope] = useState<"listed" | "all">("listed");
  const [type, setType] = useState<keyof typeof FILE_TYPES>("JSON Lines");
  const [progress, setProgress] = useState("");
  const [closed] = useState(() => new AbortController());
  useEffect(() => () => closed.abort(), []);
  const { extension, hint, write } = FILE_TYPES[type];
  // The list also loads the messages before its start position, as their context.
  const listed = window.messages.filter((message) => !isBefore(view.start, message));
  const sizeLimit = bytesText(FILE_BYTES_MAX);
  const download = async () => {
    const parts: BlobPart[] = [];
    let bytes = 0;
    let saved = 0;
    let scanned = 0;
    let omissions = omissionsOf([]);
    const warnings: string[] = [];
    async function* pages(): AsyncGenerator<readonly Message[]> {
      const all = scope === "all"
        ? pagesOf(view, closed.signal)
        : [{ ...window.omissions, messages: listed, scanned: window.scanned }];
      for await (const page of all) {
        if (bytes >= FILE_BYTES_MAX && page.messages.length > 0) {
          warnings.push(`it reached ${sizeLimit}. For all messages, use a command from Share`);
          break;
        }
        omissions = omissionsOf([omissions, page]);
        yield page.messages;
        saved += page.messages.length;
        scanned += page.scanned;
        setProgress(`${count(saved)} found in ${counted(scanned, "message")}.`);
      }
    }
    const append = (next: BlobPart[]) => {
      const part = new Blob(next);
      parts.push(part);
      bytes += part.size;
    };
    await write(pages(), { append, display, partitionCount });
    if (closed.signal.aborted) return;
    saveFile(`${view.topic}.${extension}`, parts);
    // Without a filter, the file has the bytes of an undecoded message.
    warnings.unshift(...omissionTexts({ ...omissions, ...!window.isFiltered && { undecoded: 0 } }));
    if (warnings.length > 0) throw new Error(`The file is incomplete: ${warnings.join("; ")}.`);
    onClose();
  };
  const hasStart = view.start.at === "offset" || view.start.at === "time";
  const from = hasStart ? "the start position" : "the oldest";
  const inList = hasStart ? `in the list, from ${from}` : "in the list";
  return (
    <Dialog
      title="Download messages"
      action="Download"
      isCancellable
      onClose={onClose}
      onSubmit={download}
    >
      <Field label="Messages">
        <Select
          options={[
            ["listed", `The ${counted(listed.length, "message")} ${inList}`],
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
        <Choice label="File type" options={TYPE_NAMES} value={type} onChange={setType} />
        <small>{hint}</small>
      </div>
      {progress !== "" && <Notice>{progress}</Notice>}
    </Dialog>
  );
}

function isBefore(start: Start, { offset, timestamp }: Message): boolean {
  if (start.at === "offset") return offset < start.offset;
  return start.at === "time" && Date.parse(timestamp ?? "") < Date.parse(start.time);
}
