/**
 * What a page shows when there is nothing to show: it loads, it is empty, or something has failed.
 *
 * @module
 */

import "./notices.css";
import type { ComponentChildren, JSX } from "preact";
import type { RequestError } from "../api/mod.ts";
import { Icon } from "./icons.tsx";

/** Nothing is here, and what one can do about it. */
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

/** A list is empty for somebody who may not see everything. */
export function NoneAuthorized({ what }: { what: string }): JSX.Element {
  return (
    <Empty title={`There are no ${what} that you may see`}>
      <p>An administrator can grant you the right to.</p>
    </Empty>
  );
}

/** Takes the place of content that is on its way. It appears only if that takes long. */
export function Loading({ what }: { what: string }): JSX.Element {
  return <p class="notice loading" role="status">Loading {what} …</p>;
}

/** The API's texts are for all kinds of clients. Here some errors can be said better. */
const TEXTS: Readonly<Record<string, { title: string; text?: string }>> = {
  unreachable: { title: "This node doesn't answer", text: "The console tries again by itself." },
  forbidden: { title: "You have no right to see this" },
  unauthenticated: { title: "Log in first" },
  unknownTopic: { title: "There is no such topic", text: "It was deleted, or has another name." },
  topicRecreated: { title: "This topic was deleted", text: "Another one has its name now." },
  unknownGroup: { title: "There is no such group", text: "It was deleted, or has another name." },
  partitionNeeded: {
    title: "Choose a partition",
    text: "This topic has too many to show them together.",
  },
  unavailable: { title: "The cluster can't answer right now" },
};

/** Why a page has no content. */
export function Failure(
  { error, onRetry }: { error: RequestError; onRetry?: () => void },
): JSX.Element {
  const { text = error.message, title } = TEXTS[error.code] ?? { title: "That didn't work" };
  return (
    <div class="notice" role="alert">
      <h2>{title}</h2>
      <p>{text}</p>
      {onRetry !== undefined && error.status !== 400 && (
        <button type="button" onClick={onRetry}>Try again</button>
      )}
    </div>
  );
}

/** Says why content that was loaded before is no longer up to date. The shell says it if the node doesn't answer. */
export function Outdated(
  { error, one }: {
    error: RequestError | null;
    /** What it shows: a topic, for example. */
    one: string;
  },
): JSX.Element | null {
  if (error === null || error.code === "unreachable") return null;
  const reason = error.status === 404 ? `This ${one} was deleted.` : error.message;
  return <Remark isWarning>{reason.replace(/\.?$/, ". ")}What you see was loaded before.</Remark>;
}

/** One line above content that is there. */
export function Remark(
  { children, isWarning = false }: { children: ComponentChildren; isWarning?: boolean },
): JSX.Element {
  return (
    <p class={`remark ${isWarning ? "warning" : ""}`} role={isWarning ? "alert" : "status"}>
      {isWarning && <Icon name="warning" />}
      <span>{children}</span>
    </p>
  );
}
