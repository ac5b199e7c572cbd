import assert from "node:assert/strict";
import { WalrusClient } from "../../../client/mod.ts";
import { LONG_TIMEOUT } from "../../../tests/helpers/client/mod.ts";
import { keyedBatch } from "../../../tests/helpers/records/mod.ts";
import { startTestNode } from "../../../tests/helpers/test_node.ts";
import type { Operation, Resource } from "../../common/mod.ts";

const PASSWORD = "a good password";

/**
 * Starts a node with the topics `open` and `hidden`, and users with the given ACLs, such as "read
 * topic open".
 */
async function setUp(users: Record<string, string[]>) {
  const running = await startTestNode();
  const { broker } = running.node;
  for (const topic of ["open", "hidden"]) await broker.register(topic);
  for (const [user, acls] of Object.entries(users)) {
    await broker.users.put(user, { password: PASSWORD });
    const add = acls.map((text) => {
      const [operation, resource, name = ""] = text.split(" ") as [Operation, Resource, string?];
      return { operation, resource, name, isPrefix: false };
    });
    await broker.users.alterAcls(user, { add });
  }
  const ask = async (user: string, request: string, body?: unknown, headers = {}) => {
    const [method, path] = request.split(" ") as [string, string];
    const response = await fetch(`http://${running.address}/v1${path}`, {
      method,
      headers: {
        ...headers,
        "content-type": "application/json",
        authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}`,
      },
      body: body === undefined ? null : JSON.stringify(body),
    });
    return { status: response.status, json: await response.json() };
  };
  return { ...running, ask, broker };
}

Deno.test("Idempotency keys are scoped to the user", async () => {
  await using node = await setUp({ east: ["write topic open"], west: ["write topic open"] });
  const offsets = [];
  for (
    const [user, value] of [["east", "a"], ["west", "a"], ["east", "a"], ["west", "a"]] as const
  ) {
    const { json } = await node.ask(
      user,
      "POST /topics/open/messages",
      { value },
      { "idempotency-key": "order-1" },
    );
    offsets.push(json.offset);
  }
  assert.deepEqual(offsets, [0, 1, 0, 1]);
});

Deno.test("A request is either denied without side effects, or applied and reported as successful", async (t) => {
  await using node = await setUp({
    maker: ["create topic new", "alter group q", "read topic open"],
    admin: ["alter cluster"],
    other: ["alter cluster"],
  });
  await t.step("a topic that its creator may not describe", async () => {
    assert.deepEqual(await node.ask("maker", "POST /topics", { name: "new" }), {
      status: 201,
      json: { name: "new" },
    });
  });
  await t.step("the settings of a queue that the caller may not create", async () => {
    const { status } = await node.ask("maker", "PUT /topics/open/queues/q", {
      settings: { "share.delivery.count.limit": 1 },
    });
    assert.deepEqual([status, await node.broker.queues.explicitSettings("q")], [403, {}]);
  });
  await t.step("the caller's own ACLs", async () => {
    const remove = [{ operation: "alter", resource: "cluster", name: "" }];
    const { json, status } = await node.ask("other", "POST /users/other/acls", { remove });
    assert.deepEqual([status, json.acls], [200, []]);
  });
  await t.step("the caller's own password", async () => {
    assert.equal(
      (await node.ask("admin", "PUT /users/admin", { password: "another one" })).status,
      200,
    );
  });
});

Deno.test("A group's lag includes only the topics that the caller may describe", async () => {
  await using node = await setUp({
    admin: ["alter cluster"],
    guest: ["describe group g", "describe topic open"],
  });
  for (const [topic, count] of [["open", 1], ["hidden", 2]] as const) {
    await node.ask(
      "admin",
      `POST /topics/${topic}/messages`,
      new Array(count).fill({ value: "v" }),
    );
    await node.ask("admin", "POST /groups/g/reset", { topic, to: "earliest" });
  }
  const lagFor = async (user: string) => (await node.ask(user, "GET /groups/g")).json.lag;
  assert.deepEqual([await lagFor("admin"), await lagFor("guest")], [3, 1]);
});

Deno.test("The batch and offset routes require the same ACLs as Kafka and don't reveal topics", async () => {
  const users = {
    writer: ["write topic open", "write topic new"],
    reader: ["read topic open", "read group g"],
    viewer: ["describe topic open", "describe group g"],
    groupless: ["read topic open"],
    topicless: ["describe topic open", "read group g"],
  };
  await using node = await setUp(users);
  const requests = (topic: string) =>
    [
      [`POST /v1/topics/${topic}/producers`],
      [`POST /v1/topics/${topic}/batches?partition=0`, keyedBatch([{ key: "k", value: "v" }])],
      [`GET /v1/topics/${topic}/batches?offset=1`],
      [`GET /v1/topics/${topic}/offsets`],
      [`GET /v1/topics/${topic}/offsets?group=g`],
      ["POST /v1/groups/g/offsets", { topic, offsets: [{ offset: 0 }] }],
      [`POST /v1/topics/${topic}/poll?waitMs=1`, { partitions: [0], offsets: [1] }],
      [`POST /v1/topics/${topic}/produce?partitions=0`, keyedBatch([{ key: "k", value: "v" }])],
    ] as const;
  const statuses = async (user: string, topic: string) => {
    const found = [];
    for (const [request, body] of requests(topic)) {
      const [method, path] = request.split(" ") as [string, string];
      const isBytes = body instanceof Uint8Array;
      const response = await fetch(`http://${node.address}${path}`, {
        method,
        headers: {
          ...body && { "content-type": isBytes ? "application/octet-stream" : "application/json" },
          authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}`,
        },
        body: isBytes ? new Uint8Array(body) : JSON.stringify(body) ?? null,
      });
      await response.bytes();
      found.push(response.status);
    }
    return found.join(" ");
  };
  assert.equal(await statuses("writer", "open"), "200 200 403 200 403 403 403 200");
  assert.equal(await statuses("reader", "open"), "403 403 200 200 200 204 200 403");
  assert.equal(await statuses("viewer", "open"), "403 403 403 200 200 403 403 403");
  assert.equal(await statuses("groupless", "open"), "403 403 200 200 403 403 200 403");
  assert.equal(await statuses("topicless", "open"), "403 403 403 200 200 403 403 403");
  assert.equal(await statuses("stranger", "open"), "401 401 401 401 401 401 401 401");
  for (const topic of ["hidden", "missing"]) {
    assert.equal(await statuses("reader", topic), "403 403 403 403 403 403 403 403", topic);
  }
  assert.match(await statuses("writer", "new"), /^404 404 /);
});

Deno.test("A commit with an unknown partition commits nothing", async () => {
  await using node = await setUp({});
  await using client = await WalrusClient.connect(node.address, LONG_TIMEOUT);
  const offsets = [0, 1].map((partition) => ({ partition, offset: 0 }));
  const commit = client.http("POST /v1/groups/g/offsets", { topic: "open", offsets });
  await assert.rejects(commit, /unknown topic open\/1/);
  assert.equal((await client.offsets("open", { group: "g" }))[0]!.committedOffset, null);
});
