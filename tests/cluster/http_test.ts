import assert from "node:assert/strict";
import type {
  Cluster,
  GroupChanges,
  GroupDetails,
  Message,
  MessagePage,
  Session,
  TopicDetails,
  TopicPage,
} from "../../server/protocols/http/api.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { stepsOf, until, withCluster } from "./mod.ts";

/** A response. Most tests check only its JSON body. */
interface Answer<T> {
  status: number;
  json: T;
  headers: Headers;
}

/** Sends a request to a node. A body that is not a string is sent as JSON. */
async function ask<T>(
  port: number,
  path: string,
  { body, headers, method }: { method?: string; body?: unknown; headers?: HeadersInit } = {},
): Promise<Answer<T>> {
  const isText = typeof body === "string";
  const response = await fetch(`http://127.0.0.1:${port}${path}`, {
    method: method ?? (body === undefined ? "GET" : "POST"),
    headers: { "content-type": isText ? "text/plain" : "application/json", ...headers },
    ...(body !== undefined && { body: isText ? body : JSON.stringify(body) }),
  });
  const text = await response.text();
  const isJson = /json/.test(response.headers.get("content-type") ?? "");
  return {
    status: response.status,
    json: (isJson ? JSON.parse(text) : text) as T,
    headers: response.headers,
  };
}

/**
 * Reads server-sent events until `count` of them have data. Returns those events and the last event
 * id.
 */
async function follow(
  port: number,
  path: string,
  { count, lastId }: { count: number; lastId?: string },
): Promise<{ messages: Message[]; lastId: string }> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, {
    headers: lastId === undefined ? {} : { "last-event-id": lastId },
  });
  assert.equal(response.headers.get("content-type"), "text/event-stream");
  const messages: Message[] = [];
  let text = "";
  let id = "";
  for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
    const events = (text + chunk).split("\n\n");
    text = events.pop()!;
    for (const event of events) {
      if (messages.length === count) return { messages, lastId: id };
      id = /^id: (.*)$/m.exec(event)?.[1] ?? id;
      const data = /^data: (.*)$/m.exec(event)?.[1];
      if (data !== undefined) messages.push(JSON.parse(data));
    }
    if (messages.length >= count) return { messages, lastId: id };
  }
  throw new Error(`the events ended after ${messages.length} messages`);
}

Deno.test("Every node serves the HTTP API for the whole cluster", async (t) => {
  const step = stepsOf(t);
  await withCluster({}, async ({ clientPorts, nodes }) => {
    const [one, two, three] = clientPorts as [number, number, number];
    const messages = "/v1/topics/orders/messages";

    await step("A topic that is created on one node is visible on all nodes", async () => {
      const body = { name: "orders", partitions: 3, settings: { "retention.ms": 86_400_000 } };
      const { json, status } = await ask<TopicDetails>(one, "/v1/topics", { body });
      assert.equal(status, 201);
      assert.equal(json.partitions.length, 3);
      for (const port of clientPorts) {
        assert.equal((await ask<TopicDetails>(port, "/v1/topics/orders")).status, 200);
        await until("all leaders say that it is empty", async () => {
          const { json: { topics } } = await ask<TopicPage>(port, "/v1/topics?search=ord");
          return topics.length === 1 && topics[0]!.messageCount === 0;
        });
      }
      assert.equal((await ask(two, "/v1/topics", { body })).status, 409);
    });

    await step("Offsets can be reset before any group exists", async () => {
      const body = { topic: "orders", to: "latest", partition: 0 };
      const { json, status } = await ask<GroupChanges>(two, "/v1/groups/first/reset", { body });
      assert.equal(status, 200, JSON.stringify(json));
      assert.equal((await ask(two, "/v1/groups/first", { method: "DELETE" })).status, 204);
    });

    await step("Text that isn't valid UTF-8 is refused", async () => {
      const post = async (query: string, body: Uint8Array<ArrayBuffer> | string) => {
        const headers = { "content-type": "application/json" };
        const url = `http://127.0.0.1:${one}${messages}${query}`;
        const response = await fetch(url, { method: "POST", headers, body });
        return `${response.status} ${await response.text()}`;
      };
      const latin1 = Uint8Array.from(Buffer.from('{"value":"M\xfcller"}', "latin1"));
      assert.match(await post("", latin1), /^400 .*the body is not valid UTF-8/);
      assert.match(await post("", '{"value":"\\ud83d"}'), /^400 .*half of a surrogate pair/);
      assert.match(await post("?key=M%FC", '{"value":""}'), /^400 .*query is not valid UTF-8/);
      assert.match(await post("", '{"value": "abcdefgh", x}'), /^400 .*near position 22/);
    });

    await step("Raw JSON and timestamps are stored as sent, and codings refused", async () => {
      const path = "/v1/topics/exact/messages";
      await ask(one, "/v1/topics", { body: { name: "exact" } });
      await ask(one, `${path}?raw=true`, { body: { id: 1 } });
      await ask(one, path, { body: { value: "b", timestamp: "2026-12-20 11:00:00+0100" } });
      const page = await ask<MessagePage>(one, `${path}?offset=0`);
      const [raw, dated] = page.json.messages;
      assert.deepEqual([raw!.value, dated!.timestamp], ['{"id":1}', "2026-12-20T10:00:00.000Z"]);
      const refused = [
        { value: "", timestamp: "2026-12-20 11:00:00" },
        { value: "", headers: Array(20_000).fill({ name: "h", value: null }) },
      ];
      const answers = await Promise.all(refused.map((body) => ask(one, path, { body })));
      assert.deepEqual(answers.map(({ status }) => status), [400, 413]);
      using connection = await Deno.connect({ hostname: "127.0.0.1", port: one });
      const head = `POST ${path} HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: gzip, chunked`;
      await connection.write(Buffer.from(`${head}\r\n\r\n1\r\nx\r\n0\r\n\r\n`));
      const response = Buffer.alloc(12);
      await connection.read(response);
      assert.equal(`${response}`, "HTTP/1.1 415");
    });

    await step("A retried append with the same idempotency key is stored once", async () => {
      const body = [{ key: "a", value: "1" }, { key: "b", value: "2" }, { key: "a", value: "3" }];
      const headers = { "idempotency-key": "first order" };
      const first = await ask(one, messages, { body, headers });
      const again = await ask(two, messages, { body, headers });
      assert.equal(first.status, 200);
      assert.deepEqual(again.json, first.json);
      const other = await ask(three, messages, { body: body.slice(1), headers });
      assert.equal(other.status, 409);
    });

    await step("Messages of all partitions are merged, forwards and backwards", async () => {
      const all = await ask<MessagePage>(three, `${messages}?offset=0`);
      assert.deepEqual(all.json.messages.map(({ value }) => value).toSorted(), ["1", "2", "3"]);
      assert.equal(all.json.isEnd, true);
      const last = await ask<MessagePage>(one, `${messages}?limit=1`);
      const before = encodeURIComponent(last.json.before);
      const rest = await ask<MessagePage>(two, `${messages}?before=${before}`);
      const values = [...rest.json.messages, ...last.json.messages].map(({ value }) => value);
      assert.deepEqual(values.toSorted(), ["1", "2", "3"]);
    });

    await step("A live stream resumes from its last event, even on another node", async () => {
      const live = `${messages}/live`;
      const first = await follow(one, `${live}?offset=0`, { count: 3 });
      await ask(two, messages, { body: "4" });
      const { lastId } = first;
      const next = await follow(three, `${live}?offset=0`, { count: 1, lastId });
      assert.deepEqual(next.messages.map(({ value }) => value), ["4"]);
    });

    await step("A group's offsets are reset after a dry run", async () => {
      const body = { topic: "orders", offsets: [{ partition: 0, offset: 0 }] };
      assert.equal((await ask(one, "/v1/groups/billing/offsets", { body })).status, 204);
      const path = "/v1/groups/billing";
      const lag = async () => (await ask<GroupDetails>(three, path)).json.lag;
      const reset = (to: string, dryRun = false) =>
        ask<GroupChanges>(two, `${path}/reset`, { body: { topic: "orders", to, dryRun } });
      assert.equal((await reset("earliest")).status, 200);
      assert.equal(await lag(), 4);
      const { json: { changes } } = await reset("latest", true);
      assert.equal(changes.reduce((sum, { to }) => sum + to, 0), 4);
      assert.equal(await lag(), 4);
      await reset("latest");
      assert.equal(await lag(), 0);
    });

    await step("The overview reports which node is down, with advice", async () => {
      const healthy = await ask<Cluster>(one, "/v1/cluster");
      assert.equal(healthy.json.nodes.filter(({ version }) => version !== null).length, 3);
      await nodes[2]!.kill();
      await until("node 3 is down", async () => {
        const { json: { nodes, problems } } = await ask<Cluster>(one, "/v1/cluster");
        return nodes[2]?.isLive === false &&
          problems.some(({ text }) => text.includes("can't reach node 3"));
      });
    });

    await step(
      "A new topic takes its replication factor from a field, not from a setting",
      async () => {
        const create = (fields: object) =>
          ask<TopicDetails>(one, "/v1/topics", { body: { name: "dated", ...fields } });
        assert.equal((await create({ settings: { "replication.factor": 2 } })).status, 400);
        assert.equal((await create({ replicationFactor: 2 })).json.replicationFactor, 2);
      },
    );

    await step("A message keeps its timestamp, and a retry must not change it", async () => {
      const path = "/v1/topics/dated/messages";
      const timestamp = "2020-01-02T03:04:05.678Z";
      const post = async (timestamp: string) => {
        const body = [{ value: "now", timestamp: null }, { value: "old", timestamp }];
        return (await ask(one, path, { body, headers: { "idempotency-key": "dated" } })).status;
      };
      assert.deepEqual([await post(timestamp), await post(timestamp)], [200, 200]);
      assert.equal(await post("2021-01-01T00:00:00Z"), 409);
      assert.equal(await post("1969-01-01T00:00:00Z"), 400);
      const { json } = await ask<MessagePage>(one, `${path}?offset=0`);
      assert.deepEqual(json.messages.map((each) => each.timestamp === timestamp), [false, true]);
    });

    await step("One invalid timestamp or key stores nothing in any partition", async () => {
      const settings = { "cleanup.policy": "compact" };
      const path = "/v1/topics/strict/messages";
      await ask(one, "/v1/topics", { body: { name: "strict", partitions: 2, settings } });
      const post = async (fields: object) => {
        const body = [
          { partition: 0, key: "k", value: "a" },
          { partition: 1, value: "b", ...fields },
        ];
        return (await ask(one, path, { body })).status;
      };
      assert.deepEqual(
        [await post({ key: "k", timestamp: "2999-01-01T00:00:00Z" }), await post({})],
        [400, 400],
      );
      assert.deepEqual((await ask<MessagePage>(one, path)).json.messages, []);
    });
  });
});

Deno.test("HTTP clients authenticate with Basic credentials or a session cookie", async () => {
  await inFolder(async (folder) => {
    await Deno.writeTextFile(`${folder}/password`, "secret\n");
    const environment = { WALRUS_CLUSTER_PASSWORD_FILE: `${folder}/password` };
    await withCluster(environment, async ({ clientPorts }) => {
      const [port, ...others] = clientPorts as [number, number, number];
      const topics = "/v1/topics";
      const basic = (password: string) => ({ authorization: `Basic ${btoa(`:${password}`)}` });
      assert.equal((await ask(port, topics)).status, 401);
      assert.equal((await ask(port, topics, { headers: basic("wrong") })).status, 401);
      assert.equal((await ask(port, topics, { headers: basic("secret") })).status, 200);
      assert.equal((await ask(port, "/live")).status, 200);

      const session = "/v1/session";
      const wrong = await ask(port, session, { body: { name: "", password: "wrong" } });
      assert.equal(wrong.status, 401);
      const login = await ask<Session>(port, session, { body: { name: "", password: "secret" } });
      assert.deepEqual(login.json.acls, [{ operation: "alter", resource: "cluster", name: "" }]);
      const set = login.headers.get("set-cookie")!;
      assert.match(set, /; HttpOnly; SameSite=Strict$/);
      const headers = { cookie: set.replace(/;.*/, "") };
      assert.equal((await ask(port, topics, { headers })).status, 200);
      // Behind a load balancer, the browser uses one address, but the next request may reach
      // another node.
      for (const other of others) {
        const same = { cookie: headers.cookie.replace(`-${port}=`, `-${other}=`) };
        assert.equal((await ask(other, topics, { headers: same })).status, 200);
      }
      const origin = "http://evil.example";
      const foreign = await ask(port, topics, { body: {}, headers: { ...headers, origin } });
      assert.equal(foreign.status, 403);
      await ask(port, topics, { body: { name: "watched" }, headers });
      const url = `http://127.0.0.1:${port}${topics}/watched/messages/live`;
      const stream = await fetch(url, { headers, signal: AbortSignal.timeout(60_000) });
      assert.equal(stream.status, 200);
      const logout = await ask(port, session, { method: "DELETE", headers });
      assert.match(logout.headers.get("set-cookie")!, /^walrus-\d+=; .*Max-Age=0$/);
      // The node closes each connection that is busy at the logout, after a last response of 503.
      const askAgain = async (...args: Parameters<typeof ask>) => {
        const first = await ask(...args).catch(() => null);
        return first === null || first.status === 503 ? await ask(...args) : first;
      };
      assert.equal((await askAgain(port, topics, { headers })).status, 401);
      for (const other of others) {
        const copy = { cookie: headers.cookie.replace(`-${port}=`, `-${other}=`) };
        const isEnded = async () =>
          (await askAgain(other, topics, { headers: copy })).status === 401;
        await until("each node refuses a copy of the cookie", isEnded);
      }
      await stream.text();
      const again = await askAgain(port, session, { body: { name: "", password: "secret" } });
      const cookie = again.headers.get("set-cookie")!.replace(/;.*/, "");
      assert.equal((await askAgain(port, topics, { headers: { cookie } })).status, 200);
    }, { access: { password: "secret" } });
  });
});
