/**
 * The layout of a detail page, such as that of a topic, group or user.
 *
 * @module
 */

import type { ComponentChildren, JSX } from "preact";
import type { Polled } from "../api/mod.ts";
import { Failure, Loading, Notice } from "./notices.tsx";
import { linkTo } from "./route.ts";

/** Renders a page header, followed by the content, a loading indicator or an error. */
export function ItemPage<T>(
  { actions, children, list, name, polled: { error, refresh, value }, summary }: {
    name: string;
    /** The parent list, such as `topics`. */
    list?: string;
    polled: Polled<T>;
    /** Returns the text after the name. */
    summary?: (value: T) => string;
    /** Buttons in the header. */
    actions?: ComponentChildren;
    /** Renders the content below the header. */
    children: (value: T) => ComponentChildren;
  },
): JSX.Element {
  const isDeleted = value !== null && error?.status === 404;
  return (
    <div class="page">
      <header class="page-head">
        <h1>
          {list !== undefined && <a href={linkTo([list])}>{titleOf(list)}</a>}
          {list !== undefined && <span class="slash" aria-hidden="true">/</span>}
          {name}
        </h1>
        {value !== null && summary !== undefined && <span class="quiet">{summary(value)}</span>}
        {value !== null && !isDeleted && actions !== undefined && (
          <span class="actions">{actions}</span>
        )}
      </header>
      {isDeleted && list !== undefined && (
        <Notice isWarning>This {list.slice(0, -1)} was deleted.</Notice>
      )}
      {value !== null
        ? children(value)
        : error === null
        ? <Loading what={name} />
        : <Failure error={error} onRetry={refresh} />}
    </div>
  );
}

/** Capitalizes the name of a list. */
export function titleOf(list: string): string {
  return `${list[0]!.toUpperCase()}${list.slice(1)}`;
}
