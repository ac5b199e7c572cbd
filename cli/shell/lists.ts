/**
 * Reads complete lists from the paginated HTTP API.
 *
 * @module
 */

import type { WalrusClient } from "../../client/mod.ts";
import type { Group, Node, Queue, Topic, User } from "../../server/protocols/http/api.ts";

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
): Promise<Lists[Name][]> {
  const items: Lists[Name][] = [];
  for (let after: string | null = ""; after !== null;) {
    const path = `/v1/${name}?limit=${PAGE_MAX}&after=${encodeURIComponent(after)}` as const;
    const page: Record<Name, Lists[Name][]> & { next: string | null } = await client.http(
      `GET ${path}`,
    );
    for (const item of page[name]) items.push(item);
    after = page.next;
  }
  return items;
}
