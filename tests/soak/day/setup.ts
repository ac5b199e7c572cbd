/**
 * Starts a cluster with the users, ACLs and topics of the clients.
 *
 * @module
 */

import type { AclBinding } from "../../../server/protocols/http/api.ts";
import { LOCAL_NODES } from "../../../tools/local/mod.ts";
import { usersBy } from "../../helpers/users.ts";
import { PASSWORD, prepareDeployment } from "../deployment.ts";
import { TOPICS } from "./application.ts";
import { BULK_TOPIC, BULK_USER } from "./bulk.ts";
import type { Client } from "./clients.ts";
import { READER } from "./content.ts";
import type { Findings } from "./findings.ts";
import { type HostOptions, Site } from "./site.ts";

/** Each partition has about this many rollovers in a day of any length. */
const SEGMENTS = 20;
/** An hour has the default `balance.after.ms`, and a shorter day has proportionally less. */
export const BALANCE_SHARE = 1 / 30;

/** The parameters of a run. */
export interface Run {
  readonly durationMs: number;
  readonly clients: readonly Client[];
  readonly findings: Findings;
  /** Ends all processes of the run. */
  readonly stack: AsyncDisposableStack;
}

/** Starts three nodes, and creates the users. */
export async function startSite(
  name: Site["name"],
  run: Run & { executable: string; hosts?: readonly HostOptions[] },
): Promise<Site> {
  const { clients, durationMs, executable, findings, stack } = run;
  const deployment = await prepareDeployment(`${findings.folder}/${name}`);
  deployment.environment["WALRUS_BALANCE_AFTER_MS"] = `${Math.round(durationMs * BALANCE_SHARE)}`;
  const site = stack.use(new Site(name, { deployment, findings }));
  for (let i = 0; i < LOCAL_NODES; i++) await site.addNode(executable, run.hosts?.[i]);
  await using admin = await site.connect();
  for (const user of [READER, BULK_USER, ...clients]) {
    await usersBy(admin).setPassword(user, PASSWORD);
    // The standby gets its ACLs from the mirror.
    if (name === "primary") await usersBy(admin).grant(user, aclsOf(user));
  }
  return site;
}

function aclsOf(user: string): AclBinding[] {
  if (user === READER) {
    return [
      { operation: "read", resource: "topic", name: "*" },
      { operation: "describe", resource: "topic", name: "*" },
      { operation: "describe", resource: "group", name: "*" },
      // Only a superuser can list the ACLs.
      { operation: "alter", resource: "cluster", name: "" },
    ];
  }
  const topics = { resource: "topic", name: `${user}-*` } as const;
  return [
    { operation: "read", resource: "group", name: user },
    { operation: "read", ...topics },
    { operation: "write", ...topics },
    ...user === "java-streams" ? [{ operation: "create", ...topics } as const] : [],
  ];
}

/** Creates the topics of all clients. */
export async function createTopics(
  { clients, durationMs, primary }: Run & { primary: Site },
): Promise<void> {
  const ageMs = Math.round(durationMs / SEGMENTS);
  await using admin = await primary.connect();
  await admin.createTopic(BULK_TOPIC.name, { partitions: BULK_TOPIC.partitions });
  for (const client of clients) {
    for (const [name, { partitions, policy }] of Object.entries(TOPICS)) {
      const settings = { "segment.ms": `${ageMs}`, "cleanup.policy": policy };
      await admin.createTopic(`${client}-${name}`, { partitions, settings });
    }
  }
}
