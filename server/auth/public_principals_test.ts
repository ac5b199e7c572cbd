/**
 * Tests the principals `*` and `anonymous` on a node, over HTTP, the text protocol and Kafka's
 * protocol.
 *
 * @module
 */

import assert from "node:assert/strict";
import { connectKafka } from "../../tests/cluster/kafka_client.ts";
import { RawClient } from "../../tests/cluster/raw_client.ts";
import { startTestNode } from "../../tests/helpers/test_node.ts";

const PASSWORD = "sesame";
const TOPICS = ["all", "guests", "own"];
/** Kafka's codes for Write and Allow, on any host. */
const ALLOW_WRITE = { host: "*", operation: 4, permissionType: 3 };
const [TOPIC, LITERAL] = [2, 3];

/** Starts a node with the superuser root, and with alice, who may write to the topic `own`. */
async function setUp() {
  const stack = new AsyncDisposableStack();
  const { address, node: { broker, clientAddress: { port } } } = stack.use(await startTestNode());
  for (const topic of TOPICS) await broker.register(topic);
  for (const user of ["root", "alice"]) await broker.users.put(user, { password: PASSWORD });
  await broker.users.alterAcls("root", {
    add: [{ operation: "alter", resource: "cluster", name: "", isPrefix: false }],
  });
  await broker.users.alterAcls("alice", { add: [{ ...writeAcl("own"), isPrefix: false }] });

  /**
   * Connects with all three protocols. The connections stay open, so that stale cached ACLs would
   * show.
   */
  const connect = async (user: string | null) => {
    const text = stack.adopt(await RawClient.connect(port), (client) => client.close());
    const kafka = stack.adopt(await connectKafka(port), (client) => client.close());
    const http = async (line: string, body: object) => {
      const [method, path] = line.split(" ") as [string, string];
      const headers = {
        "content-type": "application/json",
        ...user !== null && { authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}` },
      };
      const response = await fetch(`http://${address}/v1${path}`, {
        method,
        headers,
        body: JSON.stringify(body),
      });
      await response.text();
      return response;
    };
    const logins = [];
    if (user !== null) {
      logins.push(await text.ask(`AUTH ${user} ${PASSWORD}`) === "OK");
      await kafka.ask("SaslHandshake", 1, { mechanism: "PLAIN" });
      const authBytes = new TextEncoder().encode(`\0${user}\0${PASSWORD}`);
      logins.push((await kafka.ask("SaslAuthenticate", 1, { authBytes })).errorCode === 0);
    }
    const mustReachOnly = async (...allowed: string[]) => {
      for (const name of TOPICS) {
        const { topics } = await kafka.ask("Metadata", 4, {
          topics: [{ name }],
          allowAutoTopicCreation: false,
        });
        const outcomes = [
          (await http(`POST /topics/${name}/messages`, { value: "v" })).ok,
          await text.ask(`PUT ${name} v`) === "OK",
          topics[0]!.errorCode === 0,
        ];
        assert.deepEqual(
          outcomes,
          Array(3).fill(allowed.includes(name)),
          `${user}, ${name}: ${outcomes}`,
        );
      }
    };
    return { http, kafka, logins, mustReachOnly };
  };
  return Object.assign(stack, { connect, root: await connect("root") });
}

function writeAcl(name: string) {
  return { operation: "write", resource: "topic", name } as const;
}

for (const api of ["HTTP", "Kafka"]) {
  Deno.test(`ACLs of * apply to all users, and those of anonymous to no user (set over ${api})`, async () => {
    await using node = await setUp();
    const { http, kafka } = node.root;
    const alter = async (change: "add" | "remove", user: string, topic: string) => {
      const principal = `User:${user.toUpperCase()}`;
      if (api === "HTTP") {
        assert.ok((await http(`POST /users/${user}/acls`, { [change]: [writeAcl(topic)] })).ok);
      } else if (change === "add") {
        const resource = { resourceType: TOPIC, resourceName: topic, resourcePatternType: LITERAL };
        await kafka.ask("CreateAcls", 3, {
          creations: [{ ...ALLOW_WRITE, ...resource, principal }],
        });
      } else {
        const anyTopic = {
          resourceTypeFilter: TOPIC,
          resourceNameFilter: null,
          patternTypeFilter: LITERAL,
        };
        const filters = [{
          ...ALLOW_WRITE,
          ...anyTopic,
          hostFilter: null,
          principalFilter: principal,
        }];
        const { filterResults } = await kafka.ask("DeleteAcls", 3, { filters });
        assert.deepEqual(filterResults[0]!.matchingAcls.map((acl) => acl.principal), [principal]);
      }
    };
    await alter("add", "anonymous", "guests");
    const alice = await node.connect("alice");
    const guest = await node.connect(null);
    await alice.mustReachOnly("own");
    await guest.mustReachOnly("guests");
    await alter("add", "*", "all");
    await alice.mustReachOnly("own", "all");
    await guest.mustReachOnly("guests");
    await alter("remove", "anonymous", "guests");
    assert.equal((await guest.http("POST /topics/all/messages", { value: "v" })).status, 401);
    await (await node.connect(null)).mustReachOnly();
    await alter("remove", "*", "all");
    await alice.mustReachOnly("own");
    assert.equal((await guest.http("POST /topics/all/messages", { value: "v" })).status, 401);
  });
}

for (const name of ["*", "anonymous", "ANONYMOUS"]) {
  Deno.test(`Nobody can set a password for ${name}, or log in with that name`, async () => {
    await using node = await setUp();
    const { http, kafka, logins } = node.root;
    assert.deepEqual(logins, [true, true]);
    assert.ok((await http("POST /users/*/acls", { add: [writeAcl("all")] })).ok);
    for (const path of [`/users/${name}`, `/users/${name}/password-rotation`]) {
      assert.equal((await http(`PUT ${path}`, { password: PASSWORD })).status, 409);
    }
    const salt = new Uint8Array(32).fill(1);
    const upsertions = [{ name, mechanism: 1, iterations: 4096, salt, saltedPassword: salt }];
    const { results } = await kafka.ask("AlterUserScramCredentials", 0, {
      deletions: [],
      upsertions,
    });
    assert.match(results[0]!.errorMessage!, /a user name must/);
    const intruder = await node.connect(name);
    assert.deepEqual(intruder.logins, [false, false]);
    assert.equal((await intruder.http("POST /topics/all/messages", { value: "v" })).status, 401);
  });
}
