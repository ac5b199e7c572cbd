/**
 * Hooks for the group reset and queue seek dialogs: the target position and the dry run.
 *
 * @module
 */

import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { asRequestError, request } from "../api/mod.ts";
import { Choice, Input } from "./controls.tsx";
import { Field } from "./dialog.tsx";

const TARGETS = ["Earliest", "Latest", "Timestamp", "Offset"] as const;

/** A target position in the API's format. */
export type Position = { to: string } | { time: string } | { offset: number };

/**
 * Returns the form fields and the selected position, which is `null` while a value is missing.
 *
 * @param ends The API's names for the earliest and the latest offset.
 */
export function usePosition(
  label: string,
  ends: readonly [beginning: string, end: string],
): { fields: JSX.Element; position: Position | null } {
  const [target, setTarget] = useState<typeof TARGETS[number]>("Earliest");
  const [time, setTime] = useState("");
  const [offset, setOffset] = useState("");
  const fields = (
    <>
      <div class="field">
        <span>{label}</span>
        <Choice label={label} options={TARGETS} value={target} onChange={setTarget} />
      </div>
      {target === "Timestamp" && (
        <Field label="Time" hint="Selects the first message with this timestamp or a later one.">
          <Input
            type="datetime-local"
            step={1}
            max="9999-12-31T23:59:59"
            value={time}
            onText={setTime}
          />
        </Field>
      )}
      {target === "Offset" && (
        <Field label="Offset">
          <Input type="number" min={0} value={offset} onText={setOffset} />
        </Field>
      )}
    </>
  );
  const positions = {
    "Earliest": { to: ends[0] },
    "Latest": { to: ends[1] },
    "Timestamp": time === "" ? null : { time: new Date(time).toISOString() },
    "Offset": /^\d+$/.test(offset) ? { offset: Number(offset) } : null,
  };
  return { fields, position: positions[target] };
}

/** Posts the body with `dryRun` whenever it changes. Both fields are `null` until the response arrives. */
export function useDryRun<T>(
  path: string,
  body: object | null,
): { value: T | null; problem: string | null } {
  const [state, setState] = useState<{ value: T | null; problem: string | null }>({
    value: null,
    problem: null,
  });
  useEffect(() => {
    setState({ value: null, problem: null });
    if (body === null) return;
    const aborted = new AbortController();
    const { signal } = aborted;
    request<T>(path, { method: "POST", body: { ...body, dryRun: true }, signal }).then(
      (value) => setState({ value, problem: null }),
      (error) => {
        if (!signal.aborted) setState({ value: null, problem: asRequestError(error).message });
      },
    );
    return () => aborted.abort();
  }, [path, JSON.stringify(body)]);
  return state;
}
