/**
 * The message list, with one row per message.
 *
 * @module
 */

import type { JSX } from "preact";
import { useMemo } from "preact/hooks";
import type { Bytes, Message } from "../api/mod.ts";
import { count, day, timeOfDay, VirtualTable } from "../ui/mod.ts";
import { cellsOf, type Display } from "./columns.ts";
import { decode, type Format, preview, shown } from "./decoding.ts";
import type { Direction, MessageWindow } from "./message_window.ts";
import { objectOf } from "./values.ts";
import { repeatedNameIn } from "../../world/exact_json.ts";

const ROW_HEIGHT_PX = 28;
const KEY_CHARACTERS = 60;
/** The key column is as wide as the longest of this many keys. */
const MEASURED_KEYS = 200;

/** Props of {@link MessageList}. */
export interface MessageListProps {
  window: MessageWindow;
  display: Display;
  hasPartitions: boolean;
  /** The message shown in the detail pane. */
  selected: Message | null;
  onChoose: (message: Message) => void;
  isAtEnd: boolean;
  onScrolled: (isAtEnd: boolean) => void;
}

/** Renders the loaded messages in a virtualized table, with keyboard navigation. */
export function MessageList(props: MessageListProps): JSX.Element {
  const { selected, hasPartitions, isAtEnd, onChoose, onScrolled, window } = props;
  const { base, messages } = window;
  const { columns, keyAs, valueAs } = props.display;
  const now = new Date();
  const hasKeys = messages.some(({ key }) => key !== null);
  const keyLength = useMemo(
    () =>
      Math.max(
        0,
        ...messages.slice(-MEASURED_KEYS).map((message) =>
          preview(shown(message, "key", keyAs) ?? "", KEY_CHARACTERS, { format: keyAs }).length
        ),
      ),
    [messages, keyAs],
  );
  const oldest = messages[0]?.timestamp ?? null;
  const showsDates = oldest !== null && !isSameDay(new Date(oldest), now);
  const index = selected === null
    ? -1
    : messages.findIndex((message) => isSameMessage(message, selected));
  const move = (event: KeyboardEvent) => {
    const step = { ArrowDown: 1, j: 1, ArrowUp: -1, k: -1 }[event.key];
    if (step === undefined || event.ctrlKey || event.metaKey || messages.length === 0) return;
    event.preventDefault();
    const next = index < 0 ? messages.length - 1 : index + step;
    const message = messages[Math.min(Math.max(next, 0), messages.length - 1)];
    if (message !== undefined) onChoose(message);
  };
  const load = (direction: Direction) => {
    void window.load(direction);
  };
  return (
    <div
      class={showsDates ? "message-list has-days" : "message-list"}
      style={{ "--columns": columns.length, "--key-length": keyLength }}
    >
      <VirtualTable
        label="Messages"
        head={
          <div class="message-row head" role="row">
            <span role="columnheader" class="time">Time</span>
            {hasPartitions && <span role="columnheader" class="number partition">Part.</span>}
            <span role="columnheader" class="number offset">Offset</span>
            {hasKeys && <span role="columnheader" class="key">Key</span>}
            {columns.map((column) => (
              <span key={column} role="columnheader" class="column" title={column}>{column}</span>
            ))}
            <span role="columnheader" class="value">Value</span>
          </div>
        }
        count={messages.length}
        rowHeight={ROW_HEIGHT_PX}
        growing={{ base, isAtEnd, onScrolled }}
        choice={{
          selected: index < 0 ? null : index,
          selectedId: index < 0 ? undefined : idOf(messages[index]!),
          onKeyDown: move,
        }}
        onNear={(edge) => load(edge === "top" ? "older" : "newer")}
        row={(at) => {
          const message = messages[at]!;
          return (
            <div
              key={idOf(message)}
              id={idOf(message)}
              class="message-row"
              role="row"
              aria-rowindex={at + 2}
              aria-selected={at === index}
              onClick={() => onChoose(message)}
            >
              <Time time={message.timestamp} now={now} showsDate={showsDates} />
              {hasPartitions && (
                <span role="gridcell" class="number partition">{message.partition}</span>
              )}
              <span role="gridcell" class="number offset">{count(message.offset)}</span>
              {hasKeys && (
                <span role="gridcell" class="key">
                  {message.key === "" && <i>empty</i>}
                  {message.key !== null &&
                    preview(shown(message, "key", keyAs)!, KEY_CHARACTERS, { format: keyAs })}
                </span>
              )}
              <Cells message={message} columns={columns} />
              <span role="gridcell" class="value">
                <ValuePreview value={shown(message, "value", valueAs)} format={valueAs} />
              </span>
            </div>
          );
        }}
      />
    </div>
  );
}

function Cells(
  { columns, message }: { message: Message; columns: readonly string[] },
): JSX.Element {
  const cells = useMemo(
    () =>
      cellsOf(message, columns).map((text) => preview(text, CHARACTERS_MAX, { format: "Text" })),
    [message, JSON.stringify(columns)],
  );
  return (
    <>
      {cells.map((text, at) => (
        <span key={at} role="gridcell" class="column" title={text}>{text}</span>
      ))}
    </>
  );
}

function Time(
  { now, showsDate, time }: { now: Date; showsDate: boolean; time: string | null },
): JSX.Element {
  if (time === null) return <span role="gridcell" class="time">–</span>;
  const date = new Date(time);
  return (
    <span role="gridcell" class="time">
      {(showsDate || !isSameDay(date, now)) && <span class="day">{day(date, now)}</span>}
      {timeOfDay(date)}
    </span>
  );
}

function isSameDay(a: Date, b: Date): boolean {
  return a.toDateString() === b.toDateString();
}

/** Whether two messages have the same partition and offset. */
export function isSameMessage(a: Message, b: Message): boolean {
  return a.offset === b.offset && a.partition === b.partition;
}

function idOf({ offset, partition }: Message): string {
  return `message-${partition}-${offset}`;
}

/** Maximum length of a preview. It fills the widest screens. */
const CHARACTERS_MAX = 400;
/** Longer values are shown as plain text, because parsing them for each row is too slow. */
const PARSED_CHARACTERS_MAX = 20_000;
const FIELDS_MAX = 20;

/** A one-line preview of a value. For a JSON object, it shows the fields without quotes. */
function ValuePreview(
  { format, value }: { value: Bytes | null; format: Format | null },
): JSX.Element {
  if (value === null) return <i>no value</i>;
  if (value === "") return <i>empty</i>;
  const { text } = decode(value, format);
  const json = text.length <= PARSED_CHARACTERS_MAX ? objectOf(text) : undefined;
  // Parsing would hide `{}`, sort numeric names, and drop a repeated one.
  if (
    json === undefined || Array.isArray(json) || /^\s*\{\s*\}|"\d+"\s*:/.test(text) ||
    repeatedNameIn(text) !== null
  ) {
    return <>{preview(value, CHARACTERS_MAX, { format })}</>;
  }
  return (
    <>
      {Object.entries(json).slice(0, FIELDS_MAX).map(([name, member]) => (
        <span key={name} class="preview-field">
          <span class="json-name">{name}</span>
          {typeof member === "string" ? member.slice(0, CHARACTERS_MAX) : JSON.stringify(member)}
        </span>
      ))}
    </>
  );
}
