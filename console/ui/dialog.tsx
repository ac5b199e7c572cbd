/**
 * Modal dialogs and form fields.
 *
 * @module
 */

import "./dialog.css";
import type { ComponentChildren, JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { apiPath, asRequestError, request } from "../api/mod.ts";
import { Icon } from "./icons.tsx";
import { Notice } from "./notices.tsx";
import { go, linkTo } from "./route.ts";

/** Props of {@link Dialog}. */
export interface DialogProps {
  title: string;
  /** Label of the submit button. */
  action: string;
  isDangerous?: boolean;
  /** Disables the submit button. */
  isDisabled?: boolean;
  /** The action has succeeded and can be repeated. The Cancel button then reads "Done". */
  isDone?: boolean;
  children: ComponentChildren;
  onClose: () => void;
  /** Performs the action. If it fails, the dialog stays open and shows the error. */
  onSubmit: () => Promise<void>;
}

/** A modal form. Escape closes it. */
export function Dialog(props: DialogProps): JSX.Element {
  const { action, children, isDangerous, isDisabled, isDone, onClose, onSubmit, title } = props;
  const element = useRef<HTMLDialogElement>(null);
  const [problem, setProblem] = useState<string | null>(null);
  const [isBusy, setBusy] = useState(false);
  useEffect(() => element.current?.showModal(), []);
  const submit = async (event: Event) => {
    event.preventDefault();
    setBusy(true);
    setProblem(null);
    try {
      await onSubmit();
    } catch (error) {
      setProblem(asRequestError(error).message);
    }
    setBusy(false);
  };
  return (
    <dialog ref={element} onClose={onClose} aria-label={title}>
      <form onSubmit={submit}>
        <header>
          <h2>{title}</h2>
          <button type="button" class="plain icon-only" aria-label="Close" onClick={onClose}>
            <Icon name="close" />
          </button>
        </header>
        <div class="dialog-content">{children}</div>
        {problem !== null && <Notice isWarning>{problem}</Notice>}
        <footer>
          <button type="button" onClick={onClose}>{isDone ? "Done" : "Cancel"}</button>
          <button
            type="submit"
            class={isDangerous ? "danger" : "primary"}
            disabled={isBusy || isDisabled}
          >
            {action}
          </button>
        </footer>
      </form>
    </dialog>
  );
}

/** Confirms a deletion, performs it, and navigates to the parent list. */
export function DeleteDialog(
  { path, ...props }: Omit<DialogProps, "isDangerous" | "onSubmit"> & {
    /** The list and name of the resource to delete. */
    path: readonly [list: string, name: string];
  },
): JSX.Element {
  const remove = async () => {
    await request(apiPath(path), { method: "DELETE" });
    go(linkTo([path[0]]));
  };
  return <Dialog {...props} isDangerous onSubmit={remove} />;
}

/** A form field with a label and an optional hint. */
export function Field(
  { children, hint, label }: { label: string; hint?: string; children: ComponentChildren },
): JSX.Element {
  return (
    <label class="field">
      <span>{label}</span>
      {children}
      {hint !== undefined && <small>{hint}</small>}
    </label>
  );
}
