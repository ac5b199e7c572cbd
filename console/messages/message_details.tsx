/**
 * The detail pane of a message.
 *
 * @module
 */

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { Bytes, Message } from "../api/mod.ts";
import {
  ago,
  bytesText,
  Choice,
  CopyButton,
  count,
  day,
  Icon,
  IconButton,
  timeOfDay,
} from "../ui/mod.ts";
import { JsonTree } from "./json_tree.tsx";
import { linkToMessage } from "./view_query.ts";
import { hexDump, lengthOf, objectOf, preview, truncateText } from "./values.ts";

type Form = "JSON" | "Text" | "Hex";

/** Props of {@link MessageDetails}. */
export interface MessageDetailsProps {
  topic: string;
  message: Message;
  hasPartitions: boolean;
  onClose: () => void;
  /** Called when the user chooses to resend the message. */
  onSend: () => void;
  onFilter: (condition: string) => void;
}

/** Shows a message's timestamp, key, headers and value. */
export function MessageDetails(props: MessageDetailsProps): JSX.Element {
  const { hasPartitions, message, onClose, onFilter, onSend, topic } = props;
  const { headers, key, offset, partition, timestamp, value } = message;
  return (
    <aside class="message-details" aria-label="Message">
      <header>
        <h2>
          <a href={linkToMessage(topic, message)} title="Link to this message">
            Offset {count(offset)}
          </a>
          {hasPartitions && <span class="quiet">· partition {partition}</span>}
        </h2>
        <button type="button" class="plain" onClick={onSend}>
          <Icon name="send" />Resend
        </button>
        <IconButton icon="close" label="Close" onClick={onClose} />
      </header>
      <div class="message-content">
        <dl class="facts">
          <dt>Timestamp</dt>
          <dd>{timestamp === null ? "unknown" : <Timestamp time={timestamp} />}</dd>
          <dt>Key</dt>
          <dd class="mono">
            {key === null ? <span class="quiet">none</span> : preview(key, 1000)}
          </dd>
          {headers.map(({ name, value }, index) => (
            <HeaderFact key={index} name={name} value={value} />
          ))}
        </dl>
        {value === null
          ? <p class="quiet">The value is null. In a compacted topic, this is a tombstone.</p>
          : <Value value={value} onFilter={onFilter} />}
      </div>
    </aside>
  );
}

function HeaderFact({ name, value }: { name: string; value: Bytes | null }): JSX.Element {
  return (
    <>
      <dt class="mono" title="Header">{name}</dt>
      <dd class="mono">{value === null ? "" : preview(value, 1000)}</dd>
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

function Value(
  { onFilter, value }: { value: Bytes; onFilter: (condition: string) => void },
): JSX.Element {
  const json = objectOf(value);
  const forms: Form[] = [
    ...(json === undefined ? [] : ["JSON"] as const),
    ...(typeof value === "string" ? ["Text"] as const : []),
    "Hex",
  ];
  const [requested, setRequested] = useState<Form>("JSON");
  const form = forms.includes(requested) ? requested : forms[0]!;
  return (
    <section class="message-value">
      <div class="bar">
        <Choice label="Show the value as" options={forms} value={form} onChange={setRequested} />
        <span class="quiet">{bytesText(lengthOf(value))}</span>
        {typeof value === "string" && <CopyButton text={value} />}
      </div>
      {form === "JSON" && <JsonTree value={json} onFilter={onFilter} />}
      {form === "Text" && <pre class="text">{truncateText(value as string)}</pre>}
      {form === "Hex" && <pre class="hex">{hexDump(value)}</pre>}
    </section>
  );
}
