/**
 * The route that lists clients.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import { CLIENTS_MAX } from "../../../reports/mod.ts";
import { timeText } from "../common/message_json.ts";
import { jsonOf, type Route, route } from "../common/routes.ts";
import { count, integer, time, TopicName } from "../common/schemas.ts";

const ClientRates = z.object({
  requests: z.number().describe("Pipelined requests of the text protocol count as one"),
  producedMessages: z.number().describe("Includes rejected messages"),
  producedBytes: z.number(),
  consumedBytes: z.number(),
}).describe("Averages over the last 10 to 20 seconds").openapi("ClientRates");

/** The connections that have the same protocol, id, user, address and software. */
export const Client = z.object({
  protocol: z.enum(["http", "kafka", "text"]),
  clientId: z.string().describe("Kafka's `client.id`, or the header `Walrus-Client-Id`"),
  user: z.string(),
  address: z.string(),
  software: z.string(),
  connections: count,
  nodes: z.array(count),
  perSecond: ClientRates,
  topics: z.array(z.string()).describe("Its three busiest topics"),
  lastError: z.object({ text: z.string(), time }).nullable(),
  // Code generators use the name `Client` themselves.
}).openapi("ClientActivity");
export type Client = z.infer<typeof Client>;

/** The busiest clients, and the totals of all. */
export const ClientList = z.object({
  clients: z.array(Client),
  connections: count,
  perSecond: ClientRates,
  hasMore: z.boolean(),
  missingNodes: z.array(count).describe("Nodes that did not respond. Their clients are omitted"),
}).openapi("ClientList");
export type ClientList = z.infer<typeof ClientList>;

/** Lists the clients of all nodes. */
export const CLIENTS_ROUTE: Route = route("GET /v1/clients", {
  id: "listClients",
  summary: "List the busiest clients",
  description:
    "Requires `alter` on the cluster. A disconnected client stays listed for five minutes.",
  query: z.object({
    limit: integer(1, CLIENTS_MAX).default(50),
    topic: TopicName.optional().describe("Only the writers of this topic, with their rates in it"),
    search: z.string().max(255).optional().describe(
      "A substring of the id, user, address or software",
    ),
  }),
  response: jsonOf(ClientList, "The clients of all nodes, busiest first"),
}, async ({ broker, query }) => {
  const report = await broker.clients(query);
  const clients = report.clients.map(({ lastError, topics, ...client }) => ({
    ...client,
    topics: topics.map(({ name }) => name),
    lastError: lastError && { text: lastError.text, time: timeText(lastError.atMs)! },
  }));
  return { ...report, clients };
});
