/**
 * The layout around every page.
 *
 * @module
 */

import "./shell.css";
import type { ComponentChildren, JSX } from "preact";
import { useContext, useEffect, useRef } from "preact/hooks";
import { type Cluster, type Polled, SessionContext, useMay, useStaleness } from "../api/mod.ts";
import { allProblems } from "../cluster/mod.ts";
import {
  count,
  Icon,
  type IconName,
  linkTo,
  Notice,
  problemText,
  timeOfDay,
  useAction,
} from "../ui/mod.ts";
import { Logo } from "./logo.tsx";

/** `needs` is an ACL on the cluster. */
type Section = readonly [path: string, label: string, icon: IconName, needs?: "alter" | "describe"];

const SECTIONS: readonly Section[] = [
  ["topics", "Topics", "topics"],
  ["groups", "Groups", "groups"],
  ["queues", "Queues", "queues"],
  ["transactions", "Transactions", "transactions", "describe"],
  ["clients", "Clients", "clients", "alter"],
  ["cluster", "Cluster", "cluster", "describe"],
  ["users", "Users", "users", "alter"],
];

/** Renders the sidebar with navigation and cluster health, and the current page. */
export function Shell(
  { children, cluster, onLogIn, onLogOut, section, title, user }: {
    children: ComponentChildren;
    cluster: Polled<Cluster>;
    /** `null` if the user is not logged in. */
    user: string | null;
    /** `null` hides the login button. */
    onLogIn: (() => void) | null;
    onLogOut: () => Promise<void>;
    /** First segment of the route. */
    section: string;
    /** Title of the browser tab. */
    title: string;
  },
): JSX.Element {
  const may = useMay();
  const displayName = useContext(SessionContext)?.displayName;
  const sections = SECTIONS.filter(([, , , needs]) => !needs || may(needs, "cluster"));
  const logOut = useAction(onLogOut);
  const main = useRef<HTMLElement>(null);
  // The URL fragment holds the route, so the skip link must move the focus without navigating.
  const skip = (event: Event) => {
    event.preventDefault();
    main.current?.focus();
  };
  useEffect(() => {
    document.title = title === "" ? "Walrus" : `${title} – Walrus`;
    return () => {
      document.title = "Walrus";
    };
  }, [title]);
  return (
    <>
      <a class="skip" href="#main" onClick={skip}>Skip to content</a>
      <nav class="sidebar" aria-label="Main">
        <a class="brand" href={linkTo(["topics"])}>
          <Logo />Walrus
        </a>
        <ul>
          {sections.map(([path, label, icon]) => (
            <li key={path}>
              <a href={linkTo([path])} aria-current={path === section ? "page" : undefined}>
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
            <button
              type="button"
              class="plain"
              title={`Log out ${user}`}
              disabled={logOut.isBusy}
              onClick={logOut.run}
            >
              <span>{displayName ?? user}</span>
              <Icon name="logout" />
            </button>
          )}
        </div>
      </nav>
      <main id="main" ref={main} tabIndex={-1}>
        <div class="shell-notices">
          {logOut.problem !== null && (
            <Notice isWarning>You are still logged in. {logOut.problem}</Notice>
          )}
          <Outdated cluster={cluster} />
        </div>
        {children}
      </main>
    </>
  );
}

function Health({ cluster: { error, value } }: { cluster: Polled<Cluster> }): JSX.Element {
  if (error?.code === "unreachable") {
    return <p class="health bad" role="alert">This node is not responding</p>;
  }
  if (value === null) return <p class="health" />;
  if (error !== null) return <p class="health bad" role="alert">Status is out of date</p>;
  const problems = allProblems(value);
  const style = { error: "bad", warning: "warning", note: "note", none: "good" };
  return (
    <a
      class={`health ${style[problems[0]?.severity ?? "none"]}`}
      href={linkTo(["cluster"])}
    >
      <span>{problems.length === 0 ? "Healthy" : problemText(problems[0]!)}</span>
      {problems.length > 1 && <span class="quiet">{count(problems.length - 1)} more</span>}
    </a>
  );
}

/** Warns if any data on the page could not be refreshed, and links to the other live nodes. */
function Outdated({ cluster }: { cluster: Polled<Cluster> }): JSX.Element | null {
  const stale = useStaleness();
  const error = stale?.error ?? (cluster.error?.code === "unreachable" ? cluster.error : null);
  if (error === null) return null;
  const { nodes = [], servedBy } = cluster.error && cluster.value || {};
  const others = nodes.filter(({ id, isLive }) => isLive && id !== servedBy);
  const time = stale && timeOfDay(stale.updatedAt).slice(0, 8);
  return (
    <Notice isWarning>
      {error.message.replace(/\.?$/, ". ")}
      {time !== null && `This page may be out of date. Last updated at ${time}. `}
      {others.length > 0 && "The console is also available on "}
      {others.map(({ address, id }, index) => (
        <span key={id}>
          {index > 0 && ", "}
          <a href={`${location.protocol}//${address}/${location.hash}`}>node {id}</a>
        </span>
      ))}
      {others.length > 0 && "."}
    </Notice>
  );
}
