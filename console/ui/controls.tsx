/**
 * Shared form controls.
 *
 * @module
 */

import "./controls.css";
import type { InputHTMLAttributes, JSX } from "preact";
import { useEffect, useId, useRef, useState } from "preact/hooks";
import { Icon, type IconName } from "./icons.tsx";
import { useListener } from "./hooks.ts";

/** Time for which the copy button shows its confirmation. */
const CONFIRMATION_MS = 1500;
/** Debounce delay of the search field. */
const DEBOUNCE_MS = 250;

/** A button that shows only an icon. `label` is its accessible name. */
export function IconButton(
  { icon, label, onClick }: { icon: IconName; label: string; onClick: () => void },
): JSX.Element {
  return (
    <button
      type="button"
      class="plain icon-only"
      aria-label={label}
      title={label}
      onClick={onClick}
    >
      <Icon name={icon} />
    </button>
  );
}

/** A single-line text or number input. */
export function Input(
  { onText, ...attributes }: InputHTMLAttributes<HTMLInputElement> & {
    onText: (text: string) => void;
  },
): JSX.Element {
  return (
    <input
      spellcheck={false}
      autocomplete="off"
      {...attributes}
      onInput={({ currentTarget }) => onText(currentTarget.value)}
    />
  );
}

/** A drop-down list. An option is a value, or a pair of a value and its label. */
export function Select<Value extends string>(
  { label, onChange, options, value }: {
    /** Accessible name, for use outside a {@link Field}. */
    label?: string;
    options: readonly (Value | readonly [value: Value, text: string])[];
    value: Value;
    onChange: (value: Value) => void;
  },
): JSX.Element {
  return (
    <select
      aria-label={label}
      value={value}
      onChange={({ currentTarget }) => onChange(currentTarget.value as Value)}
    >
      {options.map((option) => {
        const [value, text] = typeof option === "string" ? [option, option] : option;
        return <option key={value} value={value}>{text}</option>;
      })}
    </select>
  );
}

/** A group of radio buttons. */
export function Choice<T extends string>(
  { label, onChange, options, value }: {
    label: string;
    options: readonly T[];
    value: T;
    onChange: (value: T) => void;
  },
): JSX.Element {
  const name = useId();
  return (
    <div class="choice" role="radiogroup" aria-label={label}>
      {options.map((option) => (
        <label key={option}>
          <input
            type="radio"
            name={name}
            checked={option === value}
            onChange={() => onChange(option)}
          />
          <span>{option}</span>
        </label>
      ))}
    </div>
  );
}

/** A button that copies text to the clipboard. */
export function CopyButton({ text }: { text: string }): JSX.Element {
  const [isCopied, setCopied] = useState(false);
  useEffect(() => {
    if (!isCopied) return;
    const timer = globalThis.setTimeout(() => setCopied(false), CONFIRMATION_MS);
    return () => globalThis.clearTimeout(timer);
  }, [isCopied]);
  const copy = () => {
    if (isSecureContext) {
      void navigator.clipboard.writeText(text).then(() => setCopied(true));
      return;
    }
    // The Clipboard API is available only in secure contexts: HTTPS and localhost.
    const fill = (event: ClipboardEvent) => {
      event.clipboardData!.setData("text/plain", text);
      event.preventDefault();
    };
    document.addEventListener("copy", fill);
    setCopied(document.execCommand("copy"));
    document.removeEventListener("copy", fill);
  };
  return (
    <button type="button" class="plain" onClick={copy}>
      <Icon name={isCopied ? "check" : "copy"} />
      {isCopied ? "Copied" : "Copy"}
    </button>
  );
}

/** A debounced search input. The `/` key focuses it. */
export function SearchField(
  { label, onChange, value }: { label: string; value: string; onChange: (value: string) => void },
): JSX.Element {
  const input = useRef<HTMLInputElement>(null);
  const timer = useRef(0);
  // The callback may change before the debounce timer fires.
  const latest = useRef(onChange);
  latest.current = onChange;
  const [text, setText] = useState(value);
  /**
   * The last text passed to `onChange`. When it comes back as `value`, it must not overwrite newer
   * input.
   */
  const lastReported = useRef(value);
  useEffect(() => {
    if (value !== lastReported.current) {
      lastReported.current = value;
      setText(lastReported.current);
    }
  }, [value]);
  useListener(document, "keydown", (event: KeyboardEvent) => {
    const isTyping = (event.target as HTMLElement).closest("input, textarea, select, dialog");
    if (event.key !== "/" || isTyping !== null) return;
    event.preventDefault();
    input.current?.focus();
  });
  useEffect(() => () => globalThis.clearTimeout(timer.current), []);
  const change = (next: string) => {
    setText(next);
    globalThis.clearTimeout(timer.current);
    const notify = () => {
      lastReported.current = next.trim();
      return latest.current(lastReported.current);
    };
    timer.current = Number(globalThis.setTimeout(notify, DEBOUNCE_MS));
  };
  return (
    <label class="search">
      <Icon name="search" />
      <input
        ref={input}
        type="search"
        aria-label={label}
        placeholder={label}
        value={text}
        spellcheck={false}
        autocomplete="off"
        onInput={(event) => change(event.currentTarget.value)}
      />
      <kbd aria-hidden="true">/</kbd>
    </label>
  );
}
