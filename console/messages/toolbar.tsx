/**
 * The toolbar of the message browser.
 *
 * @module
 */

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Icon, Input, SearchField, Select } from "../ui/mod.ts";
import type { Start, View } from "./message_window.ts";

/** A field condition, with the operators that the API supports. */
const CONDITION = /^[^=!<>]+(=|!=|<=|>=|<|>).+$/s;

/** Props of {@link Toolbar}. */
export interface ToolbarProps {
  view: View;
  partitionCount: number;
  onChange: (change: Partial<View>) => void;
}

/** Controls for the start position, the partition and the filters. */
export function Toolbar({ onChange, partitionCount, view }: ToolbarProps): JSX.Element {
  const { fields, filter, partition, start } = view;
  return (
    <>
      <StartField start={start} onChange={(start) => onChange({ start })} />
      {partitionCount > 1 && (
        <Select
          label="Partition"
          options={[
            ["", "All partitions"],
            ...Array.from({ length: partitionCount }, (_, at) =>
              [`${at}`, `Partition ${at}`] as const),
          ]}
          value={`${partition ?? ""}`}
          onChange={(text) =>
            onChange({ partition: text === "" ? null : Number(text) })}
        />
      )}
      <SearchField
        label="Search keys and values"
        value={filter}
        onChange={(filter) => onChange({ filter })}
      />
      <ConditionField onAdd={(field) => onChange({ fields: [...new Set([...fields, field])] })} />
      {fields.map((field) => (
        <button
          key={field}
          type="button"
          class="chip"
          title="Remove this condition"
          onClick={() => onChange({ fields: fields.filter((other) => other !== field) })}
        >
          {field}
          <Icon name="close" />
        </button>
      ))}
    </>
  );
}

const START_LABELS: readonly (readonly [Start["at"], string])[] = [
  ["newest", "Newest"],
  ["oldest", "Oldest"],
  ["time", "From timestamp"],
  ["offset", "From offset"],
];

function StartField(
  { onChange, start }: { start: Start; onChange: (start: Start) => void },
): JSX.Element {
  /** The selected kind of start, while its timestamp or offset is still missing. */
  const [pending, setPending] = useState<Start["at"] | null>(null);
  const at = pending ?? start.at;
  const choose = (at: Start["at"]) => {
    setPending(at === "time" || at === "offset" ? at : null);
    if (at === "newest" || at === "oldest") onChange({ at });
  };
  const applyStart = (start: Start) => {
    setPending(null);
    onChange(start);
  };
  return (
    <span class="start">
      <Select label="Start position" options={START_LABELS} value={at} onChange={choose} />
      {at === "time" && (
        <TimeField
          time={start.at === "time" ? start.time : ""}
          onChange={(time) => applyStart({ at, time })}
        />
      )}
      {at === "offset" && (
        <input
          type="number"
          min={0}
          placeholder="Offset"
          aria-label="Start offset"
          value={start.at === "offset" ? start.offset : ""}
          onChange={({ currentTarget: { value } }) =>
            value !== "" && applyStart({ at, offset: Math.max(0, Math.floor(Number(value))) })}
        />
      )}
    </span>
  );
}

/** @param time An ISO timestamp, or an empty string if none is set. */
function TimeField(
  { onChange, time }: { time: string; onChange: (time: string) => void },
): JSX.Element {
  /** The input's text, and the time last reported for it. Setting any other text would discard partial input. */
  const [draft, setDraft] = useState({ text: "", time: "" });
  const change = (text: string) => {
    const next = text === "" ? time : new Date(text).toISOString();
    setDraft({ text, time: next });
    if (next !== time) onChange(next);
  };
  return (
    <input
      type="datetime-local"
      step={1}
      max="9999-12-31T23:59:59"
      aria-label="Start time"
      value={time === draft.time ? draft.text : localTime(time)}
      onChange={({ currentTarget }) => change(currentTarget.value)}
    />
  );
}

/** Formats a timestamp for a `datetime-local` input, which has no time zone. */
function localTime(text: string): string {
  const date = new Date(text);
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}

function ConditionField({ onAdd }: { onAdd: (condition: string) => void }): JSX.Element {
  const [text, setText] = useState("");
  const [isInvalid, setInvalid] = useState(false);
  const add = (event: Event) => {
    event.preventDefault();
    const condition = text.trim();
    if (condition === "") return;
    setInvalid(!CONDITION.test(condition));
    if (!CONDITION.test(condition)) return;
    onAdd(condition);
    setText("");
  };
  return (
    <form class="condition" onSubmit={add}>
      <Input
        aria-label="JSON field condition"
        aria-invalid={isInvalid}
        placeholder="field=value"
        title="Filter JSON values by a field, such as level=error or user.age>30. Press Enter to add the condition."
        value={text}
        onText={setText}
      />
    </form>
  );
}
