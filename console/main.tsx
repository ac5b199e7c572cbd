/**
 * The browser entry point of the web console, a single-page application for monitoring and managing
 * a cluster.
 *
 * @module
 */

/// <reference lib="dom" />
/// <reference lib="dom.iterable" />

import "./style.css";
import { type JSX, render } from "preact";
import { useContext, useEffect, useRef, useState } from "preact/hooks";
import {
  apiPath,
  type Cluster,
  History,
  HistoryContext,
  mayOf,
  POLL_TIMEOUT_MS,
  type Polled,
  PollStatus,
  PollStatusContext,
  request,
  type Session,
  SessionContext,
  usePolled,
} from "./api/mod.ts";
import { ClusterPage, DocsPage, NodePage, useClusterHistory } from "./cluster/mod.ts";
import { GroupPage, GroupsPage } from "./groups/mod.ts";
import { LoginPage, Shell, signOn } from "./shell/mod.ts";
import { TopicPage, TopicsPage } from "./topics/mod.ts";
import { QueuePage, QueuesPage } from "./queues/mod.ts";
import { TransactionsPage } from "./transactions/mod.ts";
import { UserPage, UsersPage } from "./users/mod.ts";
import { Empty, linkTo, Loading, useListener, useRoute } from "./ui/mod.ts";
import { ClientsPage } from "./clients/mod.ts";
import { isPlainSegment } from "../client/common/api_path.ts";

const CLUSTER_REFRESH_MS = 5000;
/** The session is polled because a superuser may change the user's ACLs or close the session. */
const SESSION_REFRESH_MS = 5000;

/** Starts afresh after each login and logout, without waiting for a poll of the session. */
function Console(): JSX.Element {
  const [logins, setLogins] = useState(0);
  const [status] = useState(() => new PollStatus());
  return (
    <PollStatusContext.Provider value={status}>
      <Login key={logins} onChanged={() => setLogins(logins + 1)} />
    </PollStatusContext.Provider>
  );
}

/** Polls the session, and shows the login page or the pages of its user. */
function Login({ onChanged }: { onChanged: () => void }): JSX.Element {
  const session = usePolled<Session>(apiPath(["session"]), SESSION_REFRESH_MS);
  useListener(useContext(PollStatusContext), "refused", () => {
    // A refusal of the session's own poll must not start a loop.
    if (session.error === null) void session.refresh();
  });
  const [isLoggingIn, setLoggingIn] = useState(false);
  const [isLogOutUnrecorded, setLogOutUnrecorded] = useState(false);
  const { expiresAt, method, signOnUrl = null, user = null } = session.value ?? {};
  const hadUser = useRef(false);
  hadUser.current ||= user !== null;
  // If a single sign-on session has reached its expiry time, sign on again automatically. If it
  // ends before that time, the user has logged out, possibly in another tab, and stays logged out.
  const isSignedOn = method === "sign-on";
  const signOnEndMs = isSignedOn ? Date.parse(expiresAt!) : Infinity;
  const lastEndMs = useRef(Infinity);
  useEffect(() => {
    if (!isSignedOn && lastEndMs.current <= Date.now() && signOnUrl !== null) signOn(signOnUrl);
    lastEndMs.current = signOnEndMs;
  }, [signOnEndMs]);
  const mustLogIn = session.value?.mustLogIn || session.error?.status === 401;
  const hasEnded = hadUser.current && user === null;
  if (isLoggingIn || mustLogIn || hasEnded) {
    const ending = !hasEnded ? null : isLogOutUnrecorded ? "inThisBrowser" : "elsewhere";
    return (
      <LoginPage ending={ending} isOptional={!mustLogIn} onDone={onChanged} signOnUrl={signOnUrl} />
    );
  }
  // Pages depend on the ACLs.
  if (session.value === null && session.error === null) return <Loading what="the console" />;
  const logOut = async () => {
    try {
      await request(apiPath(["session"]), { method: "DELETE", timeoutMs: POLL_TIMEOUT_MS });
      onChanged();
    } catch (error) {
      // A node without a quorum responds with an error, but clears the cookie.
      setLogOutUnrecorded(true);
      void session.refresh();
      throw error;
    }
  };
  // ⛔ The key discards all data when the user changes, also by a login in another tab.
  return (
    <SessionContext.Provider value={session.value}>
      <Pages key={user} onLogIn={() => setLoggingIn(true)} onLogOut={logOut} />
    </SessionContext.Provider>
  );
}

/** Owns all data that one user has loaded. */
function Pages(
  { onLogIn, onLogOut }: { onLogIn: () => void; onLogOut: () => Promise<void> },
): JSX.Element {
  const { path: [section = "topics", name, subpath = ""] } = useRoute();
  const session = useContext(SessionContext);
  const [history] = useState(() => new History());
  const { acls = [], user = null } = session ?? {};
  // Each refused poll would count as an authorization error of this client.
  const isPolled = session === null || section === "cluster" || mayOf(acls)("describe", "cluster");
  const cluster = usePolled<Cluster>(isPolled ? apiPath(["cluster"]) : null, CLUSTER_REFRESH_MS);
  useClusterHistory(history, cluster.value);
  const isSuperuser = mayOf(acls)("alter", "cluster");
  // Offer a login to anonymous users, because the node doesn't ask those with any ACL to log in.
  // A node that can't verify the session may still accept the cluster password.
  const canLogIn = user === null && !session?.isClusterOpen;
  return (
    <HistoryContext.Provider value={history}>
      <Shell
        cluster={cluster}
        section={section}
        user={user}
        title={name ?? section}
        onLogIn={canLogIn ? onLogIn : null}
        onLogOut={onLogOut}
      >
        <Page
          cluster={cluster}
          name={name}
          subpath={subpath}
          section={section}
          canDescribeAll={session === null || isSuperuser}
        />
      </Shell>
    </HistoryContext.Provider>
  );
}

function Page(
  { cluster, name, subpath, section, canDescribeAll }: {
    cluster: Polled<Cluster>;
    /** Segments of the route. */
    section: string;
    name: string | undefined;
    subpath: string;
    /** Whether the user is authorized to list all topics and groups. */
    canDescribeAll: boolean;
  },
): JSX.Element {
  // A link can contain anything, but `apiPath()` throws for a malformed topic or an empty queue.
  const hasTopic = name !== undefined && (section === "topics" || section === "queues");
  if (hasTopic && !isPlainSegment(name)) return <PageNotFound />;
  if (hasTopic && section === "queues" && subpath === "") return <PageNotFound />;
  switch (section) {
    case "topics":
      return name === undefined
        ? (
          <TopicsPage
            nodeCount={cluster.value?.nodes.length ?? null}
            canDescribeAll={canDescribeAll}
          />
        )
        : <TopicPage key={name} cluster={cluster.value} name={name} tab={subpath} />;
    case "groups":
      return name === undefined
        ? <GroupsPage canDescribeAll={canDescribeAll} />
        : <GroupPage key={name} name={name} />;
    case "queues":
      return name === undefined
        ? <QueuesPage />
        : <QueuePage key={`${name}/${subpath}`} topic={name} name={subpath} />;
    case "transactions":
      return <TransactionsPage />;
    case "clients":
      return <ClientsPage />;
    case "cluster":
      return name === undefined
        ? <ClusterPage cluster={cluster} />
        : <NodePage cluster={cluster} id={name} />;
    case "docs":
      return <DocsPage />;
    case "users":
      return name === undefined ? <UsersPage /> : <UserPage key={name} name={name} />;
    default:
      return <PageNotFound />;
  }
}

function PageNotFound(): JSX.Element {
  return (
    <Empty title="Page not found">
      <p>
        <a href={linkTo(["topics"])}>Go to topics</a>
      </p>
    </Empty>
  );
}

render(<Console />, document.body);
