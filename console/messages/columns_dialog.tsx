/**
 * The dialog that selects the columns and formats of the message list.
 *
 * @module
 */

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { Message } from "../api/mod.ts";
import { Dialog, Field, Select } from "../ui/mod.ts";
import { type Display, HEADER_PREFIX, namesIn } from "./columns.ts";
import { type Format, FORMATS } from "./decoding.ts";

/** Offers the fields and headers of the listed messages as columns. */
export function ColumnsDialog({ display, messages, onChange, onClose }: {
  display: Display;
  messages: readonly Message[];
  onChange: (display: Display) => void;
  onClose: () => void;
}): JSX.Element {
  const [draft, setDraft] = useState(display);
  const { columns } = draft;
  const [offered] = useState(() => {
    const { fields, headers } = namesIn(messages);
    return [...new Set([...fields, ...headers.map((name) => HEADER_PREFIX + name), ...columns])];
  });
  const toggle = (column: string) =>
    setDraft({
      ...draft,
      columns: columns.includes(column)
        ? columns.filter((other) => other !== column)
        : [...columns, column],
    });
  const apply = () => {
    onChange(draft);
    onClose();
  };
  return (
    <Dialog title="Columns" action="Apply" onClose={onClose} onSubmit={apply}>
      <fieldset class="column-choices">
        <legend>JSON fields and headers</legend>
        {offered.map((column) => (
          <label key={column} class="mono">
            <input
              type="checkbox"
              checked={columns.includes(column)}
              onChange={() => toggle(column)}
            />
            {column}
          </label>
        ))}
        {offered.length === 0 && <p class="quiet">The listed messages have none.</p>}
      </fieldset>
      <div class="side-by-side">
        {([["keyAs", "Show keys as"], ["valueAs", "Show values as"]] as const).map((
          [name, label],
        ) => (
          <Field key={name} label={label}>
            <Select<Format | "">
              options={[["", "Automatic"], ...FORMATS]}
              value={draft[name] ?? ""}
              onChange={(format) => setDraft({ ...draft, [name]: format || null })}
            />
          </Field>
        ))}
      </div>
    </Dialog>
  );
}
