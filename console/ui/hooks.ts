/**
 * Hooks for browser events and for user actions.
 *
 * @module
 */

import {
  type Dispatch,
  type StateUpdater,
  useContext,
  useEffect,
  useMemo,
  useRef,
  useState,
} from "preact/hooks";
import { asRequestError } from "../api/request.ts";
import { PollStatusContext, useRevision } from "../api/polling.ts";

/** Replaces "nothing was done" if a retry may conflict with its own first attempt. */
const MAYBE_APPLIED = "Your previous attempt got no answer, but has probably taken effect: " +
  "something has changed since. To be sure, check the result, or submit again.";

/** Listens for an event while the component is mounted. Calls the listener of the latest render. */
export function useListener<E extends Event>(
  target: EventTarget,
  type: string,
  listener: (event: E) => void,
): void {
  const latest = useRef(listener);
  latest.current = listener;
  useEffect(() => {
    const handle = (event: Event) => latest.current(event as E);
    target.addEventListener(type, handle);
    return () => target.removeEventListener(type, handle);
  }, [target, type]);
}

/**
 * Runs an action, such as a form's request, one at a time. An event as input loses its default.
 * `problem` is the error message of the last run, or `null`. `dismiss` clears it.
 */
export function useAction<Input>(
  action: (input: Input) => Promise<void>,
): { run: (input: Input) => void; isBusy: boolean; problem: string | null; dismiss: () => void } {
  const [problem, setProblem] = useState<string | null>(null);
  const status = useContext(PollStatusContext);
  const [isBusy, setBusy] = useState(false);
  // The second click of a double click can come before the render that disables the button.
  const isRunning = useRef(false);
  /** Whether the node may have applied a run that has failed since the last success. */
  const isInDoubt = useRef(false);
  const run = async (input: Input) => {
    if (input instanceof Event) input.preventDefault();
    if (isRunning.current) return;
    isRunning.current = true;
    setBusy(true);
    setProblem(null);
    try {
      await action(input);
      isInDoubt.current = false;
    } catch (cause) {
      const { code, message, status: httpStatus } = asRequestError(cause);
      if (code === "changed") await status.revise();
      setProblem(code === "changed" && isInDoubt.current ? MAYBE_APPLIED : message);
      if (code === "changed") isInDoubt.current = false;
      if (code === "unreachable" || httpStatus >= 500) isInDoubt.current = true;
    }
    isRunning.current = false;
    setBusy(false);
  };
  return { run, isBusy, problem, dismiss: () => setProblem(null) };
}

/**
 * Returns the value of the first render, or of the latest refusal. A confirmation shows and sends
 * this one, so that a poll can't change what the user agrees to.
 */
export function useShown<T>(value: T): T {
  return useMemo(() => value, [useRevision()]);
}

/** The unsaved edits of a form, and the version of its object to save them against. */
export type Draft<Edits> = readonly [Edits, Dispatch<StateUpdater<Edits>>, version: string];

/**
 * Holds a form's edits, with the version at which they began. A poll doesn't move that version, so
 * a save can't overwrite a change that the user hasn't seen. A refusal does, because the form then
 * shows the newer values.
 */
export function useDraft<Edits>(
  empty: Edits,
  { isEmpty, version = "" }: { isEmpty: (edits: Edits) => boolean; version: string | undefined },
): Draft<Edits> {
  const [edits, setEdits] = useState(empty);
  const revision = useRevision();
  const base = useRef({ revision, version });
  if (isEmpty(edits) || revision !== base.current.revision) base.current = { revision, version };
  return [edits, setEdits, base.current.version];
}
