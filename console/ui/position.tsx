/**
 * The form that the reset, seek and trim dialogs share: the partition, the target position and the
 * dry run.
 *
 * @module
 */

import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { OffsetMove } from "../../server/common/message_count.ts";
import { apiPath, asRequestError, request, useRevision } from "../api/mod.ts";
import { Choice, Input, Select } from "./controls.tsx";
import { Field } from "./dialog.tsx";

const TARGETS = { earliest: "Earliest", latest: "Latest", time: "Timestamp", offset: "Offset" };
/** The positions of a group, which can also move relative to its offsets. */
export const GROUP_TARGETS = { ...TARGETS, shift: "Shift by" } as const;
type Target = keyof typeof GROUP_TARGETS;

/** Options of {@link useOffsetReset}. */
export interface OffsetResetOptions {
  /** Label of the target position. */
  label: string;
  /**
   * The positions to offer, with their labels. The first one is selected. Default: all absolute
   * ones.
   */
  targets?: Partial<Record<Target, string>>;
  path: readonly string[];
  /** The topic, if the path doesn't specify it. */
  topic?: string;
  /** Postpones the dry run while the server would reject it. */
  isPaused?: boolean;
  partitions: readonly { partition: number }[];
}

/**
 * Returns the form fields, the chosen kind of position, and the result of their dry run.
 */
export function useOffsetReset<Changes extends { changes: readonly OffsetMove[] }>(
  { isPaused, label, partitions, path, targets = TARGETS, topic }: OffsetResetOptions,
): { fields: JSX.Element; preview: DryRun<Changes>; target: Target } {
  const [selected, setPartition] = useState("");
  // The selected partition may not exist in a newly chosen topic.
  const isListed = partitions.some((each) => `${each.partition}` === selected);
  const labels = Object.values(targets);
  const [chosen, setChosen] = useState(labels[0]!);
  const target = Object.keys(targets)[labels.indexOf(chosen)] as Target;
  // An offset belongs to one partition.
  const all = target === "offset" && partitions.length > 1 ? [] : [["", "All"] as const];
  const partition = isListed ? selected : all[0]?.[0] ?? `${partitions[0]!.partition}`;
  const [time, setTime] = useState("");
  const [offset, setOffset] = useState("");
  const [shift, setShift] = useState("");
  const fields = (
    <>
      {partitions.length > 1 && (
        <Field label="Partition">
          <Select
            options={[...all, ...partitions.map(({ partition }) => `${partition}`)]}
            value={partition}
            onChange={setPartition}
          />
        </Field>
      )}
      <div class="field">
        <span>{label}</span>
        <Choice label={label} options={labels} value={chosen} onChange={setChosen} />
      </div>
      {target === "time" && (
        <Field
          label="Time"
          hint="Stands for the offset of the first message at or after this local time."
        >
          <Input
            type="datetime-local"
            step={1}
            max="9999-12-31T23:59:59"
            value={time}
            onText={setTime}
          />
        </Field>
      )}
      {target === "offset" && (
        <Field label="Offset">
          <Input type="number" min={0} value={offset} onText={setOffset} />
        </Field>
      )}
      {target === "shift" && (
        <Field
          label="Messages"
          hint="1 skips a message, and -100 replays 100, in each selected partition."
        >
          <Input type="number" value={shift} onText={setShift} />
        </Field>
      )}
    </>
  );
  const positions = {
    earliest: { to: "earliest" },
    latest: { to: "latest" },
    time: time === "" ? null : { time: new Date(time).toISOString() },
    offset: /^\d+$/.test(offset) ? { offset: Number(offset) } : null,
    shift: /^[+-]?\d+$/.test(shift) ? { shiftBy: Number(shift) } : null,
  };
  const scope = { topic, partition: partition === "" ? undefined : Number(partition) };
  const body = positions[target] && { ...scope, ...positions[target] };
  const preview = useDryRun<Changes>(apiPath(path), isPaused ? null : body);
  return { fields, preview, target };
}

/** The result of a dry run. Both fields are `null` until the response arrives. */
export type DryRun<T> = { value: T | null; problem: string | null };

/** Posts the body with `dryRun` whenever it changes. */
export function useDryRun<T>(path: string, body: object | null): DryRun<T> {
  const [state, setState] = useState<DryRun<T> & { key: string } | null>(null);
  const key = JSON.stringify([path, body, useRevision()]);
  useEffect(() => {
    setState(null);
    if (body === null) return;
    const aborted = new AbortController();
    const { signal } = aborted;
    request<T>(path, { method: "POST", body: { ...body, dryRun: true }, signal }).then(
      (value) => setState({ key, value, problem: null }),
      (error) => {
        if (!signal.aborted) setState({ key, value: null, problem: asRequestError(error).message });
      },
    );
    return () => aborted.abort();
  }, [key]);
  // ⛔ The effect runs after the paint. Until then, the state belongs to the previous body.
  return state?.key === key ? state : { value: null, problem: null };
}
