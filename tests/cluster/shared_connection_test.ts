/** Sends the requests of several users over the same connections, as a proxy's pool does. */

import assert from "node:assert/strict";
import { Agent, type IncomingMessage, request } from "node:http";
import { createConnection } from "node:net";
import { text } from "node:stream/consumers";
import { readOwnerToken } from "../../cli/common/mod.ts";
import { WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { usersBy } from "../helpers/users.ts";
import { withCluster } from "./mod.ts";

const PASSWORD = "sesame-0123456789";
const NO_QUOTA = { producerByteRate: null, consumerByteRate: null, connections: null };
const QUOTAS = {
  bulk: NO_QUOTA,
  light: { ...NO_QUOTA, producerByteRate: 2000 },
  single: { ...NO_QUOTA, connections: 1 },
};
const PRODUCE = "POST /v1/topics/t/messages";
/** The longest delay of a login, less a margin for the timers of two processes. */
const HOST_DELAY_MS_MIN = 900;

/** One kept connection of a trusted proxy. */
class PooledConnection implements Disposable {
  readonly #agent = new Agent({ keepAlive: true, maxSockets: 1 });

  constructor(readonly port: number) {}

  async send(
    line: string,
    { body = "", password = PASSWORD, user }: { body?: string; password?: string; user?: string },
  ): Promise<{ status: number; isKept: boolean; durationMs: number }> {
    const [method, path] = line.split(" ");
    const headers = { "x-forwarded-for": "10.0.0.7", "content-type": "text/plain" };
    const login = user === undefined ? {} : { auth: `${user}:${password}` };
    const options = { ...login, agent: this.#agent, headers, method, path, port: this.port };
    const startMs = performance.now();
    const response = await new Promise<IncomingMessage>((resolve, reject) =>
      request({ ...options, host: "127.0.0.1" }, resolve).on("error", reject).end(body)
    );
    await text(response);
    const isKept = response.headers.connection !== "close";
    return { status: response.statusCode!, isKept, durationMs: performance.now() - startMs };
  }

  [Symbol.dispose](): void {
    this.#agent.destroy();
  }
}

Deno.test("Users that share a proxy's connections", (t) =>
  withCluster({ WALRUS_TRUSTED_PROXY: "127.0.0.1" }, async ({ clientPorts, nodes: [node] }) => {
    const password = readOwnerToken(node!.options.dataDir);
    await using owner = await WalrusClient.connect(node!.clientAddress, {
      ...LONG_TIMEOUT,
      password,
    });
    await owner.createTopic("t");
    for (const [name, quota] of Object.entries(QUOTAS)) {
      await owner.http(`PUT /v1/users/${name}`, { password: PASSWORD, quota });
      await usersBy(owner).grant(name, [{ operation: "alter", resource: "cluster", name: "" }]);
    }
    const connect = () => new PooledConnection(clientPorts[0]!);

    await t.step("pay for their own bytes", async () => {
      using link = connect();
      const startMs = performance.now();
      for (let round = 0; round < 4; round++) {
        await link.send(PRODUCE, { user: "bulk", body: "x" });
        await link.send(PRODUCE, { user: "light", body: "x".repeat(3000) });
      }
      // 12 kB at 2 kB/s, less the burst and the last request.
      assert(performance.now() - startMs > 2500, "the quota was not applied");
    });

    await t.step("pay also if the node writes before their login", async () => {
      const login = `Authorization: Basic ${btoa(`light:${PASSWORD}`)}\r\n`;
      const produce = (header: string) =>
        `${PRODUCE} HTTP/1.1\r\nHost: localhost\r\n${login}${header}Content-Type: text/plain\r\n` +
        `Content-Length: 3000\r\n\r\n${"x".repeat(3000)}`;
      const ready = "GET /ready HTTP/1.1\r\nHost: localhost\r\n\r\n";
      for (const requests of [produce("Expect: 100-continue\r\n"), ready + produce("")]) {
        const socket = createConnection(clientPorts[0]!, "127.0.0.1").setEncoding("utf8");
        const chunks = socket[Symbol.asyncIterator]();
        const send = async (text: string) => {
          socket.write(text);
          let received = "";
          while (!received.includes('"offset"')) {
            received += (await chunks.next()).value ?? assert.fail("closed");
          }
        };
        await send(produce(""));
        const startMs = performance.now();
        for (let round = 0; round < 3; round++) await send(requests);
        socket.destroy();
        assert(performance.now() - startMs > 2500, "the quota was not applied");
      }
    });

    await t.step("own no idle connection, but one for each request in flight", async () => {
      using first = connect();
      using second = connect();
      const user = "single";
      for (const link of [first, second, first, second]) {
        assert.equal((await link.send(PRODUCE, { user })).status, 200);
      }
      await owner.createTopic("empty");
      const waits = [first, second].map((link) =>
        link.send("POST /v1/topics/empty/queues/q/acquire?waitMs=3000", { user })
      );
      const statuses = (await Promise.all(waits)).map(({ status }) => status);
      assert.deepEqual(statuses.toSorted(), [200, 503]);
    });

    await t.step("are told if the node won't keep a connection without a login", async () => {
      using link = connect();
      assert.equal((await link.send("GET /ready", {})).isKept, false);
      await link.send(PRODUCE, { user: "bulk" });
      assert.equal((await link.send("GET /ready", {})).isKept, true);
    });

    await t.step("can't guess a known user's password faster than another's", async () => {
      using link = connect();
      const guess = (user: string) => link.send(PRODUCE, { user, password: "wrong" });
      for (let count = 0; count < 10; count++) await guess("stale");
      for (const user of ["stale", "bulk", "bulk"]) {
        const { durationMs, status } = await guess(user);
        assert.equal(status, 401);
        assert(durationMs > HOST_DELAY_MS_MIN, `${user}: ${durationMs} ms`);
      }
    });
  }, { nodes: 1 }));
