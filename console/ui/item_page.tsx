/**
 * A page about one thing: a topic, a group, a user or the cluster.
 *
 * @module
 */

import type { ComponentChildren, JSX } from "preact";
import type { Polled } from "../api/mod.ts";
import { Failure, Loading, Outdated } from "./notices.tsx";
import { linkTo } from "./route.ts";

/** See above. */
export function ItemPage<T>(
  { actions, children, list, name, polled: { error, refresh, value }, summary }: {
    name: string;
    /** The list that it is in: `topics`. */
    list?: string;
    polled: Polled<T>;
    /** What to say behind the name. */
    summary?: (value: T) => string;
    /** Buttons. */
    actions?: ComponentChildren;
    /** Makes the page below the head. */
    children: (value: T) => ComponentChildren;
  },
): JSX.Element {
  return (
    <div class="page">
      <header class="page-head">
        <h1>
          {list !== undefined && <a href={linkTo([list])}>{titleOf(list)}</a>}
          {list !== undefined && <span class="slash" aria-hidden="true">/</span>}
          {name}
        </h1>
        {value !== null && summary !== undefined && <span class="quiet">{summary(value)}</span>}
        {value !== null && actions !== undefined && <span class="actions">{actions}</span>}
      </header>
      {value !== null && list !== undefined && <Outdated error={error} one={list.slice(0, -1)} />}
      {value !== null
        ? children(value)
        : error === null
        ? <Loading what={name} />
        : <Failure error={error} onRetry={refresh} />}
    </div>
  );
}

/** The name of a list as a title. */
export function titleOf(list: string): string {
  return `${list[0]!.toUpperCase()}${list.slice(1)}`;
}
