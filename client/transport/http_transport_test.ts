import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { WalrusClient } from "../client.ts";
import {
  ClientClosedError,
  ForbiddenError,
  InvalidRequestError,
  OutcomeUnknownError,
  ProtocolError,
  RequestTimeoutError,
  UnavailableError,
} from "../common/errors.ts";
import { Bench, TIMEOUT_MS } from "../../tests/helpers/client/client_bench.ts";
import { startFakeNode } from "../../tests/helpers/client/mod.ts";

/** Both nodes return the same response to every request. */
async function benchWith(response: string): Promise<{ bench: Bench; client: WalrusClient }> {
  const bench = await Bench.make();
  for (const node of bench.nodes) node.httpResponse = () => response;
  return { bench, client: await bench.connect() };
}

function problem(status: number, detail: string): string {
  const problemJson = JSON.stringify({ status, detail });
  return `HTTP/1.1 ${status} Problem\r\nContent-Type: application/problem+json\r\n\r\n${problemJson}`;
}

Deno.test("WalrusClient.http() sends credentials and a body that a standard HTTP server can parse", async () => {
  const heard: string[] = [];
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    async (request) => {
      const { headers, method, url } = request;
      if (url.endsWith("/live")) return new Response("live");
      const login = atob(headers.get("authorization")!.replace("Basic ", ""));
      heard.push(
        `${method} ${new URL(url).pathname} ${login} ${JSON.stringify(await request.json())}`,
      );
      return Response.json({ name: "größer" });
    },
  );
  await using node = await startFakeNode();
  // The fake node handles authentication, and the other server handles HTTP.
  const addresses = [node.address, `127.0.0.1:${server.addr.port}`].join();
  node.node.httpResponse = () => problem(503, "unavailable: this node is starting");
  const login = { user: "ann", password: "a:b" };
  await using client = await WalrusClient.connect(addresses, login);
  const answer = await client.http("POST /v1/topics", { name: "größer" });
  deepStrictEqual(
    [answer, heard],
    [{ name: "größer" }, [
      'POST /v1/topics ann:a:b {"name":"größer"}',
    ]],
  );
});

Deno.test("WalrusClient.http() rejects with the node's errors", async () => {
  const errors: [string, new (text: string) => Error][] = [
    [problem(403, "forbidden: ann may not alter the cluster"), ForbiddenError],
    [problem(504, "outcome unknown: no answer"), OutcomeUnknownError],
    [problem(503, "unavailable: no majority"), UnavailableError],
    ["HTTP/1.1 500 Other\r\n\r\n{}", ProtocolError],
  ];
  for (const [response, type] of errors) {
    const { bench, client } = await benchWith(response);
    await rejects(bench.run(client.http("DELETE /v1/topics/t")), type);
    await client.close();
    await rejects(client.http("GET /v1/topics"), ClientClosedError);
  }
});

Deno.test("WalrusClient.http() retries only reads if a response is lost", async () => {
  for (const response of ["", "HTTP/1.1 200 OK\r\n\r\n[1, 2"]) {
    const { bench, client } = await benchWith(response);
    await rejects(bench.run(client.http("DELETE /v1/topics/t")), OutcomeUnknownError);
    strictEqual(bench.b.requests.length, 0);
    await rejects(bench.run(client.http("GET /v1/topics")), RequestTimeoutError);
    strictEqual(bench.b.requests.length, 1);
    bench.b.httpResponse = () => "HTTP/1.1 200 OK\r\n\r\n[1, 2]";
    deepStrictEqual(await bench.run(client.http("GET /v1/topics")), [1, 2]);
  }
});

Deno.test("WalrusClient.http() disconnects from an unresponsive node", async () => {
  const { bench, client } = await benchWith("HTTP/1.1 204 No Content\r\n\r\n");
  bench.a.behaviour = "hung";
  const startMs = bench.clock.nowMs();
  strictEqual(await bench.run(client.http("GET /v1/topics")), undefined);
  match(`${Math.round((bench.clock.nowMs() - startMs) / TIMEOUT_MS)}`, /^1$/);
});

Deno.test("WalrusClient.http() sends no write to a frozen node, and notifies the other connections", async () => {
  const { bench, client } = await benchWith("HTTP/1.1 204 No Content\r\n\r\n");
  bench.a.behaviour = "hung";
  await bench.run(client.http("DELETE /v1/topics/t"));
  const startMs = bench.clock.nowMs();
  await bench.run(client.http("DELETE /v1/topics/u"));
  ok(bench.clock.nowMs() - startMs < TIMEOUT_MS / 2, "the second request doesn't wait");
  await bench.run(client.register("t"));
  deepStrictEqual(bench.a.requests, []);
  deepStrictEqual(bench.b.requests, ["DELETE /v1/topics/t", "DELETE /v1/topics/u", "REGISTER t"]);
});

Deno.test("WalrusClient.http() rejects a line break in a path or header", async () => {
  const { client } = await benchWith("");
  await rejects(client.http("GET /a HTTP/1.1\r\n\r\nGET /b"), InvalidRequestError);
  await rejects(client.http("GET /a", undefined, { headers: { a: "\n" } }), InvalidRequestError);
});

Deno.test("WalrusClient.fetch() is not starved by requests for offline partitions", async () => {
  const bench = await Bench.make();
  const timeoutMs = 10_000;
  const headers = "walrus-next-offset: 0\r\nwalrus-topic-id: id\r\nwalrus-partition-count: 1";
  for (const node of bench.nodes) {
    node.httpResponse = (request) =>
      request.includes("offline") ? null : `HTTP/1.1 200 OK\r\n${headers}\r\n\r\n`;
  }
  const client = await bench.connect({ timeoutMs });
  const startMs = bench.clock.nowMs();
  for (let i = 0; i < 200; i++) client.fetch(`offline/${i}`, 0).catch(() => {});
  await bench.run(client.fetch("healthy", 0));
  ok(bench.clock.nowMs() - startMs < timeoutMs / 10);
  await bench.run(client.close());
});
