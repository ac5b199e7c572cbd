/**
 * The toolbar of the message browser.
 *
 * @module
 */

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { SearchField, Select } from "../ui/mod.ts";
import type { Start, View } from "./message_window.ts";

/** Props of {@link Toolbar}. */
export interface ToolbarProps {
  view: View;
  partitionCount: number;
  onChange: (change: Partial<View>) => void;
  onSearch: (text: string) => void;
}

/** Controls for the start position, the partition and the text search. */
export function Toolbar({ onChange, onSearch, partitionCount, view }: ToolbarProps): JSX.Element {
  const { filter, partition, start } = view;
  return (
    <>
      <StartField start={start} onChange={(start) => onChange({ start })} />
      {partitionCount > 1 && (
        <Select
          label="Partition"
          options={[
            ["", "All partitions"],
            ...Array.from(
              { length: partitionCount },
              (_, at) => [`${at}`, `Partition ${at}`] as const,
            ),
          ]}
          value={`${partition ?? ""}`}
          onChange={(text) => onChange({ partition: text === "" ? null : Number(text) })}
        />
      )}
      <SearchField
        label="Search keys, values and headers"
        value={filter}
        onChange={onSearch}
      />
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
  /**
   * The text in the input, and the time that was last passed to `onChange` for it. The input keeps
   * showing this text, because rewriting it would discard a half-typed date.
   */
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
export function localTime(text: string): string {
  const date = new Date(text);
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}
