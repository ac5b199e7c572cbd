import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { IncomingMessage, ServerResponse } from "node:http";
import { fake } from "../../../tests/helpers/fake.ts";
import { crc32cByTables } from "../../../storage/mod.ts";
import { type Connection, sleep } from "../../../world/mod.ts";
import { RealClock } from "../../../world/real/mod.ts";
import { connectedEnds } from "../../../tests/helpers/world/mod.ts";
import type { Broker } from "../../broker/mod.ts";
import {
  InvalidSettingError,
  MemoryPool,
  READ_BYTES_MAX,
  UnavailableError,
} from "../../common/mod.ts";
import { canonicalName, parsePartitionName, partitionName } from "../../metadata/mod.ts";
import { DecompressionBudget } from "../../records/mod.ts";
import { producedBatch } from "../../../tests/helpers/records/mod.ts";
import { type DataWait, WatermarkWait } from "../../controller/mod.ts";
import type { Access } from "../../auth/mod.ts";
import { ClientConnection, type OpenSession, type Session } from "../mod.ts";
import {
  testAccess,
  testBudgets,
  testGuard,
  UNLIMITED_LOGIN,
} from "../../../tests/helpers/protocols/mod.ts";
import { type HttpSession, PIPELINED_MAX } from "./common/http_session.ts";
import type { MessagePage } from "./api.ts";
import { openHttp } from "./mod.ts";
import { type TestBroker, TestBrokers } from "../../../tests/helpers/test_broker.ts";

const NODES = new TestBrokers();
Deno.test.afterEach(() => NODES.stop());

const ENCODER = new TextEncoder();
const FRAME_BYTES_MAX = 100_000;

/** An HTTP client connected to the broker of a test node. */
class TestClient {
  readonly clock = new RealClock();
  readonly session: Session;
  readonly ended: Promise<void>;
  readonly #own: Connection;
  /** The server side of the connection. */
  readonly served: Connection;
  /** Creates further sessions on the same node. */
  readonly open: OpenSession;
  /** One user's fair share fits three messages of 2 MB. */
  readonly #largeMessages: MemoryPool;
  /** The node's response budget. It is exhausted unless a test adds to it. */
  readonly responses: MemoryPool;
  #received = "";

  /**
   * @param fields Overrides for the client's `Access`.
   * @param largeRequests The memory pool that enables large requests.
   * @param other A client whose node this one shares.
   */
  static async start(
    fields: Partial<Access> = {},
    awaitQuota = () => Promise.resolve(),
    largeRequests?: MemoryPool,
    other?: TestClient,
  ): Promise<TestClient> {
    const broker = other?.broker ?? await NODES.start();
    return new TestClient(broker, fields, awaitQuota, largeRequests, other);
  }

  constructor(
    readonly broker: TestBroker,
    fields: Partial<Access>,
    awaitQuota: () => Promise<void>,
    largeRequests?: MemoryPool,
    other?: TestClient,
  ) {
    const [own, served] = connectedEnds();
    this.#own = own;
    this.served = served;
    const { clock } = this;
    this.#largeMessages = other === undefined ? new MemoryPool(9e6, clock) : other.#largeMessages;
    this.responses = other?.responses ?? new MemoryPool(6 * READ_BYTES_MAX, clock);
    const access = testAccess(broker, fields);
    this.open = other?.open ?? openHttp({
      crc32c: crc32cByTables,
      maxFrameBytes: largeRequests === undefined ? FRAME_BYTES_MAX : 4e6,
      isEncrypted: false,
      loadConsole: null,
      hasPublicMetrics: false,
      names: () => ({ ownNames: [], isLocal: false }),
      reports: () => broker,
      decompression: new DecompressionBudget(clock),
    });
    this.session = this.open({
      connection: Object.assign(new ClientConnection(served), { awaitQuota }),
      listener: 0,
      acceptedMs: clock.nowMs(),
      guard: testGuard(clock),
      clock,
      budgets: testBudgets(clock, {
        largeMessages: this.#largeMessages,
        responses: this.responses,
        ...(largeRequests && { largeRequests }),
      }),
      access,
      openAccess: () => access,
      login: UNLIMITED_LOGIN,
    });
    this.ended = this.session.run();
  }

  send(text: string): Promise<void> {
    return this.#own.write(ENCODER.encode(text.replaceAll("\n", "\r\n")));
  }

  /** Reads until the pattern matches, and returns everything received since the last call. */
  async until(pattern: RegExp): Promise<string> {
    const decoder = new TextDecoder();
    const into = new Uint8Array(1000);
    while (!pattern.test(this.#received)) {
      const count = await this.#own.read(into);
      assert.ok(count !== null, `the connection ended after: ${this.#received}`);
      this.#received += decoder.decode(into.subarray(0, count), { stream: true });
    }
    const received = this.#received;
    this.#received = "";
    return received;
  }

  close(): void {
    this.#own.close();
  }
}

const POST = "POST /v1/topics/logs/messages HTTP/1.1\nHost: localhost\nContent-Type: text/plain\n";

Deno.test("HttpSession serves consecutive requests and has no idle timeout", async () => {
  const client = await TestClient.start();
  await client.send("GET /live HTTP/1.1\nHost: localhost\n\n");
  assert.match(await client.until(/live\n$/), /^HTTP\/1\.1 200 OK/);
  assert.equal(client.session.isMidRequest, false);
  await client.send("GET /v1/nothing HTTP/1.1\nHost: localhost\n\n");
  assert.match(await client.until(/}\n$/), /^HTTP\/1\.1 404 .*"code":"notFound"/s);
  // A HEAD response has no body, but must not report a length of 0.
  await client.send("HEAD /live HTTP/1.1\nHost: localhost\n\n");
  assert.doesNotMatch(await client.until(/\r\n\r\n$/), /content-length/i);
  await client.send("GET /live HTTP/1.1\nHost: localhost\n\n");
  await client.until(/live\n$/);
  client.close();
  await client.ended;
});

Deno.test("HttpSession takes the host from the Host header, regardless of the path", async () => {
  const client = await TestClient.start();
  await client.send("GET //localhost/v1/topics HTTP/1.1\nHost: evil.example\n\n");
  // DNS rebinding: evil.example may resolve to this node.
  assert.match(await client.until(/}\n$/), /"code":"unknownHost"/);
  await client.send("GET /\\localhost/v1/topics HTTP/1.1\nHost: evil.example\n\n");
  assert.match(await client.until(/}\n$/), /^HTTP\/1\.1 400 .*invalid path/s);
  await client.send("GET /live HTTP/1.1\nHost: localhost/v1/topics#\n\n");
  assert.match(await client.until(/}\n$/), /^HTTP\/1\.1 400 .*invalid Host/s);
  // A load balancer sends its own host name.
  await client.send("GET /live HTTP/1.1\nHost: logs.example\n\n");
  assert.match(await client.until(/live\n$/), /^HTTP\/1\.1 200 OK/);
  client.close();
  await client.ended;
});

Deno.test("HttpSession explains why a request is invalid and what is allowed", async () => {
  const client = await TestClient.start();
  const ask = async (line: string, body = "", type = "application/json") => {
    const head = `Host: localhost\nContent-Type: ${type}\nContent-Length: ${body.length}\n\n`;
    await client.send(`${line} HTTP/1.1\n${head}${body}`);
    return await client.until(/}\n$/);
  };
  const messages = "/v1/topics/logs/messages";
  const reset = "POST /v1/groups/billing/reset";
  for (
    const [response, expected] of [
      [
        await ask(`GET ${messages}?last=2`),
        /400 .*unknown query parameter last: use .*offset,.*limit/s,
      ],
      [
        await ask(`${reset}?dryRun=true`, "{}"),
        /400 .*unknown query parameter dryRun: .*takes no parameters/s,
      ],
      [await ask(`GET ${messages}?time=yesterday`), /time: expected 2026-/],
      [await ask(`POST ${messages}`, '{"vale":"1"}'), /unknown field vale: use value, key/],
      [await ask(reset, '{"topic":"logs","to":"last"}'), /"detail":"to: [^;]*earliest[^;]*latest/],
      [
        await ask(reset, '{"topic":"logs"}', "application/merge-patch+json"),
        /400 .*offset: required/s,
      ],
      [await ask(reset, "{}", "text/plain"), /415 .*Content-Type: application\/json/s],
      [await ask(`GET ${messages}`), /404 .*unknown topic logs/s],
    ] as const
  ) assert.match(response, expected);
  client.close();
  await client.ended;
});

Deno.test("HttpSession rejects JSON with too many values, and stops at the first invalid message", async () => {
  const client = await TestClient.start({}, undefined, new MemoryPool(5e6, new RealClock()));
  const ask = async (path: string, body: string, type = "application/json") => {
    const head = `Host: localhost\nContent-Type: ${type}\nContent-Length: ${body.length}\n\n`;
    await client.send(`POST /v1/${path} HTTP/1.1\n${head}${body}`);
    return await client.until(/}\n$/);
  };
  const list = (item: string, count: number) => `[${`${item},`.repeat(count - 1)}${item}]`;
  const messages = "topics/logs/messages";
  const values = /413 .*exceeds \d+ JSON values: split it into several requests/s;
  assert.match(await ask(messages, list("1", 1_000_000)), values);
  assert.match(await ask("topics", `{"name":${list("{}", 10_000)}}`), values);
  const wrong = `[{"value":"1"},${list('{"vale":"1"}', 30_000).slice(1)}`;
  assert.match(await ask(messages, wrong), /"detail":"1\.value: required; 1: unknown field vale/);
  client.close();
  await client.ended;
});

Deno.test("HttpSession stores the body as a message value if its content type only resembles JSON", async () => {
  const client = await TestClient.start();
  const head = POST.replace("text/plain", "application/cloudevents+json; charset=utf-8");
  await client.send(`${head}Content-Length: 7\n\n{"a":1}`);
  assert.match(await client.until(/}\n$/), /{"partition":0,"offset":0}/);
  await client.send("GET /v1/topics/logs/messages?offset=0 HTTP/1.1\nHost: localhost\n\n");
  assert.match(await client.until(/isEnd.*}\n$/), /"value":"{\\"a\\":1}"/);
  client.close();
  await client.ended;
});

Deno.test("HttpSession accepts a message without a content type", async () => {
  const client = await TestClient.start();
  const head = POST.replace("Content-Type: text/plain\n", "");
  await client.send(`${head}Content-Length: 5\n\nhello`);
  assert.match(await client.until(/}\n$/), /{"partition":0,"offset":0}/);
  client.close();
  await client.ended;
});

Deno.test("HttpSession rejects compressed bodies instead of storing them undecoded", async () => {
  const client = await TestClient.start();
  for (const type of ["text/plain", "application/x-ndjson"]) {
    const head = POST.replace("text/plain", type);
    await client.send(`${head}Content-Encoding: gzip\nContent-Length: 0\n\n`);
    assert.match(
      await client.until(/}\n$/),
      /^HTTP\/1\.1 415 .*unsupported Content-Encoding gzip/s,
    );
  }
  await client.send(`${POST}Content-Encoding: identity\nContent-Length: 1\n\n1`);
  assert.match(await client.until(/}\n$/), /"offset":0/);
  client.close();
  await client.ended;
});

Deno.test("HttpSession handles pipelined requests sequentially, up to a limit", async () => {
  let runSync = 0;
  let most = 0;
  const logIn = async () => {
    most = Math.max(most, ++runSync);
    await sleep(new RealClock(), 1);
    runSync--;
  };
  const head = "Host: localhost\nAuthorization: Basic YTpi\n\n";
  const request = `GET /v1/nothing HTTP/1.1\n${head}`;
  const client = await TestClient.start({ logIn });
  await client.send(`${request.repeat(PIPELINED_MAX - 1)}GET /v1/last HTTP/1.1\n${head}`);
  const results = await client.until(/no route for \/v1\/last/);
  assert.equal(results.match(/no route for \/v1\/nothing/g)?.length, PIPELINED_MAX - 1);
  assert.equal(most, 1);
  await client.send(request.repeat(PIPELINED_MAX + 1));
  await client.ended;
});

Deno.test("HttpSession accounts for queued requests and drops them cheaply on disconnect", async () => {
  const requests: IncomingMessage[] = [];
  const onRequest = (event: unknown) => {
    requests.push((event as { request: IncomingMessage }).request);
  };
  subscribe("http.server.request.start", onRequest);
  const login = Promise.withResolvers<void>();
  const client = await TestClient.start({ logIn: () => login.promise });
  const request = "GET /v1/nothing HTTP/1.1\nHost: localhost\nAuthorization: Basic YTpi\n\n";
  await client.send(request.repeat(50));
  await until(() => requests.length === 50);
  unsubscribe("http.server.request.start", onRequest);
  assert.ok(client.session.bufferedBytes > 50 * 5000);

  client.close();
  await until(() => requests.every(({ destroyed }) => destroyed));
  assert.ok(requests.every(({ errored }) => errored === null), "none has an error with a trace");
  let turns = 0;
  Object.defineProperties(client.clock.scheduler, {
    isTimeUp: { value: true },
    nextAfter: {
      value: () => {
        turns++;
        return Promise.resolve();
      },
    },
  });
  login.resolve();
  await client.ended;
  assert.ok(turns < 5, `${turns} turns`);
});

Deno.test("HttpSession limits the header bytes of queued requests", async () => {
  const long = "x".repeat(15_000);
  for (const [path, field] of [["/live", long], [`/live?${long}`, ""]]) {
    const client = await TestClient.start({ logIn: () => new Promise(() => {}) });
    const head = `GET ${path} HTTP/1.1\nHost: localhost\nAuthorization: Basic YTpi\nX: ${field}`;
    await client.send(`${head}\n\n`.repeat(PIPELINED_MAX - 1));
    await client.ended;
  }
});

Deno.test("HttpSession throttles a user over quota, even on a new connection", async () => {
  const quota = Promise.withResolvers<void>();
  let isHeldBack = false;
  const client = await TestClient.start({}, () => {
    isHeldBack = true;
    return quota.promise;
  });
  const append = `${POST}Authorization: Basic YTpi\nContent-Length: 1\n\n1`;
  await client.send(append);
  await until(() => isHeldBack);
  quota.resolve();
  await client.until(/"offset":0}\n$/);
  client.close();
  await client.ended;
});

Deno.test("HttpSession reports no progress while headers arrive byte by byte", async () => {
  const client = await TestClient.start();
  await client.send("GET /live HTTP/1.1\nHost: localhost\n\n");
  await client.until(/live\n$/);
  const { progress } = client.session;
  for (const character of "GET /live HTTP/1.1\nX: ") {
    await client.send(character);
    await sleep(new RealClock(), 1);
  }
  assert.equal(client.session.progress, progress);
  assert.equal(client.session.isMidRequest, true);
  client.session.end("no progress", { isTimeout: true });
  const response = await client.until(/\}\n$/);
  assert.match(response, /^HTTP\/1\.1 408 .*problem\+json.*"no progress","code":"requestTimeout"/s);
  await client.ended;
});

Deno.test("HttpSession reports progress when a body ends", async () => {
  const client = await TestClient.start();
  await client.send(`${POST}Content-Length: 2\n\n1`);
  await until(() => client.session.isMidRequest);
  const { progress } = client.session;
  await client.send("2");
  await client.until(/}\n$/);
  assert.ok(client.session.progress > progress);
  client.close();
  await client.ended;
});

Deno.test("HttpSession.end() responds with unavailable if the client is not at fault", async () => {
  const client = await TestClient.start();
  await client.send("GET /live HTTP/1.1\nHost: localhost\n\n");
  await client.until(/live\n$/);
  await client.send("GET /");
  // Bytes that arrive before the previous response has closed count as that request's.
  while (!client.session.isMidRequest) await client.send("x").then(() => sleep(client.clock, 1));
  client.session.end("too many bytes");
  assert.match(await client.until(/\}\n$/), /^HTTP\/1\.1 503 .*problem\+json.*"unavailable"/s);
  await client.ended;
});

Deno.test("HttpSession reports the stored lines if a stream gets no memory for a long line", async () => {
  const reserve = () => Promise.reject(new UnavailableError("no memory"));
  const pool = Object.assign(new MemoryPool(1e8, new RealClock()), { reserve });
  const client = await TestClient.start({}, undefined, pool);
  const head = "POST /v1/topics/logs/messages HTTP/1.1\nHost: localhost\n" +
    "Content-Type: application/x-ndjson\nContent-Length: 3000000\n\n";
  const sent = client.send(`${head}first\n${"x".repeat(2_000_000)}`).catch(() => {});
  assert.match(await client.until(/\}\n$/), /^HTTP\/1\.1 504 .*"storedLines":1/s);
  client.close();
  await Promise.all([sent, client.ended]);
});

Deno.test("HttpSession counts as mid-request within a body, but not between streamed lines", async () => {
  const client = await TestClient.start();
  const emptyBytes = client.session.bufferedBytes;
  await client.send(`${POST}Content-Length: 10\n\nhalf`);
  await until(() => client.session.isMidRequest);
  assert.ok(client.session.bufferedBytes > 0);
  await client.send(" body!");
  assert.match(await client.until(/}\n$/), /{"partition":0,"offset":0}/);
  const lines = POST.replace("text/plain", "application/x-ndjson");
  await client.send(`${lines}Transfer-Encoding: chunked\n\n5\none\n\n`);
  await sleep(new RealClock(), 20);
  // A stream of lines has no length limit.
  await until(() => !client.session.isMidRequest && client.session.bufferedBytes === emptyBytes);
  await client.send("3\ntwo\n0\n\n");
  assert.match(await client.until(/}\n$/), /"count":2/);
  client.close();
  await client.ended;
});

Deno.test("HttpSession rejects an oversized body early and closes the connection", async () => {
  const client = await TestClient.start();
  await client.send(`${POST}Content-Length: 10000000\n\n${"x".repeat(FRAME_BYTES_MAX + 1)}`);
  const response = await client.until(/}\n$/);
  assert.match(response, /^HTTP\/1\.1 413 .*Connection: close/s);
  client.close();
  await client.ended;
});

Deno.test("HttpSession reserves memory before reading a large body, and releases it afterwards", async () => {
  const pool = new MemoryPool(5e6, new RealClock());
  const connect = () => TestClient.start({}, undefined, pool);
  const [first, second, leaving] = [await connect(), await connect(), await connect()];
  const text = "x".repeat(2.2e6); // in the size class of a chunked body
  await first.send(`${POST}Content-Length: ${text.length + 1}\n\n${text}`);
  await until(() => first.session.bufferedBytes > text.length);
  const chunk = `${text.length.toString(16)}\n${text}\n`;
  await second.send(`${POST}Transfer-Encoding: chunked\n\n${chunk}0\n\n`);
  await until(() => second.session.bufferedBytes > 1e6);
  await until(() => pool.waiting > 0); // the request exceeds the free capacity
  await leaving.send(`${POST}Content-Length: ${text.length}\n\n${text}`);
  await sleep(new RealClock(), 20);
  for (const { session } of [second, leaving]) assert.ok(session.bufferedBytes < 1.5e6);
  leaving.close();
  await first.send("x");
  for (const client of [first, second]) {
    assert.match(await client.until(/}\n$/), /"offset":0/);
    client.close();
    await client.ended;
  }
  await leaving.ended;
  await until(() => pool.usedBytes === 0);
});

Deno.test("HttpSession accepts an unbounded body only for streamed lines", async () => {
  const client = await TestClient.start();
  const head = POST.replace("text/plain", "application/x-ndjson-not");
  await client.send(`${head}Content-Length: 10000000\n\n${"x".repeat(FRAME_BYTES_MAX + 1)}`);
  assert.match(await client.until(/}\n$/), /^HTTP\/1\.1 413 /);
  client.close();
  await client.ended;
});

Deno.test("HttpSession doesn't read an oversized login request", async () => {
  const client = await TestClient.start();
  const length = 50_000;
  const head = "POST /v1/session HTTP/1.1\nHost: localhost\nContent-Type: application/json\n";
  await client.send(`${head}Content-Length: ${length}\n\n${"x".repeat(length)}`);
  assert.match(await client.until(/}\n$/), /^HTTP\/1\.1 413 /);
  client.close();
  await client.ended;
});

Deno.test("HttpSession responds with an error to non-HTTP input and to oversized headers", async () => {
  const garbage = await TestClient.start();
  await garbage.send("GET nonsense\n\n");
  assert.match(await garbage.until(/}\n$/), /^HTTP\/1\.1 400 .*"code":"invalidRequest"/s);
  const long = await TestClient.start();
  await long.send(`GET /live HTTP/1.1\nX: ${"x".repeat(20_000)}`);
  assert.match(await long.until(/}\n$/), /^HTTP\/1\.1 431 /);
  for (const client of [garbage, long]) {
    client.close();
    await client.ended;
  }
});

Deno.test("HttpSession ignores a request that follows the last response, and closes although the client doesn't", async () => {
  const client = await TestClient.start();
  client.session.finish();
  await client.send(`${POST}Content-Length: 1\n\n1`);
  await client.ended;
  assert.equal(await client.broker.describeTopic("logs", { create: false }), null);
});

Deno.test("HttpSession.finish() closes idle connections and live streams, but completes requests", async () => {
  const idle = await TestClient.start();
  const closed = Promise.withResolvers<void>();
  const onRequest = (message: unknown) =>
    (message as { response: ServerResponse }).response.once("close", closed.resolve);
  subscribe("http.server.request.start", onRequest);
  await idle.send("GET /live HTTP/1.1\nHost: localhost\n\n");
  await idle.until(/live\n$/);
  // The client can have the response before the session is idle.
  await closed.promise;
  unsubscribe("http.server.request.start", onRequest);
  // This request crosses the shutdown.
  const sent = idle.send(`${POST}Content-Length: 1\n\n1`).catch(() => {});
  idle.session.finish();
  assert.match(await idle.until(/}\n$/), /^HTTP\/1.1 503 .*Connection: close.*shutting down/s);
  await sent;
  await idle.ended;
  assert.equal(await idle.broker.describeTopic("logs", { create: false }), null);

  const live = await TestClient.start();
  await live.send(`${POST}Content-Length: 1\n\n1`);
  await live.until(/}\n$/);
  await live.send("GET /v1/topics/logs/messages/live?offset=0 HTTP/1.1\nHost: localhost\n\n");
  await live.until(/"value":"1"/);
  live.session.finish();
  await live.ended;

  const busy = await TestClient.start();
  await busy.send(`${POST}Content-Length: 3\n\non`);
  await until(() => busy.session.isMidRequest);
  busy.session.finish();
  await busy.send("e");
  assert.match(await busy.until(/}\n$/), /Connection: close.*"offset":0/s);
  await busy.ended;
});

Deno.test("HttpSession continues reading in newly added partitions", async () => {
  const memory = await NODES.start();
  await memory.describeTopic("logs", { create: true });
  const never = () => ({ done: new Promise<void>(() => {}), cancel: () => {} });
  let growth = (): DataWait => never();
  const broker = fake<Broker>(Object.assign(memory, {
    waitForData: () => growth(),
    partitions: {
      isKnown: () => true,
      forKey: (name: string) => Promise.resolve(canonicalName(name)),
    },
  }));
  const connect = () => TestClient.start({ broker: () => broker });
  const [client, live] = [await connect(), await connect()];
  const read = async (query: string) => {
    await client.send(`GET /v1/topics/logs/messages?${query} HTTP/1.1\nHost: localhost\n\n`);
    const response = await client.until(/}\n$/);
    const { after, messages } = JSON.parse(response.slice(response.indexOf("{")));
    return { after, values: messages.map(({ value }: { value: string }) => value) };
  };
  const send = async (value: string, partition: number) => {
    const place = `/v1/topics/logs/messages?partition=${partition}`;
    await client.send(`${POST.replace(/\/v1\S+/, place)}Content-Length: 1\n\n${value}`);
    assert.match(await client.until(/}\n$/), /"offset":/);
  };
  await send("1", 0);
  const wait = Promise.withResolvers<void>();
  growth = () => ({ done: wait.promise, cancel: () => {} });
  await live.send("GET /v1/topics/logs/messages/live?offset=0 HTTP/1.1\nHost: localhost\n\n");
  const [, id] = /id: (\S+)\s+data: .*"value":"1"/.exec(await live.until(/"value":"1"/))!;
  const [all, first] = [await read("offset=0"), await read("offset=0&partition=0")];
  await memory.addPartitions("logs", 2);
  await send("2", 1);
  await send("3", 0);
  assert.deepEqual((await read(`after=${all.after}`)).values.toSorted(), ["2", "3"]);
  assert.deepEqual((await read(`after=${first.after}`)).values, ["3"]);
  assert.deepEqual((await read(`after=${id}`)).values.toSorted(), ["2", "3"]);
  // The browser reconnects with this event id.
  wait.resolve();
  await live.until(/\r\n0\r\n\r\n$/);
  for (const each of [client, live]) {
    each.close();
    await each.ended;
  }
});

Deno.test("HttpSession adds no partitions to a topic if its settings are rejected", async () => {
  const memory = await NODES.start();
  await memory.describeTopic("logs", { create: true });
  const client = await TestClient.start({
    broker: () =>
      fake<Broker>(Object.assign(memory, {
        changeSettings: () => Promise.reject(new InvalidSettingError("it can't change")),
      })),
  });
  const body = '{"partitions":3,"settings":{"replication.factor":"2"}}';
  await client.send(
    `PATCH /v1/topics/logs HTTP/1.1\nHost: localhost\nContent-Type: application/json\n` +
      `Content-Length: ${body.length}\n\n${body}`,
  );
  assert.match(await client.until(/}\n$/), /^HTTP\/1\.1 400 .*it can't change/s);
  assert.equal((await memory.describeTopic("logs"))!.partitions.length, 1);
  client.close();
  await client.ended;
});

Deno.test("HttpSession applies the request's key to JSON messages that have none", async () => {
  const client = await TestClient.start();
  const body = '[{"value":"a"},{"value":"b","key":"own"},{"value":"c","key":null}]';
  await client.send(
    `POST /v1/topics/logs/messages?key=alice HTTP/1.1\nHost: localhost\n` +
      `Content-Type: application/json\nContent-Length: ${body.length}\n\n${body}`,
  );
  await client.until(/]\n$/);
  await client.send("GET /v1/topics/logs/messages HTTP/1.1\nHost: localhost\n\n");
  const keys = [...(await client.until(/}\n$/)).matchAll(/"key":([^,]+)/g)].map(([, key]) => key);
  assert.deepEqual(keys, ['"alice"', '"own"', "null"]);
  client.close();
  await client.ended;
});

Deno.test("HttpSession stops polling for a live stream after the client disconnects", async () => {
  const memory = await NODES.start();
  await memory.describeTopic("logs", { create: true });
  const waits: WatermarkWait[] = [];
  const growth = () => {
    const wait = new WatermarkWait();
    waits.push(wait);
    return wait;
  };
  const client = await TestClient.start({
    broker: () => fake<Broker>(Object.assign(memory, { waitForData: growth })),
  });
  await client.send("GET /v1/topics/logs/messages/live?offset=0 HTTP/1.1\nHost: localhost\n\n");
  await until(() => waits.length === 1);
  client.close();
  await client.ended;
  await until(() => waits[0]!.hasEnded);
});

async function until(isTrue: () => boolean): Promise<void> {
  while (!isTrue()) await sleep(new RealClock(), 1);
}

Deno.test("HttpSession starts a response only after the client has read the previous one", async () => {
  const client = await TestClient.start();
  await client.send(`${POST}Content-Length: 90000\n\n${"x".repeat(90_000)}`);
  await client.until(/}\n$/);
  let fetches = 0;
  const { fetch } = client.broker;
  client.broker.fetch = (...args) => {
    fetches++;
    return fetch.apply(client.broker, args);
  };
  const { write } = client.served;
  let take = () => {};
  client.served.write = async (bytes) => {
    await new Promise<void>((resolve) => take = resolve);
    await write(bytes);
  };
  // The client sends 40 requests for 3.6 MB in total, and reads nothing.
  const page = "GET /v1/topics/logs/messages?offset=0 HTTP/1.1\nHost: localhost\n\n";
  const { progress } = client.session;
  await client.send(page.repeat(40));
  await until(() => client.session.progress === progress + 2 * 40); // headers and end
  await sleep(new RealClock(), 500);
  assert.ok(fetches < 10, `${fetches} fetches`);
  client.served.write = write;
  take();
  let pages = 0;
  while (pages < 40) pages += (await client.until(/./)).match(/"isEnd":true/g)?.length ?? 0;
  client.close();
  await client.ended;
});

Deno.test("HttpSession limits how many live streams send a large message concurrently", async () => {
  const clients = [await TestClient.start()];
  const [{ broker: memory }] = clients as [TestClient];
  while (clients.length < 4) {
    clients.push(await TestClient.start({}, undefined, undefined, clients[0]));
  }
  await memory.createTopic("logs", { partitions: 1, settings: {} });
  await memory.openAppends().append("logs", producedBatch({ values: ["x".repeat(2_000_000)] }));
  const request = "GET /v1/topics/logs/messages/live?offset=0 HTTP/1.1\nHost: localhost\n\n";
  /** Lets the client with this index read its message. */
  const taking = new Map<number, () => void>();
  for (const [number, { served }] of clients.entries()) {
    const write = served.write;
    served.write = async (bytes) => {
      if (bytes.length > 1e5 && !taking.has(number)) {
        await new Promise<void>((resolve) => taking.set(number, resolve));
      }
      await write(bytes);
    };
  }
  for (const client of clients) await client.send(request);
  await until(() => taking.size >= 3);
  await sleep(new RealClock(), 50);
  assert.equal(taking.size, 3);
  const [take] = taking.values();
  take!();
  await until(() => taking.size === 4);
  for (const take of taking.values()) take();
  for (const client of clients) client.close();
  await Promise.all(clients.map(({ ended }) => ended));
});

for (const route of ["batches?offset=0&waitMs=60000", "messages/live?offset=0"]) {
  Deno.test(`Concurrent tails of ${route} stay within the response budget, and reserve nothing while idle`, async () => {
    const first = await TestClient.start();
    const { broker: memory, responses } = first;
    const others = await Array.fromAsync(
      { length: 4 },
      () => TestClient.start({}, undefined, undefined, first),
    );
    const clients = [first, ...others];
    await memory.describeTopic("logs", { create: true });
    const fetch = memory.fetch.bind(memory);
    const growth = memory.waitForData.bind(memory);
    const limits: number[] = [];
    const disk = Promise.withResolvers<void>();
    let waits = 0;
    memory.fetch = async (name, spec) => {
      limits.push(spec.maxBytes);
      await disk.promise;
      return await fetch(name, spec);
    };
    memory.waitForData = (...wait) => (waits++, growth(...wait));
    for (const client of clients) {
      await client.send(`GET /v1/topics/logs/${route} HTTP/1.1\nHost: localhost\n\n`);
    }
    await until(() => limits.length === clients.length);
    assert.equal(limits.filter((bytes) => bytes === READ_BYTES_MAX).length, 2);
    disk.resolve();
    await until(() => waits === clients.length);
    assert.equal(responses.usedBytes, 0, "a waiting tail holds no reservation");
    await memory.openAppends().append("logs", producedBatch({ values: ["hello"] }));
    for (const client of clients) {
      await client.until(/hello/);
      client.close();
      await client.ended;
    }
    await until(() => responses.usedBytes === 0);
  });
}

Deno.test("GET offsets yields to the event loop between many partitions", async () => {
  const names = Array.from({ length: 1200 }, (_, index) => partitionName("logs", index));
  const turnsWithLookups = new Set<number>();
  let turn = 0;
  let timer: ReturnType<typeof setImmediate>;
  const countTurns = () => timer = setImmediate(() => (turn++, countTurns()));
  const broker = fake<Broker>({
    queues: {},
    tables: {},
    partitions: { allOf: () => Promise.resolve(names) },
    listOffsets: (name: string) => {
      turnsWithLookups.add(turn);
      const next = parsePartitionName(name).index;
      return Promise.resolve({
        logStartOffset: 0,
        highWatermark: next,
        lastStableOffset: next,
        topicId: "id",
      });
    },
  });
  const client = await TestClient.start({ broker: () => broker });
  countTurns();
  await client.send("GET /v1/topics/logs/offsets HTTP/1.1\nHost: localhost\n\n");
  await client.until(/"partition":1199,"logStartOffset":0,"lastStableOffset":1199,[^}]*}]}\n$/);
  clearImmediate(timer!);
  assert.equal(turnsWithLookups.size, 3);
  client.close();
  await client.ended;
});

// If a small page cost as much as a large one, 300 clients that never read would hold 1 GB.
Deno.test("HttpSession reads only a little data for a size-limited page", async () => {
  const client = await TestClient.start();
  client.responses.charge(client.responses.capacityBytes, { owner: null });
  const body = "x".repeat(1000);
  await client.send(`${POST}Content-Length: ${body.length}\n\n${body}`);
  await client.until(/"offset".*}\n$/);
  const { broker: memory } = client;
  const fetch = memory.fetch.bind(memory);
  const limits: number[] = [];
  memory.fetch = (name, spec) => {
    limits.push(spec.maxBytes);
    return fetch(name, spec);
  };
  // The budget for large responses is exhausted here.
  await client.send("GET /v1/topics/logs/messages HTTP/1.1\nHost: localhost\n\n");
  await client.until(/"isEnd".*}\n$/);
  assert.deepEqual(new Set(limits), new Set([16 * 1024]));
  client.close();
  await client.ended;
});

Deno.test("DELETE resolves the topic name against current metadata, not the node's stale copy", async () => {
  const client = await TestClient.start();
  const { broker: memory } = client;
  await memory.createTopic("logs", { partitions: 1, settings: {} });
  const ids: unknown[] = [];
  Object.assign(memory, {
    deleteTopic: (_name: string, { expected }: { expected?: string[] }) => {
      ids.push(expected);
      return Promise.resolve();
    },
  });
  await client.send("DELETE /v1/topics/logs HTTP/1.1\nHost: localhost\n\n");
  assert.match(await client.until(/\r\n\r\n$/), /^HTTP\/1\.1 204/);
  assert.deepEqual(ids, [undefined]);
  client.close();
  await client.ended;
});

Deno.test("A search stops reading when its client disconnects", async () => {
  const client = await TestClient.start();
  const { broker: memory } = client;
  await memory.describeTopic("logs", { create: true });
  await memory.openAppends().append("logs", producedBatch({ values: Array(1000).fill("hay") }));
  const fetch = memory.fetch.bind(memory);
  let reads = 0;
  memory.fetch = async (name, spec) => {
    reads++;
    client.close();
    await until(() => (client.session as HttpSession).stream.closed);
    return await fetch(name, spec);
  };
  await client.send(
    "GET /v1/topics/logs/messages?offset=0&key=needle HTTP/1.1\nHost: localhost\n\n",
  );
  await client.ended;
  assert.equal(reads, 1);
});

/** Creates the topic `logs` with offsets 0 to 9, and returns its cursor for an offset. */
async function fillLogs({ broker: memory }: TestClient): Promise<(offset: number) => string> {
  const { topicId } = await memory.createTopic("logs", { partitions: 1, settings: {} });
  const values = Array.from({ length: 10 }, (_, offset) => `m${offset}`);
  await memory.openAppends().append("logs", producedBatch({ values }));
  return (offset) => `00:${offset}@${topicId}`;
}

Deno.test("A page reports deleted messages once, unless it starts at the oldest or reads backward", async () => {
  const client = await TestClient.start();
  const cursorAt = await fillLogs(client);
  await client.broker.deleteRecords("logs", 6);
  const read = async (query: string): Promise<MessagePage> => {
    await client.send(`GET /v1/topics/logs/messages?${query} HTTP/1.1\nHost: localhost\n\n`);
    return JSON.parse((await client.until(/}\n$/)).split("\r\n\r\n")[1]!);
  };
  const from = (firstOffset: number) => [{ partition: 0, firstOffset, logStartOffset: 6 }];
  const page = await read(`after=${cursorAt(2)}&limit=1`);
  assert.deepEqual([page.trimmed, page.messages[0]!.offset, page.scanned], [from(2), 6, 1]);
  for (
    const [query, expected] of [
      [`after=${page.after}`, []],
      [`after=${cursorAt(0)}`, from(0)],
      ["offset=2", from(2)],
      ["offset=2&search=nothing", from(2)],
      [`after=${cursorAt(2)}&since=0`, from(2)],
      ["offset=6", []],
      ["offset=99", []],
      ["offset=0", []],
      ["offset=0&since=0", []],
      ["time=0", []],
      ["limit=50", []],
      [`before=${cursorAt(2)}`, []],
    ] as const
  ) assert.deepEqual((await read(query)).trimmed, expected, query);
  client.close();
  await client.ended;
});

Deno.test("A live stream reports deleted messages in an event whose id is past them", async () => {
  const node = await TestClient.start();
  const cursorAt = await fillLogs(node);
  await node.broker.deleteRecords("logs", 6);
  const follow = async (query: string, header = "") => {
    const client = await TestClient.start({}, undefined, undefined, node);
    const line = `GET /v1/topics/logs/messages/live${query} HTTP/1.1`;
    await client.send(`${line}\nHost: localhost\n${header}\n`);
    const text = await client.until(/"m9"/);
    client.close();
    await client.ended;
    return text;
  };
  const data = '{"partition":0,"firstOffset":2,"logStartOffset":6}';
  const behind = await follow("", `Last-Event-ID: ${cursorAt(2)}\n`);
  assert.ok(behind.includes(`event: trimmed\nid: ${cursorAt(6)}\ndata: ${data}\n\n`), behind);
  // A client that disconnects after the first id must get the event when it reconnects.
  assert.equal(/^id: (.*)$/m.exec(behind)![1], cursorAt(2));
  assert.doesNotMatch(await follow("", `Last-Event-ID: ${cursorAt(6)}\n`), /trimmed/);
  const oldest = await follow("?offset=0");
  assert.doesNotMatch(oldest, /trimmed/);
  assert.equal(/^id: (.*)$/m.exec(oldest)![1], cursorAt(6));
  node.close();
  await node.ended;
});
