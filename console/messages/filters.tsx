/**
 * The filters of the message browser: a button and a dialog for each kind, and a chip for each
 * active filter.
 *
 * @module
 */

import type { JSX } from "preact";
import { useId, useState } from "preact/hooks";
import type { Message } from "../api/mod.ts";
import { day, Dialog, Field, Icon, Input, Select, timeOfDay } from "../ui/mod.ts";
import { conditionOf, namesIn } from "./columns.ts";
import type { View } from "./message_window.ts";
import { localTime } from "./toolbar.tsx";

/** Maximum length of a condition that the API accepts. */
export const CONDITION_CHARACTERS_MAX = 1000;
const OPERATORS = ["=", "!=", "<", "<=", ">", ">="] as const;
const RECENT_MINUTES = { "Last 5 minutes": 5, "Last hour": 60, "Last 24 hours": 1440 } as const;
const LITERAL_HINT = "text, a number, a UUID, or bytes such as 0x00ff";

interface FiltersProps {
  view: View;
  /** The listed messages, whose names are suggested. */
  messages: readonly Message[];
  onChange: (change: Partial<View>) => void;
}

type FilterDialogProps = FiltersProps & { onClose: () => void };

const DIALOGS = {
  "Key": KeyDialog,
  "Header": HeaderDialog,
  "JSON field": FieldDialog,
  "Time range": RangeDialog,
} as const;

/** Shows the buttons that add a filter. */
export function FilterButtons(props: FiltersProps): JSX.Element {
  const [open, setOpen] = useState<keyof typeof DIALOGS | null>(null);
  const Open = open && DIALOGS[open];
  const apply = (change: Partial<View>) => {
    props.onChange(change);
    setOpen(null);
  };
  return (
    <div class="filter-buttons" role="group" aria-label="Filter by">
      <span class="quiet">Filter by</span>
      {(Object.keys(DIALOGS) as (keyof typeof DIALOGS)[]).map((name) => (
        <button
          key={name}
          type="button"
          onClick={() => setOpen(name)}
        >
          <Icon name="plus" />
          {name}
        </button>
      ))}
      {Open && <Open {...props} onChange={apply} onClose={() => setOpen(null)} />}
    </div>
  );
}

/** Shows the active filters. Clicking one removes it. */
export function FilterChips({ onChange, view }: Omit<FiltersProps, "messages">): JSX.Element {
  const { fields, headers, key, since, until } = view;
  const chip = (text: string, removal: Partial<View>) => (
    <button
      key={text}
      type="button"
      class="chip"
      title="Remove this filter"
      onClick={() => onChange(removal)}
    >
      <span>{text}</span>
      <Icon name="close" />
    </button>
  );
  return (
    <div class="chips">
      {key !== "" && chip(`key ${key}`, { key: "" })}
      {headers.map((header, at) => chip(`header ${header}`, { headers: headers.toSpliced(at, 1) }))}
      {fields.map((field, at) => chip(field, { fields: fields.toSpliced(at, 1) }))}
      {since !== "" && chip(`since ${timeText(since)}`, { since: "" })}
      {until !== "" && chip(`until ${timeText(until)}`, { until: "" })}
    </div>
  );
}

function timeText(time: string): string {
  const date = new Date(time);
  return `${day(date, new Date())} ${timeOfDay(date).replace(".000", "")}`;
}

function KeyDialog({ onChange, onClose, view }: FilterDialogProps): JSX.Element {
  const [key, setKey] = useState(view.key);
  return (
    <Dialog
      title="Filter by key"
      action="Search"
      onClose={onClose}
      onSubmit={() => onChange({ key })}
    >
      <Field label="Key" hint={`The entire key: ${LITERAL_HINT}.`}>
        <Input class="mono" autofocus required value={key} onText={setKey} />
      </Field>
    </Dialog>
  );
}

function HeaderDialog({ messages, onChange, onClose, view }: FilterDialogProps): JSX.Element {
  const [name, setName] = useState("");
  const [value, setValue] = useState("");
  const apply = () => {
    if (name.includes("=")) throw new Error("A header's name can't contain =.");
    onChange({ headers: [...view.headers, value === "" ? name : `${name}=${value}`] });
  };
  return (
    <Dialog title="Filter by header" action="Search" onClose={onClose} onSubmit={apply}>
      <NameField
        label="Name"
        suggest={() => namesIn(messages).headers}
        value={name}
        onText={setName}
      />
      <Field
        label="Value"
        hint={`The entire value: ${LITERAL_HINT}. Leave it empty for any value.`}
      >
        <Input class="mono" value={value} onText={setValue} />
      </Field>
    </Dialog>
  );
}

function FieldDialog({ messages, onChange, onClose, view }: FilterDialogProps): JSX.Element {
  const [path, setPath] = useState("");
  const [operator, setOperator] = useState<typeof OPERATORS[number]>("=");
  const [value, setValue] = useState("");
  const apply = () => {
    if (/[=!<>]/.test(path)) throw new Error("A field's name can't contain =, !, < or >.");
    onChange({ fields: [...view.fields, conditionOf(path.trim(), operator, value)] });
  };
  return (
    <Dialog title="Filter by JSON field" action="Search" onClose={onClose} onSubmit={apply}>
      <div class="side-by-side field-condition">
        <NameField
          label="Field"
          suggest={() => namesIn(messages).fields}
          value={path}
          onText={setPath}
        />
        <Field label="Operator">
          <Select options={OPERATORS} value={operator} onChange={setOperator} />
        </Field>
        <Field label="Value">
          <Input class="mono" value={value} onText={setValue} />
        </Field>
      </div>
      <small class="quiet">
        Write nested fields as user.id. In an array, items.sku matches any element, and items.0.sku
        the first.
      </small>
    </Dialog>
  );
}

function NameField({ label, suggest, ...input }: {
  label: string;
  suggest: () => string[];
  value: string;
  onText: (text: string) => void;
}): JSX.Element {
  const id = useId();
  const [names] = useState(suggest);
  return (
    <Field label={label}>
      <Input class="mono" autofocus required list={id} {...input} />
      <datalist id={id}>{names.map((name) => <option key={name} value={name} />)}</datalist>
    </Field>
  );
}

function RangeDialog({ onChange, onClose, view }: FilterDialogProps): JSX.Element {
  const [since, setSince] = useState(view.since && localTime(view.since));
  const [until, setUntil] = useState(view.until && localTime(view.until));
  const iso = (time: string | number) => time === "" ? "" : new Date(time).toISOString();
  const apply = () => {
    if (Date.parse(since) >= Date.parse(until)) {
      throw new Error("The range is empty. Choose a later end.");
    }
    onChange({ since: iso(since), until: iso(until) });
  };
  const input = { type: "datetime-local", step: 1, max: "9999-12-31T23:59:59" } as const;
  const { timeZone } = Intl.DateTimeFormat().resolvedOptions();
  return (
    <Dialog title="Filter by time range" action="Search" onClose={onClose} onSubmit={apply}>
      <div class="chips">
        {Object.entries(RECENT_MINUTES).map(([label, minutes]) => (
          <button
            key={label}
            type="button"
            onClick={() => onChange({ since: iso(Date.now() - minutes * 60_000), until: "" })}
          >
            {label}
          </button>
        ))}
      </div>
      <Field label="Since">
        <Input {...input} autofocus value={since} onText={setSince} />
      </Field>
      <Field label="Until" hint={`Either time may be empty. The time zone is ${timeZone}.`}>
        <Input {...input} value={until} onText={setUntil} />
      </Field>
    </Dialog>
  );
}
