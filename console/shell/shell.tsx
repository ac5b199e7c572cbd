/**
 * What is around every page: where one can go, and whether the cluster is well.
 *
 * @module
 */

import "./shell.css";
import type { ComponentChildren, JSX } from "preact";
import { useEffect, useRef } from "preact/hooks";
import type { Cluster, Polled } from "../api/mod.ts";
import { count, Icon, type IconName, linkTo, problemText, Remark, timeOfDay } from "../ui/mod.ts";
import { Logo } from "./logo.tsx";

const PLACES: readonly (readonly [path: string, label: string, icon: IconName])[] = [
  ["topics", "Topics", "topics"],
  ["groups", "Groups", "groups"],
  ["queues", "Queues", "queues"],
  ["transactions", "Transactions", "transactions"],
  ["cluster", "Cluster", "cluster"],
  ["users", "Users", "users"],
];

/** See above. */
export function Shell(
  { children, cluster, onLogIn, onLogOut, place, title, user }: {
    children: ComponentChildren;
    cluster: Polled<Cluster>;
    /** `null`: nobody has logged in. */
    user: string | null;
    /** `null`: there is no reason to. */
    onLogIn: (() => void) | null;
    onLogOut: () => void;
    /** The first part of the address. */
    place: string;
    /** What the tab is called. */
    title: string;
  },
): JSX.Element {
  const main = useRef<HTMLElement>(null);
  // What is behind `#` in the address is a page of the console.
  const skip = (event: Event) => {
    event.preventDefault();
    main.current?.focus();
  };
  useEffect(() => {
    document.title = title === "" ? "Walrus" : `${title} – Walrus`;
  }, [title]);
  return (
    <>
      <a class="skip" href="#main" onClick={skip}>Skip to the content</a>
      <nav class="sidebar" aria-label="Main">
        <a class="brand" href={linkTo(["topics"])}>
          <Logo />Walrus
        </a>
        <ul>
          {PLACES.map(([path, label, icon]) => (
            <li key={path}>
              <a href={linkTo([path])} aria-current={path === place ? "page" : undefined}>
                <Icon name={icon} />
                <span>{label}</span>
              </a>
            </li>
          ))}
        </ul>
        <div class="sidebar-end">
          <Health cluster={cluster} />
          {onLogIn !== null && (
            <button type="button" class="plain" onClick={onLogIn}>
              Log in
            </button>
          )}
          {user !== null && (
            <button type="button" class="plain" title="Log out" onClick={onLogOut}>
              <span>{user}</span>
              <Icon name="logout" />
            </button>
          )}
        </div>
      </nav>
      <main id="main" ref={main} tabIndex={-1}>
        <Unreachable cluster={cluster} />
        {children}
      </main>
    </>
  );
}

function Health({ cluster: { error, value } }: { cluster: Polled<Cluster> }): JSX.Element {
  if (error?.code === "unreachable") {
    return <p class="health bad" role="alert">This node doesn't answer</p>;
  }
  if (value === null) return <p class="health" />;
  if (error !== null) return <p class="health bad" role="alert">This is not up to date</p>;
  const problems = value.problems.filter(({ severity }) => severity !== "note");
  const isBad = problems.some(({ severity }) => severity === "error");
  return (
    <a
      class={`health ${problems.length === 0 ? "good" : isBad ? "bad" : "warning"}`}
      href={linkTo(["cluster"])}
    >
      <span>{problems.length === 0 ? "All is well" : problemText(problems[0]!)}</span>
      {problems.length > 1 && <span class="quiet">{count(problems.length - 1)} more</span>}
    </a>
  );
}

/** Says that the node of this page is gone, or can't say how the cluster is, and where to go on. Else shows nothing. */
function Unreachable(
  { cluster: { error, value } }: { cluster: Polled<Cluster> },
): JSX.Element | null {
  if (error === null || (value === null && error.code !== "unreachable")) return null;
  const others = value?.nodes.filter(({ id, isLive }) => isLive && id !== value.servedBy) ?? [];
  return (
    <div class="unreachable">
      <Remark isWarning>
        {error.message.replace(/\.?$/, ". ")}
        {value !== null && `What you see is from ${timeOfDay(new Date(value.time)).slice(0, 8)}. `}
        {others.length > 0 && "The same console is at "}
        {others.map(({ address, id }, index) => (
          <span key={id}>
            {index > 0 && ", "}
            <a href={`${location.protocol}//${address}/${location.hash}`}>node {id}</a>
          </span>
        ))}
        {others.length > 0 && "."}
      </Remark>
    </div>
  );
}
