/**
 * Form rows for the settings of a topic or a queue.
 *
 * @module
 */

import "./setting_rows.css";
import type { ComponentChildren, JSX } from "preact";
import { amountOf } from "../../server/common/setting_units.ts";
import type { Setting } from "../api/mod.ts";
import { Input, Select } from "./controls.tsx";
import { bytesText, durationText } from "./format.ts";

/** Unsaved values by setting name. `null` resets a setting to its default. */
export type SettingEdits = Readonly<Record<string, string | null>>;

/** Renders one editor for each setting. Overridden and unsaved values are marked. */
export function SettingRows({ edits, isReadOnly: isFormReadOnly = false, onEdits, settings }: {
  isReadOnly?: boolean;
  settings: readonly Setting[];
  edits: SettingEdits;
  onEdits: (edits: SettingEdits) => void;
}): JSX.Element {
  const rows = settings.map((setting) => {
    const { description, isOverridden, name } = setting;
    const isReadOnly = isFormReadOnly || setting.isReadOnly;
    const { [name]: edit, ...others } = edits;
    const change = (text: string | null) =>
      onEdits(text === setting.value ? others : { ...others, [name]: text });
    const note = isOverridden && !isReadOnly && edit !== null && (
      <button
        type="button"
        class="plain"
        onClick={() => change(null)}
      >
        Use default: {settingText(setting, setting.default)}
      </button>
    );
    const mark = edit !== undefined ? "unsaved" : isOverridden ? "changed" : null;
    return (
      <SettingRow key={name} name={name} description={description} mark={mark}>
        <Editor
          setting={{ ...setting, isReadOnly }}
          value={edit === undefined ? setting.value : edit ?? setting.default}
          onChange={change}
        />
        {edit !== undefined && <small>Now: {settingText(setting, setting.value)}</small>}
        {note}
      </SettingRow>
    );
  });
  return <>{rows}</>;
}

/** Lays out a name, its editor and its description. */
export function SettingRow({ children, description, mark, name }: {
  name: string;
  description: string;
  mark: "changed" | "unsaved" | null;
  children: ComponentChildren;
}): JSX.Element {
  return (
    <div class="setting">
      <span>
        <span class="name mono">{name}</span>
        {mark !== null && <span class={`badge ${mark}`}>{mark}</span>}
      </span>
      <span class="editor">{children}</span>
      <span class="quiet">{description}</span>
    </div>
  );
}

function Editor(
  { onChange, setting, value }: {
    setting: Setting;
    value: string;
    onChange: (text: string) => void;
  },
): JSX.Element {
  const { choices, isReadOnly, name } = setting;
  if (isReadOnly) return <span class="fixed">{settingText(setting, value)}</span>;
  if (choices !== null) {
    const options = [...new Set([...choices, value])].map((text) =>
      [text, text || "none"] as const
    );
    return <Select label={name} options={options} value={value} onChange={onChange} />;
  }
  return (
    <span class="setting-value">
      <Input aria-label={name} value={value} onText={onChange} />
      {setting.unit !== null && <small>{settingText(setting, value)}</small>}
    </span>
  );
}

/** Formats a setting's value with its unit: `7 days`, `1.1 GB`. */
export function settingText({ unit }: Setting, value: string): string {
  if (unit === null) return value || "none";
  const amount = amountOf(value, unit);
  if (Number.isNaN(amount)) return unit === "milliseconds" ? "such as 7d" : "such as 10GiB";
  if (amount < 0 || amount > Number.MAX_SAFE_INTEGER) return "no limit";
  return unit === "milliseconds" ? durationText(amount) : bytesText(amount);
}
