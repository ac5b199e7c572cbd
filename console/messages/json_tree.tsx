/**
 * A tree view of a JSON value, with one field per line. Clicking a primitive value filters by it.
 *
 * @module
 */

import type { JSX } from "preact";
import { ExactNumber } from "../../world/exact_json.ts";
import { conditionOf, isPathName } from "./columns.ts";
import { CONDITION_CHARACTERS_MAX } from "./filters.tsx";
import { countValues, membersOf, truncateText } from "./values.ts";

/** Maximum number of members shown per array or object. */
const MEMBERS_MAX = 500;
/**
 * Approximate maximum number of values shown, divided evenly among the members. Without a limit, a
 * large matrix would freeze the browser.
 */
const VALUES_MAX = 10_000;

/** Props of {@link JsonTree}. */
interface JsonTreeProps {
  value: unknown;
  /** Called with a condition such as `user.id=42`. */
  onFilter: (condition: string) => void;
}

/** Renders the result of `orderedObjectOf()` as a tree. */
export function JsonTree({ onFilter, value }: JsonTreeProps): JSX.Element {
  const valuesMax = countValues(value) > VALUES_MAX ? VALUES_MAX : Infinity;
  return (
    <div class="json">
      <Node value={value} path={[]} valuesMax={valuesMax} onFilter={onFilter} />
    </div>
  );
}

function Node(
  { onFilter, path, value, valuesMax }: JsonTreeProps & {
    path: readonly string[];
    valuesMax: number;
  },
): JSX.Element {
  if (typeof value !== "object" || value === null || value instanceof ExactNumber) {
    return <Primitive value={value} path={path} onFilter={onFilter} />;
  }
  const isList = Array.isArray(value);
  const members = membersOf(value);
  const [open, close] = isList ? "[]" : "{}";
  const visibleMembers = members.slice(0, Math.min(MEMBERS_MAX, Math.ceil(valuesMax)));
  if (members.length === 0) return <span>{`${open}${close}`}</span>;
  return (
    <>
      {open}
      <ul>
        {visibleMembers.map(([name, member], at) => (
          <li key={at}>
            {!isList && <span class="json-name">{name}:</span>}
            <Node
              value={member}
              path={isList && path.length > 0 ? path : [...path, name]}
              valuesMax={valuesMax / visibleMembers.length}
              onFilter={onFilter}
            />
          </li>
        ))}
        {members.length > visibleMembers.length && (
          <li>… {members.length - visibleMembers.length} more</li>
        )}
      </ul>
      {close}
    </>
  );
}

function Primitive(
  { onFilter, path, value }: JsonTreeProps & { path: readonly string[] },
): JSX.Element {
  const kind = value === null ? "null" : value instanceof ExactNumber ? "number" : typeof value;
  const text = kind === "string" ? truncateText(JSON.stringify(value)) : `${value}`;
  const condition = conditionOf(path.join("."), "=", `${value}`);
  const canFilter = path.length > 0 && value !== null &&
    condition.length <= CONDITION_CHARACTERS_MAX && path.every(isPathName);
  if (!canFilter) return <span class={`json-${kind}`}>{text}</span>;
  return (
    <button
      type="button"
      class={`json-${kind}`}
      title={`Show only messages with ${condition}`}
      onClick={() => onFilter(condition)}
    >
      {text}
    </button>
  );
}
