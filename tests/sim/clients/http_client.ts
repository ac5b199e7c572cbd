/**
 * An HTTP client for the simulated cluster.
 *
 * @module
 */

// Preloaded, because nodes import this on their first HTTP request, and simulated time would
// advance during the load.
import "../../../server/protocols/http/http_server.ts";
import { concatBytes, type Connection } from "../../../world/mod.ts";
import type { DirectedCluster } from "../directed_cluster.ts";
import { CLIENT_PORT } from "../machine.ts";
import { parsePartitionName } from "../../../server/metadata/mod.ts";
import type { MessagePage } from "../../../server/protocols/http/routes/messages.ts";

type Cluster = Pick<DirectedCluster, "clock" | "network">;

/** A request. A body that is neither a string nor bytes is sent as JSON. */
export interface HttpRequest {
  /** Method and target, such as `GET /v1/topics`. */
  readonly line: string;
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
}

/** Connects to the client port of a node, for any protocol. */
export function connectTo({ network }: Cluster, host: string): Promise<Connection> {
  return network.host("client").connect({ host, port: CLIENT_PORT }, { timeoutMs: 1000 });
}

/** Encodes a request. */
export function encodeHttpRequest({ body, headers, line }: HttpRequest): Uint8Array {
  const encoder = new TextEncoder();
  const isJson = body !== undefined && typeof body !== "string" && !(body instanceof Uint8Array);
  const bytes = body instanceof Uint8Array
    ? body
    : encoder.encode(isJson ? JSON.stringify(body) : `${body ?? ""}`);
  const head = Object.entries({
    host: "localhost",
    "content-type": isJson ? "application/json" : "application/octet-stream",
    "content-length": bytes.length,
    ...headers,
  }).map(([name, value]) => `${name}: ${value}\r\n`).join("");
  return concatBytes([encoder.encode(`${line} HTTP/1.1\r\n${head}\r\n`), bytes]);
}

/** Sends a request on a new connection. `json` is `null` if the response has no JSON. */
export async function sendHttp(
  cluster: Cluster,
  request: HttpRequest,
  host = "n1",
): ReturnType<typeof sendHttpOn> {
  return await sendHttpOn(await connectTo(cluster, host), request);
}

/** Like {@link sendHttp}, on a connection that it then closes. */
export async function sendHttpOn(
  connection: Connection,
  request: HttpRequest,
  // deno-lint-ignore no-explicit-any -- as from JSON.parse(); the tests assert its shape
): Promise<{ status: number; json: any; head: string; bodyBytes: number }> {
  const headers = { ...request.headers, connection: "close" };
  await connection.write(encodeHttpRequest({ ...request, headers }));
  const into = new Uint8Array(4096);
  const decoder = new TextDecoder();
  let text = "";
  let receivedBytes = 0;
  while (true) {
    const count = await connection.read(into);
    if (count === null) break;
    receivedBytes += count;
    text += decoder.decode(into.subarray(0, count), { stream: true });
    if (receivedBytes < 2 * into.length && text.includes("text/event-stream\r\n")) break; // an event stream never ends
  }
  connection.close();
  const [head = "", body = ""] = text.split("\r\n\r\n");
  const json = /^content-type: .*json/m.test(head) ? JSON.parse(body) : null;
  return {
    status: Number(head.split(" ")[1]),
    json,
    head,
    bodyBytes: receivedBytes - head.length - 4,
  };
}

/**
 * Reads up to `count` committed messages of a partition, starting at `offset`. Returns `null` on an
 * error.
 */
export async function readPage(
  cluster: Cluster,
  { count, offset, partition }: { partition: string; offset: number; count: number },
  host: string,
): Promise<[offset: number, value: string][] | null> {
  const { index, topic } = parsePartitionName(partition);
  const line =
    `GET /v1/topics/${topic}/messages?partition=${index}&offset=${offset}&limit=${count}`;
  const { json, status } = await sendHttp(cluster, { line }, host);
  if (status !== 200) return null;
  return (json as MessagePage).messages.map(({ offset, value }) => [offset, value as string]);
}
