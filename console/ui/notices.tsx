/**
 * Loading, empty and error states.
 *
 * @module
 */

import "./notices.css";
import type { ComponentChildren, JSX } from "preact";
import { useContext } from "preact/hooks";
import { type RequestError, SessionContext } from "../api/mod.ts";
import { Icon } from "./icons.tsx";

/** An empty state, with an optional hint. */
export function Empty(
  { children, title }: { title: string; children?: ComponentChildren },
): JSX.Element {
  return (
    <div class="notice">
      <h2>{title}</h2>
      {children}
    </div>
  );
}

/** The empty state of a list for a user with limited ACLs. */
export function NoAccess({ what }: { what: string }): JSX.Element {
  return (
    <Empty title={`You don't have access to any ${what}`}>
      <p>Ask a superuser to grant you access.</p>
      <Principals />
    </Empty>
  );
}

/** Tells a person without rights what a superuser needs to know. */
function Principals(): JSX.Element | null {
  const { groups = [], method, missingGroupsClaim, user = null } = useContext(SessionContext) ?? {};
  if (user === null) return null;
  return (
    <>
      <p>
        You are <code>{user}</code>.
      </p>
      {groups.length > 0 && (
        <p>
          Your groups are <code>{groups.join(", ")}</code>.
        </p>
      )}
      {missingGroupsClaim && (
        <p>
          You have no groups, because your ID token lacks the claim{" "}
          <code>{missingGroupsClaim}</code>. The identity provider must add it.
        </p>
      )}
      {method === "sign-on" && <p>After your groups have changed, log out and sign on again.</p>}
    </>
  );
}

/** A loading indicator. It appears only after a delay. */
export function Loading({ what }: { what: string }): JSX.Element {
  return <p class="notice loading" role="status">Loading {what} …</p>;
}

/** Console-specific wording for some API error codes. */
const TEXTS: Readonly<Record<string, { title: string; text?: string }>> = {
  unreachable: { title: "This node is not responding", text: "Retrying automatically." },
  forbidden: { title: "You are not authorized to view this page" },
  unauthenticated: { title: "Login required" },
  unknownTopic: { title: "Topic not found", text: "Check the name. It may have been deleted." },
  unknownPartition: { title: "Partition not found" },
  topicRecreated: { title: "This topic was deleted", text: "A new topic has the same name." },
  unknownGroup: { title: "Group not found", text: "Check the name. It may have been deleted." },
  partitionRequired: {
    title: "Choose a partition",
    text: "This topic has too many partitions to show in one list.",
  },
  unavailable: { title: "The cluster is temporarily unavailable" },
};

/** An error state, with an optional retry button. */
export function Failure(
  { error, onRetry }: { error: RequestError; onRetry?: () => void },
): JSX.Element {
  const isPartition = error.code === "unknownTopic" && error.message.includes("has no partition");
  const { text = error.message, title } = TEXTS[isPartition ? "unknownPartition" : error.code] ??
    { title: "Request failed" };
  return (
    <div class="notice" role="alert">
      <h2>{title}</h2>
      <p>{text}</p>
      {onRetry !== undefined && error.status !== 400 && (
        <button type="button" onClick={onRetry}>Retry</button>
      )}
    </div>
  );
}

/** An inline status or warning message. */
export function Notice(
  { children, isWarning = false }: { children: ComponentChildren; isWarning?: boolean },
): JSX.Element {
  return (
    <p class={`remark ${isWarning ? "warning" : ""}`} role={isWarning ? "alert" : "status"}>
      {isWarning && <Icon name="warning" />}
      <span>{children}</span>
    </p>
  );
}
