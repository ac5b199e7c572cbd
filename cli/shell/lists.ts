/**
 * Reads complete lists from the paginated HTTP API, and prints them.
 *
 * @module
 */

import { apiPath } from "../../client/common/api_path.ts";
import { ForbiddenError } from "../../client/common/errors.ts";
import type { WalrusClient } from "../../client/mod.ts";
import { isSuperuserAcl, operationsAllowedBy, type Resource } from "../../server/common/acls.ts";
import type {
  Group,
  LocalNode,
  Node,
  Queue,
  Session,
  Topic,
  User,
} from "../../server/protocols/http/api.ts";
import { problemLine, storageFailureOf } from "../../server/common/problem.ts";
import { type NounFlags, printTable, selected, type ShellDeps } from "./parts.ts";

interface Lists {
  groups: Group;
  nodes: Node;
  queues: Queue;
  topics: Topic;
  users: User;
}

/** Maximum page size of the API. */
const PAGE_MAX = 1000;

/** Fetches all pages of a list, and returns the items ordered by name. */
export async function listOf<Name extends keyof Lists>(
  client: Pick<WalrusClient, "http">,
  name: Name,
  { hasTrend = false, search = "" }: { hasTrend?: boolean; search?: string | undefined } = {},
): Promise<Lists[Name][]> {
  const trend = hasTrend ? "true" : undefined;
  const items: Lists[Name][] = [];
  for (let after: string | null = ""; after !== null;) {
    const path = apiPath([name], { limit: PAGE_MAX, after, search, trend });
    const page: Record<Name, Lists[Name][]> & { next: string | null } = await client.http(
      `GET ${path}`,
    );
    for (const item of page[name]) items.push(item);
    after = page.next;
  }
  return items;
}

/**
 * Prints a list. Warns if the queried node's storage has failed, because the list may then be
 * stale.
 */
export function printList<Name extends "nodes" | "topics">(
  deps: ShellDeps,
  { json, name: id, order }: NounFlags & { order?: (a: Lists[Name], b: Lists[Name]) => number },
  name: Name,
  table: (items: Lists[Name][], columns?: number) => string[],
): Promise<void> {
  return deps.withClient(async (client) => {
    const [all, nodeMetrics] = await Promise.all([
      listOf(client, name),
      ifAuthorized(client.http<LocalNode>("GET /v1/node")),
    ]);
    const items = selected(all, { deps, name: id, namesOf: (each) => [each.id], noun: name });
    if (order) items.sort(order);
    const failure = nodeMetrics && storageFailureOf(nodeMetrics);
    if (failure !== null) deps.warn(problemLine(failure));
    printTable(deps, { [name]: items }, { json, table: (_, columns) => table(items, columns) });
  });
}

/** Warns that a list may be incomplete, unless the user may describe all of these resources. */
export async function warnIfFiltered(
  client: Pick<WalrusClient, "http">,
  { deps, noun, resources }: { deps: ShellDeps; noun: string; resources: readonly Resource[] },
): Promise<void> {
  const { acls } = await client.http<Session>("GET /v1/session");
  const describesAll = (resource: Resource) =>
    acls.some((acl) =>
      acl.resource === resource && acl.name === "*" && operationsAllowedBy(acl).includes("describe")
    );
  if (acls.some(isSuperuserAcl) || resources.every(describesAll)) return;
  deps.warn(`Only the ${noun} that you may describe are listed.`);
}

/** Returns the response, or `null` if the user isn't authorized. */
function ifAuthorized<T>(response: Promise<T>): Promise<T | null> {
  return response.catch((error) => {
    if (error instanceof ForbiddenError) return null;
    throw error;
  });
}
