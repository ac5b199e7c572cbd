/**
 * Hooks for browser events and for user actions.
 *
 * @module
 */

import { useEffect, useRef, useState } from "preact/hooks";
import { asRequestError } from "../api/request.ts";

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
 * Runs an action, such as a form's request. `problem` is the error message of the last run, or
 * `null`.
 */
export function useAction<Input>(
  action: (input: Input) => Promise<void>,
): { run: (input: Input) => void; isBusy: boolean; problem: string | null } {
  const [problem, setProblem] = useState<string | null>(null);
  const [isBusy, setBusy] = useState(false);
  const run = async (input: Input) => {
    setBusy(true);
    setProblem(null);
    await action(input).catch((error) => setProblem(asRequestError(error).message));
    setBusy(false);
  };
  return { run, isBusy, problem };
}
