/**
 * Modal dialogs and form fields.
 *
 * @module
 */

import "./dialog.css";
import type { ComponentChildren, JSX } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { apiPath, type Query, request, type RequestOptions } from "../api/mod.ts";
import { Notice } from "./notices.tsx";
import { go, linkTo } from "./route.ts";
import { useAction } from "./hooks.ts";
import { IconButton } from "./controls.tsx";

/** Props of {@link Dialog}. */
export interface DialogProps {
  title: string;
  /** Label of the submit button. A dialog without one only shows information. */
  action?: string;
  isDangerous?: boolean;
  /** Disables the submit button. */
  isDisabled?: boolean;
  /** The action has succeeded and can be repeated. The Cancel button then reads "Done". */
  isDone?: boolean;
  /** Closing the dialog ends its action. */
  isCancellable?: boolean;
  children: ComponentChildren;
  onClose: () => void;
  /** Performs the action. If it fails, the dialog stays open and shows the error. */
  onSubmit?: () => Promise<void> | void;
}

/** A modal form. Escape closes it, except while an action runs that can't be cancelled. */
export function Dialog(props: DialogProps): JSX.Element {
  const { action, children, isDangerous, isDisabled, isDone, onClose, onSubmit, title } = props;
  const element = useRef<HTMLDialogElement>(null);
  const { isBusy, problem, run: submit } = useAction<Event>(async () => await onSubmit?.());
  const isLocked = isBusy && !props.isCancellable;
  useLayoutEffect(() => {
    const opener = document.activeElement as HTMLElement | null;
    element.current!.showModal();
    // The browser restores the focus only when a dialog is closed, not when it is removed.
    return () => queueMicrotask(() => opener?.focus());
  }, []);
  // A button that is disabled or removed loses the focus.
  useLayoutEffect(() => {
    if (isBusy || element.current!.contains(document.activeElement)) return;
    element.current!.querySelector("button")?.focus();
  }, [isBusy, action]);
  return (
    <dialog
      ref={element}
      onCancel={(event) => isLocked && event.preventDefault()}
      onClose={onClose}
      aria-label={title}
    >
      <form onSubmit={submit} onClickCapture={ignoreDoubleClick}>
        <header>
          <h2>{title}</h2>
          {!isLocked && <IconButton icon="close" label="Close" onClick={onClose} />}
        </header>
        <div class="dialog-content">{children}</div>
        {problem !== null && <Notice isWarning>{problem}</Notice>}
        <footer>
          <button type="button" disabled={isLocked} onClick={onClose}>
            {isDone || action === undefined ? "Done" : "Cancel"}
          </button>
          {action !== undefined && (
            <button
              type="submit"
              class={isDangerous ? "danger" : "primary"}
              disabled={isBusy || isDisabled}
            >
              {action}
            </button>
          )}
        </footer>
      </form>
    </dialog>
  );
}

/** A double click that opens a dialog must not confirm it, nor one that confirms it, repeat it. */
function ignoreDoubleClick(event: MouseEvent): void {
  if (event.detail > 1 && (event.target as Element).closest("footer")) {
    event.preventDefault();
    event.stopPropagation();
  }
}

/** Props of {@link RequestDialog}. */
export interface RequestDialogProps
  extends Omit<DialogProps, "onSubmit">, Pick<RequestOptions, "body" | "method" | "version"> {
  /** Segments of the API path. */
  path: readonly string[];
  query?: Query;
  /** Called when the request has succeeded. */
  onDone?: () => void;
  /** The route to navigate to after the request has succeeded. Default: the dialog just closes. */
  next?: readonly string[];
}

/**
 * A dialog that sends one request, by default a `POST`. A `DELETE` is always shown as dangerous.
 */
export function RequestDialog(
  { body, method = "POST", next, onDone, path, query, version, ...props }: RequestDialogProps,
): JSX.Element {
  const submit = async () => {
    await request(apiPath(path, query), { method, body, version });
    onDone?.();
    if (next === undefined) props.onClose();
    else go(linkTo(next));
  };
  return <Dialog isDangerous={method === "DELETE"} {...props} onSubmit={submit} />;
}

/** Confirms a deletion, performs it, and navigates to the parent list. */
export function DeleteDialog(props: RequestDialogProps): JSX.Element {
  return <RequestDialog {...props} method="DELETE" next={props.path.slice(0, 1)} />;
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
