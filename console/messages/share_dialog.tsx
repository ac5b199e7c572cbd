/**
 * The dialog with the link and the shell commands for a message or a search.
 *
 * @module
 */

import type { JSX } from "preact";
import { apiPath, type Cluster, type Session, usePolled } from "../api/mod.ts";
import { CopyButton, Dialog, Notice } from "../ui/mod.ts";
import type { Commands, Connection } from "./commands.ts";

const REFRESH_MS = 30_000;

/** Shows each text with a button that copies it. */
export function ShareDialog({ commandsOf, link, onClose, title }: {
  title: string;
  /** A URL fragment. */
  link: string;
  commandsOf: (connection: Connection) => Commands;
  onClose: () => void;
}): JSX.Element {
  const session = usePolled<Session>(apiPath(["session"]), REFRESH_MS);
  const cluster = usePolled<Cluster>(apiPath(["cluster"]), REFRESH_MS);
  const pageUrl = location.origin + location.pathname;
  // The commands need the node's address. If the user may not describe the cluster, use the
  // console's own address instead. The two are equal unless a proxy is in between.
  const broker = cluster.value?.nodes.find(({ id }) => id === cluster.value!.servedBy)?.address ??
    location.host;
  const commands = session.value && (cluster.value ?? cluster.error) &&
    commandsOf({ ...session.value, broker, pageUrl });
  const loginName = session.value?.loginName ?? null;
  return (
    <Dialog title={title} onClose={onClose}>
      {Object.entries({ Link: pageUrl + link, ...commands }).map(([label, text]) => (
        <div key={label} class="snippet" role="group" aria-label={label}>
          <span>{label}</span>
          <CopyButton text={text} />
          <pre class="mono" tabIndex={0}>{text}</pre>
        </div>
      ))}
      {session.error !== null && <Notice isWarning>{session.error.message}</Notice>}
      {loginName !== null && (
        <small class="quiet">
          Set WALRUS_PASSWORD{loginName === "@token" && " to an access token"}{" "}
          before you run a command.
          {loginName === "" &&
            " kcat can't use the cluster password, so it also needs WALRUS_USER."}
        </small>
      )}
    </Dialog>
  );
}
