/**
 * Lists the busiest clients of all nodes.
 *
 * @module
 */

import type { NodeContext } from "../features/mod.ts";
import { defineService, rpc } from "../rpc/mod.ts";
import {
  type ClientIdentity,
  clientKeyOf,
  type ClientRow,
  type ClientTable,
  NO_TRAFFIC,
  sumOfTraffic,
  type Traffic,
} from "./client_table.ts";

/** Maximum number of clients in a list. */
export const CLIENTS_MAX = 500;
const MAIN_TOPICS = 3;
const TIMEOUT_MS = 2000;

/** Selects clients. */
export interface ClientQuery {
  readonly limit: number;
  /** Only the writers of this topic, with their rates in it. */
  readonly topic?: string | undefined;
  /** A substring of the client id, the user, the address or the software. */
  readonly search?: string | undefined;
}

/** A client, summed over the nodes. */
export interface ClientReport extends ClientIdentity, Pick<ClientRow, "connections" | "lastError"> {
  readonly nodes: number[];
  readonly perSecond: Traffic;
  readonly topics: { name: string; load: number }[];
}

/** The busiest clients first. The totals include those beyond the limit. */
export interface ClientsReport {
  readonly clients: ClientReport[];
  readonly connections: number;
  readonly perSecond: Traffic;
  readonly hasMore: boolean;
  /** The nodes that did not respond. */
  readonly missingNodes: number[];
}

/** Fetches the clients of another node. */
export const CLIENTS_RPC = defineService("clients", {
  list: rpc<ClientQuery, ClientsReport>({ timeoutMs: TIMEOUT_MS }),
});

/** Dependencies of the reports. */
export interface ClientsDeps extends Pick<NodeContext, "isLive" | "metadata" | "nodeId" | "peers"> {
  readonly clients: ClientTable;
}

/** Lists this node's clients. */
export function localClients(
  { clients: table, nodeId }: Pick<ClientsDeps, "clients" | "nodeId">,
  { limit, search = "", topic }: ClientQuery,
): ClientsReport {
  table.tick();
  const nowMs = table.clock.nowMs();
  const all = [...table.rows.values()].flatMap((row) => {
    const counter = topic === undefined ? row.total : row.topics.get(topic);
    if (counter === undefined || (topic !== undefined && !counter.hasProduced)) return [];
    return {
      row,
      connections: row.connections,
      perSecond: counter.rates({ nowMs, sinceMs: row.sinceMs }),
    };
  });
  const found = all.filter(({ row }) =>
    Object.values(row.identity).some((text) => text.includes(search))
  );
  const clients = found.sort(busiestFirst).slice(0, limit).map(
    ({ row: { identity, lastError, sinceMs, topics }, ...rest }) => {
      const loads = Array.from(
        topics,
        ([name, counter]) => ({ name, load: loadOf(counter.rates({ nowMs, sinceMs })) }),
      );
      return { ...identity, ...rest, lastError, nodes: [nodeId], topics: mainTopicsOf(loads) };
    },
  );
  return { clients, ...totalOf(all), hasMore: found.length > limit, missingNodes: [] };
}

/** Lists the clients of all nodes that respond. */
export async function clusterClients(
  deps: ClientsDeps,
  query: ClientQuery,
): Promise<ClientsReport> {
  const { isLive, metadata, nodeId, peers } = deps;
  // A client may be among the busiest only in the sum.
  const wide = { ...query, limit: CLIENTS_MAX };
  const others = [...metadata.state.nodes.keys()].filter((id) => id !== nodeId);
  const responses = await Promise.all(
    others.map((id) =>
      isLive(id) ? CLIENTS_RPC.list.call(peers, id, wide).catch(() => null) : null
    ),
  );
  const reports = [localClients(deps, wide), ...responses.filter((each) => each !== null)];
  const clients = Array.from(
    Map.groupBy(reports.flatMap(({ clients }) => clients), clientKeyOf).values(),
    (parts) => ({
      ...parts[0]!,
      ...totalOf(parts),
      nodes: parts.flatMap(({ nodes }) => nodes).sort((a, b) => a - b),
      topics: mainTopicsOf(parts.flatMap(({ topics }) => topics)),
      lastError:
        parts.flatMap(({ lastError }) => lastError ?? []).sort((a, b) => b.atMs - a.atMs)[0] ??
          null,
    }),
  );
  return {
    clients: clients.sort(busiestFirst).slice(0, query.limit),
    ...totalOf(reports),
    hasMore: clients.length > query.limit || reports.some(({ hasMore }) => hasMore),
    missingNodes: others.filter((_, i) => responses[i] === null),
  };
}

type Usage = Pick<ClientReport, "connections" | "perSecond">;

function totalOf(parts: readonly Usage[]): Usage {
  return {
    connections: parts.reduce((sum, { connections }) => sum + connections, 0),
    perSecond: parts.reduce((sum, { perSecond }) => sumOfTraffic(sum, perSecond), NO_TRAFFIC),
  };
}

function mainTopicsOf(topics: ClientReport["topics"]): ClientReport["topics"] {
  const loads = new Map<string, number>();
  for (const { load, name } of topics) loads.set(name, load + (loads.get(name) ?? 0));
  return Array.from(loads, ([name, load]) => ({ name, load })).sort((a, b) => b.load - a.load)
    .slice(0, MAIN_TOPICS);
}

function busiestFirst(a: Usage, b: Usage): number {
  return loadOf(b.perSecond) - loadOf(a.perSecond) || b.connections - a.connections;
}

/**
 * Weighs traffic in produced bytes, so that a flood of small messages or of requests ranks high
 * too.
 */
function loadOf({ consumedBytes, producedBytes, producedMessages, requests }: Traffic): number {
  return producedBytes + consumedBytes / 4 + 500 * (producedMessages + requests);
}
