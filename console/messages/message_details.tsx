/**
 * The detail pane of a message.
 *
 * @module
 */

import type { JSX } from "preact";
import { useMemo, useState } from "preact/hooks";
import { type Bytes, mayWork, type Message, useMay } from "../api/mod.ts";
import { RedriveButtons, sourceQueueOf } from "../dead_letters/mod.ts";
import {
  ago,
  bytesText,
  Choice,
  CopyButton,
  count,
  day,
  Icon,
  IconButton,
  Select,
  timeOfDay,
} from "../ui/mod.ts";
import type { Display } from "./columns.ts";
import { messageCommands } from "./commands.ts";
import {
  decode,
  escapeControls,
  type Format,
  formatsOf,
  fullText,
  isBinary,
  literalOf,
  preview,
} from "./decoding.ts";
import { saveFile } from "./download.ts";
import { CONDITION_CHARACTERS_MAX } from "./filters.tsx";
import { JsonTree } from "./json_tree.tsx";
import type { View } from "./message_window.ts";
import { ShareDialog } from "./share_dialog.tsx";
import { linkToMessage } from "./view_query.ts";
import { firstBytes, hexDump, lengthOf, orderedObjectOf, truncateText } from "./values.ts";
import { SchemaLink } from "./schema_link.tsx";
import type { DecodedParts } from "../../server/protocols/http/api.ts";

/** Maximum number of characters shown of a key or a header. */
const FACT_CHARACTERS_MAX = 1000;

/** Props of {@link MessageDetails}. */
export interface MessageDetailsProps {
  view: View;
  display: Display;
  message: Message;
  hasPartitions: boolean;
  onClose: () => void;
  /** Called when the user chooses to resend the message. */
  onSend: () => void;
  onFilter: (change: Partial<View>) => void;
}

/** Shows a message's timestamp, key, headers and value. */
export function MessageDetails(props: MessageDetailsProps): JSX.Element {
  const { display, hasPartitions, message, onClose, onFilter, onSend, view } = props;
  const { topic } = view;
  const { decoded, headers, key, offset, partition, timestamp, value } = message;
  const may = useMay();
  const [isSharing, setSharing] = useState(false);
  const queue = sourceQueueOf(topic, message);
  const fileName = `${topic}-${partition}-${offset}`;
  return (
    <aside class="message-details" aria-label="Message">
      <header>
        <h2>
          <a href={linkToMessage(topic, message)} title="Link to this message">
            Offset {count(offset)}
          </a>
          {hasPartitions && <span class="quiet">· partition {partition}</span>}
        </h2>
        <IconButton icon="close" label="Close" onClick={onClose} />
      </header>
      <div class="message-content">
        <div class="message-actions">
          <button type="button" onClick={() => setSharing(true)}>
            <Icon name="link" />Share
          </button>
          <button
            type="button"
            title="Save the key, value and headers as JSON"
            onClick={() => saveFile(`${fileName}.json`, [`${JSON.stringify(message, null, 2)}\n`])}
          >
            <Icon name="download" />Download
          </button>
          {queue !== null
            ? mayWork(may, queue) && (
              <RedriveButtons key={offset} queue={queue} topic={topic} offset={offset} />
            )
            : may("write", "topic", topic) && (
              <button type="button" onClick={onSend}>
                <Icon name="send" />Resend
              </button>
            )}
        </div>
        <dl class="facts">
          <dt>Timestamp</dt>
          <dd>{timestamp === null ? "unknown" : <Timestamp time={timestamp} />}</dd>
          <Fact
            name="Key"
            bytes={key}
            json={decoded?.key?.json}
            preferred={display.keyAs}
            onFilter={(key) => onFilter({ key })}
          />
          <SchemaLink name="Key schema" decoded={decoded?.key} topic={topic} />
          <SchemaLink name="Value schema" decoded={decoded?.value} topic={topic} />
          {headers.map(({ name, value }, index) => (
            <Fact
              key={`${index} ${name}`}
              name={name}
              bytes={value}
              isHeader
              onFilter={(text) => onFilter({ headers: [...view.headers, `${name}=${text}`] })}
            />
          ))}
        </dl>
        {value === null
          ? <p class="quiet">The value is null. In a compacted topic, this is a tombstone.</p>
          : (
            <Value
              value={value}
              decoded={decoded?.value}
              preferred={display.valueAs}
              fileName={fileName}
              onFilter={(field) => onFilter({ fields: [...view.fields, field] })}
            />
          )}
      </div>
      {isSharing && (
        <ShareDialog
          title="Share this message"
          link={linkToMessage(topic, message)}
          commandsOf={(connection) => messageCommands(connection, { message, topic })}
          onClose={() => setSharing(false)}
        />
      )}
    </aside>
  );
}

/** Shows the key or a header. */
function Fact({ bytes, isHeader = false, json, name, onFilter, preferred = null }: {
  name: string;
  bytes: Bytes | null;
  isHeader?: boolean;
  json?: string | undefined;
  preferred?: Format | null;
  onFilter: (literal: string) => void;
}): JSX.Element {
  const [chosen, setChosen] = useState<Format | "JSON" | null>(null);
  const term = isHeader ? <dt class="mono" title="Header">{name}</dt> : <dt>{name}</dt>;
  if (bytes === null) {
    return (
      <>
        {term}
        <dd class="mono quiet">none</dd>
      </>
    );
  }
  const wanted = chosen ?? preferred ?? "JSON";
  const isJson = wanted === "JSON" && json !== undefined;
  const { format } = decode(bytes, wanted === "JSON" ? null : wanted);
  const literal = literalOf(bytes);
  const canFilter = /^[^=]+$/.test(name) && name.length + literal.length < CONDITION_CHARACTERS_MAX;
  return (
    <>
      {term}
      <dd class="fact">
        <span class="mono">
          {isJson
            ? preview(json, FACT_CHARACTERS_MAX)
            : preview(bytes, FACT_CHARACTERS_MAX, { format })}
        </span>
        {(isBinary(bytes) || format !== "Text") && (
          <Select
            label={`Show ${name} as`}
            options={[...json === undefined ? [] : ["JSON"] as const, ...formatsOf(bytes)]}
            value={isJson ? "JSON" : format}
            onChange={setChosen}
          />
        )}
        {canFilter && (
          <IconButton
            icon="search"
            label={`Find messages with this ${isHeader ? name : "key"}`}
            onClick={() => onFilter(literal)}
          />
        )}
      </dd>
    </>
  );
}

function Timestamp({ time }: { time: string }): JSX.Element {
  const date = new Date(time);
  return (
    <time dateTime={time} title={time}>
      {day(date, new Date())}, {timeOfDay(date)} <span class="quiet">· {ago(time)}</span>
    </time>
  );
}

function Value({ decoded, fileName, onFilter, preferred, value }: {
  decoded: DecodedParts["value"];
  value: Bytes;
  preferred: Format | null;
  fileName: string;
  onFilter: (condition: string) => void;
}): JSX.Element {
  const json = useMemo(() => orderedObjectOf(decoded?.json ?? decode(value).text), [
    decoded,
    value,
  ]);
  const forms = [
    ...(json ?? decoded?.json) === undefined ? [] : ["JSON"] as const,
    ...formatsOf(value).filter((format) => format !== "Schema" || decoded?.json === undefined),
  ];
  const [requested, setRequested] = useState<Format | "JSON" | null>(null);
  const form =
    ([requested, preferred, "JSON"] as const).find((form) => form && forms.includes(form)) ??
      decode(value).format;
  const content = form === "JSON" ? decoded?.json ?? value : value;
  const { format, text } = decode(content, form === "JSON" ? null : form);
  const copied = useMemo(() => fullText(content, format), [content, format]);
  const extension = isBinary(value) ? "bin" : json === undefined ? "txt" : "json";
  return (
    <section class="message-value">
      <div class="bar">
        <Choice label="Show the value as" options={forms} value={form} onChange={setRequested} />
        <span class="quiet">{bytesText(lengthOf(value))}</span>
        <span class="actions">
          <CopyButton text={copied} />
          <button
            type="button"
            class="plain"
            onClick={() =>
              saveFile(`${fileName}-value.${extension}`, [firstBytes(value, Infinity)])}
          >
            <Icon name="download" />Save value
          </button>
        </span>
      </div>
      {form === "JSON" && json !== undefined
        ? <JsonTree value={json} onFilter={onFilter} />
        : form !== "Hex" && <pre class="text">{escapeControls(truncateText(text))}</pre>}
      {form === "Schema" && decoded === undefined && (
        <p class="quiet">To decode it, start the nodes with --schema-registry.</p>
      )}
      {(form === "Hex" || form === "Schema") && <pre class="hex">{hexDump(value)}</pre>}
    </section>
  );
}
