/**
 * A form in front of the page. Escape closes it.
 *
 * @module
 */

import "./dialog.css";
import type { ComponentChildren, JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { apiPath, asRequestError, request } from "../api/mod.ts";
import { Icon } from "./icons.tsx";
import { Remark } from "./notices.tsx";
import { go, linkTo } from "./route.ts";

/** What a dialog shows. */
export interface DialogProps {
  title: string;
  /** Text of the button that does it. */
  action: string;
  isDangerous?: boolean;
  /** The button can't be used yet. */
  isDisabled?: boolean;
  /** It was done, and can be done again. */
  isDone?: boolean;
  children: ComponentChildren;
  onClose: () => void;
  /** Does it. If it fails, the dialog stays open and says why. */
  onSubmit: () => Promise<void>;
}

/** See above. */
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
        {problem !== null && <Remark isWarning>{problem}</Remark>}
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

/** Asks before it deletes something, and then goes to the list that it was in. */
export function DeleteDialog(
  { path, ...props }: Omit<DialogProps, "isDangerous" | "onSubmit"> & {
    /** Its list and name. */
    path: readonly [list: string, name: string];
  },
): JSX.Element {
  const remove = async () => {
    await request(apiPath(path), { method: "DELETE" });
    go(linkTo([path[0]]));
  };
  return <Dialog {...props} isDangerous onSubmit={remove} />;
}

/** A labelled field of a form. */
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
