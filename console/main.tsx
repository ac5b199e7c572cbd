/**
 * The web console: a page in the browser that shows and changes a cluster. This file is where the browser begins.
 *
 * @module
 */

/// <reference lib="dom" />
/// <reference lib="dom.iterable" />

import "./style.css";
import { type JSX, render } from "preact";
import { useState } from "preact/hooks";
import { apiPath, type Cluster, type Polled, request, type Session, usePolled } from "./api/mod.ts";
import { ClusterPage, useClusterHistory } from "./cluster/mod.ts";
import { GroupPage, GroupsPage } from "./groups/mod.ts";
import { LoginPage, Shell } from "./shell/mod.ts";
import { TopicPage, TopicsPage } from "./topics/mod.ts";
import { QueuePage, QueuesPage } from "./queues/mod.ts";
import { TransactionsPage } from "./transactions/mod.ts";
import { UserPage, UsersPage } from "./users/mod.ts";
import { Empty, linkTo, useRoute } from "./ui/mod.ts";

const CLUSTER_REFRESH_MS = 5000;
/** An administrator may change what one may do, or log one out. */
const SESSION_REFRESH_MS = 30_000;

function Console(): JSX.Element {
  const { path: [place = "topics", name, part = ""] } = useRoute();
  const session = usePolled<Session>(apiPath(["session"]), SESSION_REFRESH_MS);
  const cluster = usePolled<Cluster>(apiPath(["cluster"]), CLUSTER_REFRESH_MS);
  useClusterHistory(cluster.value);
  const [isLoggingIn, setLoggingIn] = useState(false);
  const refresh = () => {
    setLoggingIn(false);
    session.refresh();
    cluster.refresh();
  };
  if (isLoggingIn || session.value?.mustLogIn || cluster.error?.status === 401) {
    return <LoginPage onLoggedIn={refresh} />;
  }
  const logOut = () =>
    void request(apiPath(["session"]), { method: "DELETE" }).catch(() => {}).then(refresh);
  const { rights = [], user = null } = session.value ?? {};
  const isAdministrator = rights.some(({ operation, resource }) =>
    operation === "alter" && resource === "cluster"
  );
  // Where everybody may do something, nobody is asked for a login. In an open cluster there is none.
  const mayLogIn = session.value !== null && user === null && !isAdministrator;
  return (
    <Shell
      cluster={cluster}
      place={place}
      user={user}
      title={name ?? place}
      onLogIn={mayLogIn ? () => setLoggingIn(true) : null}
      onLogOut={logOut}
    >
      <Page
        cluster={cluster}
        name={name}
        part={part}
        place={place}
        canDescribeAll={session.value === null || isAdministrator}
      />
    </Shell>
  );
}

function Page(
  { cluster, name, part, place, canDescribeAll }: {
    cluster: Polled<Cluster>;
    /** The parts of the address. */
    place: string;
    name: string | undefined;
    part: string;
    /** Whether every topic and group is listed. */
    canDescribeAll: boolean;
  },
): JSX.Element {
  switch (place) {
    case "topics":
      return name === undefined
        ? <TopicsPage canDescribeAll={canDescribeAll} />
        : <TopicPage key={name} name={name} tab={part} />;
    case "groups":
      return name === undefined
        ? <GroupsPage canDescribeAll={canDescribeAll} />
        : <GroupPage key={name} name={name} />;
    case "queues":
      return name === undefined
        ? <QueuesPage />
        : <QueuePage key={`${name}/${part}`} topic={name} name={part} />;
    case "transactions":
      return <TransactionsPage />;
    case "cluster":
      return <ClusterPage cluster={cluster} />;
    case "users":
      return name === undefined ? <UsersPage /> : <UserPage key={name} name={name} />;
    default:
      return (
        <Empty title="There is no such page">
          <p>
            <a href={linkTo(["topics"])}>Go to the topics</a>
          </p>
        </Empty>
      );
  }
}

render(<Console />, document.body);
