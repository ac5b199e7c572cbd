import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { IncomingMessage } from "node:http";
import { fake } from "../../../tests/helpers/fake.ts";
import { crc32cByTables } from "../../../storage/mod.ts";
import { type Connection, sleep } from "../../../world/mod.ts";
import { RealClock } from "../../../world/real/mod.ts";
import { connectedEnds } from "../../../tests/helpers/world/mod.ts";
import type { Broker } from "../../broker/mod.ts";
import { InvalidSettingError, MemoryPool } from "../../common/mod.ts";
import { DecompressionBudget } from "../../records/mod.ts";
import { producedBatch } from "../../../tests/helpers/records/mod.ts";
import { type DataWait, WatermarkWait } from "../../partitions/mod.ts";
import { MemoryBroker } from "../../../tests/helpers/kafka/mod.ts";
import type { Access } from "../../auth/mod.ts";
import { ClientConnection, type OpenSession, type Session } from "../mod.ts";
import { testAccess, testBudgets, testGuard } from "../../../tests/helpers/protocols/mod.ts";
import { PIPELINED_MAX } from "./http_session.ts";
import { openHttp } from "./mod.ts";

const ENCODER = new TextEncoder();
const FRAME_BYTES_MAX = 100_000;

/** A client of a node with a broker in memory. */
class TestClient {
  readonly clock = new RealClock();
  readonly session: Session;
  readonly ended: Promise<void>;
  readonly #own: Connection;
  readonly memory: MemoryBroker;
  /** The node's end. */
  readonly served: Connection;
  /** Makes sessions of the same node. */
  readonly open: OpenSession;
  /** One user has room for three messages of 2 MB. */
  readonly #longMessages: MemoryPool;
  #received = "";

  /**
   * @param fields Of the client's access.
   * @param longRequests With it, requests may be long.
   * @param other A client of the same node.
   */
  constructor(
    fields: Partial<Access> = {},
    awaitQuota = () => Promise.resolve(),
    longRequests?: MemoryPool,
    other?: TestClient,
  ) {
    const [own, served] = connectedEnds();
    this.#own = own;
    this.served = served;
    const { clock } = this;
    this.#longMessages = other === undefined ? new MemoryPool(9e6, clock) : other.#longMessages;
    const memory = this.memory = other?.memory ?? new MemoryBroker();
    const broker = fake<Broker>(Object.assign(memory, {
      partitions: {
        forKey: async (name: string) => (await memory.describeTopic(name, { create: true }))!.name,
      },
      metrics: () => Promise.reject(new Error("not needed")),
    }));
    const access = testAccess(broker, fields);
    this.open = other?.open ?? openHttp({
      crc32c: crc32cByTables,
      maxFrameBytes: longRequests === undefined ? FRAME_BYTES_MAX : 4e6,
      isEncrypted: false,
      loadConsole: null,
      hasPublicMetrics: false,
      names: () => ({ ownNames: [], isLocal: false }),
      reports: () => broker,
      decompression: new DecompressionBudget(clock),
    });
    this.session = this.open({
      connection: new ClientConnection(served),
      listener: 0,
      acceptedMs: clock.nowMs(),
      guard: testGuard(clock),
      clock,
      budgets: testBudgets(clock, {
        longMessages: this.#longMessages,
        ...(longRequests && { longRequests }),
      }),
      access,
      openAccess: () => access,
      delayMs: () => 0,
      awaitQuota,
      letPass: () => {},
    });
    this.ended = this.session.run();
  }

  send(text: string): Promise<void> {
    return this.#own.write(ENCODER.encode(text.replaceAll("\n", "\r\n")));
  }

  /** Reads until the pattern matches, and returns everything since the last call. */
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

Deno.test("HttpSession serves one request after the other, and may then be idle forever", async () => {
  const client = new TestClient();
  await client.send("GET /live HTTP/1.1\nHost: localhost\n\n");
  assert.match(await client.until(/live\n$/), /^HTTP\/1\.1 200 OK/);
  assert.equal(client.session.isMidRequest, false);
  await client.send("GET /v1/nothing HTTP/1.1\nHost: localhost\n\n");
  assert.match(await client.until(/}\n$/), /^HTTP\/1\.1 404 .*"code":"notFound"/s);
  // Nobody has made the body, so its length is not 0.
  await client.send("HEAD /live HTTP/1.1\nHost: localhost\n\n");
  assert.doesNotMatch(await client.until(/\r\n\r\n$/), /content-length/i);
  await client.send("GET /live HTTP/1.1\nHost: localhost\n\n");
  await client.until(/live\n$/);
  client.close();
  await client.ended;
});

Deno.test("HttpSession takes the host from the Host header, whatever the path looks like", async () => {
  const client = new TestClient();
  for (const path of ["//localhost/v1/topics", "/\\localhost/v1/topics"]) {
    await client.send(`GET ${path} HTTP/1.1\nHost: evil.example\n\n`);
    // A page of evil.example may have that name resolve to this node.
    assert.match(await client.until(/}\n$/), /"code":"unknownHost"/, path);
  }
  // A load balancer asks for its own name.
  await client.send("GET /live HTTP/1.1\nHost: logs.example\n\n");
  assert.match(await client.until(/live\n$/), /^HTTP\/1\.1 200 OK/);
  client.close();
  await client.ended;
});

Deno.test("HttpSession says what is wrong with a request, and what is possible", async () => {
  const client = new TestClient();
  const ask = async (line: string, body = "", type = "application/json") => {
    const head = `Host: localhost\nContent-Type: ${type}\nContent-Length: ${body.length}\n\n`;
    await client.send(`${line} HTTP/1.1\n${head}${body}`);
    return await client.until(/}\n$/);
  };
  const messages = "/v1/topics/logs/messages";
  const reset = "POST /v1/groups/billing/reset";
  for (
    const [answer, expected] of [
      [await ask(`GET ${messages}?last=2`), /400 .*no parameter last here: use .*offset,.*count/s],
      [await ask(`${reset}?dryRun=true`, "{}"), /400 .*no parameter dryRun here.*has none/s],
      [await ask(`GET ${messages}?time=yesterday`), /time: write it as 2026-/],
      [await ask(`POST ${messages}`, '{"vale":"1"}'), /vale is unknown here: use value, key/],
      [await ask(reset, '{"topic":"logs","to":"last"}'), /"detail":"to: [^;]*first[^;]*end/],
      [
        await ask(reset, '{"topic":"logs"}', "application/merge-patch+json"),
        /400 .*offset: it is missing/s,
      ],
      [await ask(reset, "{}", "text/plain"), /415 .*Content-Type: application\/json/s],
      [await ask(`GET ${messages}`), /404 .*unknown topic logs/s],
    ] as const
  ) assert.match(answer, expected);
  client.close();
  await client.ended;
});

Deno.test("HttpSession refuses JSON with very many values, and stops at the first wrong message", async () => {
  const client = new TestClient({}, undefined, new MemoryPool(5e6, new RealClock()));
  const ask = async (path: string, body: string, type = "application/json") => {
    const head = `Host: localhost\nContent-Type: ${type}\nContent-Length: ${body.length}\n\n`;
    await client.send(`POST /v1/${path} HTTP/1.1\n${head}${body}`);
    return await client.until(/}\n$/);
  };
  const list = (item: string, count: number) => `[${`${item},`.repeat(count - 1)}${item}]`;
  const messages = "topics/logs/messages";
  const values = /413 .*more than \d+ values: send it in parts/s;
  assert.match(await ask(messages, list("1", 1_000_000)), values);
  assert.match(await ask("topics", `{"name":${list("{}", 10_000)}}`), values);
  const wrong = `[{"value":"1"},${list('{"vale":"1"}', 30_000).slice(1)}`;
  assert.match(await ask(messages, wrong), /"detail":"1\.value: it is missing; 1: vale is unknown/);
  client.close();
  await client.ended;
});

Deno.test("HttpSession takes a type that is only like JSON for the value of a message", async () => {
  const client = new TestClient();
  const head = POST.replace("text/plain", "application/cloudevents+json; charset=utf-8");
  await client.send(`${head}Content-Length: 7\n\n{"a":1}`);
  assert.match(await client.until(/}\n$/), /{"partition":0,"offset":0}/);
  await client.send("GET /v1/topics/logs/messages?offset=0 HTTP/1.1\nHost: localhost\n\n");
  assert.match(await client.until(/isEnd.*}\n$/), /"value":"{\\"a\\":1}"/);
  client.close();
  await client.ended;
});

Deno.test("HttpSession takes a message without a type, as many programs send it", async () => {
  const client = new TestClient();
  const head = POST.replace("Content-Type: text/plain\n", "");
  await client.send(`${head}Content-Length: 5\n\nhello`);
  assert.match(await client.until(/}\n$/), /{"partition":0,"offset":0}/);
  client.close();
  await client.ended;
});

Deno.test("HttpSession refuses compressed messages: it would store them as they are", async () => {
  const client = new TestClient();
  for (const type of ["text/plain", "application/x-ndjson"]) {
    const head = POST.replace("text/plain", type);
    await client.send(`${head}Content-Encoding: gzip\nContent-Length: 0\n\n`);
    assert.match(await client.until(/}\n$/), /^HTTP\/1\.1 415 .*not with gzip/s);
  }
  await client.send(`${POST}Content-Encoding: identity\nContent-Length: 1\n\n1`);
  assert.match(await client.until(/}\n$/), /"offset":0/);
  client.close();
  await client.ended;
});

Deno.test("HttpSession handles requests that come together one after the other, up to a limit", async () => {
  let atOnce = 0, most = 0;
  const logIn = async () => {
    most = Math.max(most, ++atOnce);
    await sleep(new RealClock(), 1);
    atOnce--;
  };
  const head = "Host: localhost\nAuthorization: Basic YTpi\n\n";
  const request = `GET /v1/nothing HTTP/1.1\n${head}`;
  const client = new TestClient({ logIn });
  await client.send(`${request.repeat(PIPELINED_MAX - 1)}GET /v1/last HTTP/1.1\n${head}`);
  const answers = await client.until(/last is not here/);
  assert.equal(answers.match(/nothing is not here/g)?.length, PIPELINED_MAX - 1);
  assert.equal(most, 1);
  await client.send(request.repeat(PIPELINED_MAX + 1));
  await client.ended;
});

Deno.test("HttpSession counts requests that wait, and drops them cheaply when the client leaves", async () => {
  const requests: IncomingMessage[] = [];
  const onRequest = (event: unknown) => {
    requests.push((event as { request: IncomingMessage }).request);
  };
  subscribe("http.server.request.start", onRequest);
  const login = Promise.withResolvers<void>();
  const client = new TestClient({ logIn: () => login.promise });
  const request = "GET /v1/nothing HTTP/1.1\nHost: localhost\nAuthorization: Basic YTpi\n\n";
  await client.send(request.repeat(50));
  await until(() => requests.length === 50);
  unsubscribe("http.server.request.start", onRequest);
  assert.ok(client.session.bufferedBytes > 50 * 5000);

  client.close();
  await until(() => requests.every(({ destroyed }) => destroyed));
  assert.ok(requests.every(({ errored }) => errored === null), "none has an error with a trace");
  let turns = 0;
  Object.defineProperties(client.clock.turns, {
    isTimeUp: { value: true },
    nextAfter: { value: () => Promise.resolve(void turns++) },
  });
  login.resolve();
  await client.ended;
  assert.ok(turns < 5, `${turns} turns`);
});

Deno.test("HttpSession doesn't keep many long heads of requests that wait", async () => {
  const long = "x".repeat(15_000);
  for (const [path, field] of [["/live", long], [`/live?${long}`, ""]]) {
    const client = new TestClient({ logIn: () => new Promise(() => {}) });
    const head = `GET ${path} HTTP/1.1\nHost: localhost\nAuthorization: Basic YTpi\nX: ${field}`;
    await client.send(`${head}\n\n`.repeat(PIPELINED_MAX - 1));
    await client.ended;
  }
});

Deno.test("HttpSession holds back a user whose quota is used up, also on a new connection", async () => {
  const quota = Promise.withResolvers<void>();
  let isHeldBack = false;
  const client = new TestClient({}, () => {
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

Deno.test("HttpSession makes no progress while a head arrives byte by byte", async () => {
  const client = new TestClient();
  await client.send("GET /live HTTP/1.1\nHost: localhost\n\n");
  await client.until(/live\n$/);
  const { progress } = client.session;
  for (const character of "GET /live HTTP/1.1\nX: ") {
    await client.send(character);
    await sleep(new RealClock(), 1);
  }
  assert.equal(client.session.progress, progress);
  assert.equal(client.session.isMidRequest, true);
  client.session.end("no progress");
  assert.match(await client.until(/no progress\n$/), /^HTTP\/1\.1 408 /);
  await client.ended;
});

Deno.test("HttpSession waits for the client in the middle of a body, but not between lines", async () => {
  const client = new TestClient();
  const emptyBytes = client.session.bufferedBytes;
  await client.send(`${POST}Content-Length: 10\n\nhalf`);
  await until(() => client.session.isMidRequest);
  assert.ok(client.session.bufferedBytes > 0);
  await client.send(" body!");
  assert.match(await client.until(/}\n$/), /{"partition":0,"offset":0}/);
  const lines = POST.replace("text/plain", "application/x-ndjson");
  await client.send(`${lines}Transfer-Encoding: chunked\n\n5\none\n\n`);
  await sleep(new RealClock(), 20);
  // A stream of lines may be endless.
  await until(() => !client.session.isMidRequest && client.session.bufferedBytes === emptyBytes);
  await client.send("3\ntwo\n0\n\n");
  assert.match(await client.until(/}\n$/), /"count":2/);
  client.close();
  await client.ended;
});

Deno.test("HttpSession answers a body that is too long before its end, and closes the connection", async () => {
  const client = new TestClient();
  await client.send(`${POST}Content-Length: 10000000\n\n${"x".repeat(FRAME_BYTES_MAX + 1)}`);
  const answer = await client.until(/}\n$/);
  assert.match(answer, /^HTTP\/1\.1 413 .*Connection: close/s);
  client.close();
  await client.ended;
});

Deno.test("HttpSession reads a long body only when there is room for it, and then gives that back", async () => {
  const room = new MemoryPool(5e6, new RealClock());
  const connect = () => new TestClient({}, undefined, room);
  const [first, second, leaving] = [connect(), connect(), connect()];
  const text = "x".repeat(2e6);
  await first.send(`${POST}Content-Length: ${text.length + 1}\n\n${text}`);
  await until(() => first.session.bufferedBytes > text.length);
  const chunk = `${text.length.toString(16)}\n${text}\n`;
  await second.send(`${POST}Transfer-Encoding: chunked\n\n${chunk}0\n\n`);
  await until(() => second.session.bufferedBytes > 1e6);
  await until(() => room.waiting > 0); // it needs more than is left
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
  await until(() => room.usedBytes === 0);
});

Deno.test("HttpSession takes nothing but lines for an endless body", async () => {
  const client = new TestClient();
  const head = POST.replace("text/plain", "application/x-ndjson-not");
  await client.send(`${head}Content-Length: 10000000\n\n${"x".repeat(FRAME_BYTES_MAX + 1)}`);
  assert.match(await client.until(/}\n$/), /^HTTP\/1\.1 413 /);
  client.close();
  await client.ended;
});

Deno.test("HttpSession doesn't read a login that is too long", async () => {
  const client = new TestClient();
  const length = 50_000;
  const head = "POST /v1/session HTTP/1.1\nHost: localhost\nContent-Type: application/json\n";
  await client.send(`${head}Content-Length: ${length}\n\n${"x".repeat(length)}`);
  assert.match(await client.until(/}\n$/), /^HTTP\/1\.1 413 /);
  client.close();
  await client.ended;
});

Deno.test("HttpSession answers what isn't HTTP, and what has a head without an end", async () => {
  const garbage = new TestClient();
  await garbage.send("GET nonsense\n\n");
  assert.match(await garbage.until(/}\n$/), /^HTTP\/1\.1 400 .*"code":"invalidRequest"/s);
  const long = new TestClient();
  await long.send(`GET /live HTTP/1.1\nX: ${"x".repeat(20_000)}`);
  assert.match(await long.until(/}\n$/), /^HTTP\/1\.1 431 /);
  for (const client of [garbage, long]) {
    client.close();
    await client.ended;
  }
});

Deno.test("HttpSession.finish() ends idle connections and live messages, but no request", async () => {
  const idle = new TestClient();
  await idle.send("GET /live HTTP/1.1\nHost: localhost\n\n");
  await idle.until(/live\n$/);
  idle.session.finish();
  await idle.ended;

  const live = new TestClient();
  await live.send(`${POST}Content-Length: 1\n\n1`);
  await live.until(/}\n$/);
  await live.send("GET /v1/topics/logs/messages/live?offset=0 HTTP/1.1\nHost: localhost\n\n");
  await live.until(/"value":"1"/);
  live.session.finish();
  await live.ended;

  const busy = new TestClient();
  await busy.send(`${POST}Content-Length: 3\n\non`);
  await until(() => busy.session.isMidRequest);
  busy.session.finish();
  await busy.send("e");
  assert.match(await busy.until(/}\n$/), /Connection: close.*"offset":0/s);
  await busy.ended;
});

Deno.test("HttpSession reads on in partitions that a topic has got since", async () => {
  const memory = new MemoryBroker();
  await memory.describeTopic("logs", { create: true });
  const never = () => ({ done: new Promise<void>(() => {}), cancel: () => {} });
  let growth = (): DataWait => never();
  const broker = fake<Broker>(Object.assign(memory, {
    growth: () => growth(),
    partitions: { forKey: () => Promise.resolve("logs") },
  }));
  const connect = () => new TestClient({ broker: () => broker });
  const [client, live] = [connect(), connect()];
  const read = async (query: string) => {
    await client.send(`GET /v1/topics/logs/messages?${query} HTTP/1.1\nHost: localhost\n\n`);
    const answer = await client.until(/}\n$/);
    const { after, messages } = JSON.parse(answer.slice(answer.indexOf("{")));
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
  // The browser connects again, with this id.
  wait.resolve();
  await live.until(/\r\n0\r\n\r\n$/);
  for (const each of [client, live]) {
    each.close();
    await each.ended;
  }
});

Deno.test("HttpSession adds no partitions to a topic if its settings are refused", async () => {
  const memory = new MemoryBroker();
  await memory.describeTopic("logs", { create: true });
  const client = new TestClient({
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

Deno.test("HttpSession gives messages in JSON the key of the request, unless they have one", async () => {
  const client = new TestClient();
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

Deno.test("HttpSession stops to look for live messages when the client has gone", async () => {
  const memory = new MemoryBroker();
  await memory.describeTopic("logs", { create: true });
  const waits: WatermarkWait[] = [];
  const growth = () => {
    const wait = new WatermarkWait();
    waits.push(wait);
    return wait;
  };
  const client = new TestClient({
    broker: () => fake<Broker>(Object.assign(memory, { growth })),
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

Deno.test("HttpSession begins a response when the client has taken the one before", async () => {
  const client = new TestClient();
  await client.send(`${POST}Content-Length: 90000\n\n${"x".repeat(90_000)}`);
  await client.until(/}\n$/);
  let fetches = 0;
  const { fetch } = client.memory;
  client.memory.fetch = (...args) => {
    fetches++;
    return fetch.apply(client.memory, args);
  };
  const { write } = client.served;
  let take = () => {};
  client.served.write = async (bytes) => {
    await new Promise<void>((resolve) => take = resolve);
    await write(bytes);
  };
  // It asks 40 times for 3.6 MB in all, and reads nothing.
  const page = "GET /v1/topics/logs/messages?offset=0 HTTP/1.1\nHost: localhost\n\n";
  const { progress } = client.session;
  await client.send(page.repeat(40));
  await until(() => client.session.progress === progress + 40);
  await sleep(new RealClock(), 500);
  assert.ok(fetches < 10, `${fetches} fetches`);
  client.served.write = write;
  take();
  let pages = 0;
  while (pages < 40) pages += (await client.until(/./)).match(/"isEnd":true/g)?.length ?? 0;
  client.close();
  await client.ended;
});

Deno.test("HttpSession sends long live messages to a few clients at the same time, and others when they have them", async () => {
  const clients = [new TestClient()];
  const [{ memory }] = clients as [TestClient];
  while (clients.length < 4) clients.push(new TestClient({}, undefined, undefined, clients[0]));
  await memory.createTopic("logs", { partitions: 1, settings: {} });
  await memory.openAppends().append("logs", producedBatch({ values: ["x".repeat(2_000_000)] }));
  const request = "GET /v1/topics/logs/messages/live?offset=0 HTTP/1.1\nHost: localhost\n\n";
  /** Lets a client take its message, by its number. */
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

// 300 clients that ask for pages and read nothing once took a GB: a small page cost as much as a long one.
Deno.test("HttpSession reads little for a page that must be small", async () => {
  const client = new TestClient();
  const body = "x".repeat(1000);
  await client.send(`${POST}Content-Length: ${body.length}\n\n${body}`);
  await client.until(/"offset".*}\n$/);
  const { memory } = client;
  const fetch = memory.fetch.bind(memory);
  const limits: number[] = [];
  memory.fetch = (name, spec) => {
    limits.push(spec.maxBytes);
    return fetch(name, spec);
  };
  // The budget for large responses is empty here.
  await client.send("GET /v1/topics/logs/messages HTTP/1.1\nHost: localhost\n\n");
  await client.until(/"isEnd".*}\n$/);
  assert.deepEqual(new Set(limits), new Set([16 * 1024]));
  client.close();
  await client.ended;
});

Deno.test("DELETE deletes the topic that has the name now, not the one that this node remembers", async () => {
  const client = new TestClient();
  const { memory } = client;
  await memory.createTopic("logs", { partitions: 1, settings: {} });
  const ids: unknown[] = [];
  Object.assign(memory, {
    deleteTopic: (_name: string, topicId: string | null) => Promise.resolve(void ids.push(topicId)),
  });
  await client.send("DELETE /v1/topics/logs HTTP/1.1\nHost: localhost\n\n");
  assert.match(await client.until(/\r\n\r\n$/), /^HTTP\/1\.1 204/);
  assert.deepEqual(ids, [null]);
  client.close();
  await client.ended;
});
