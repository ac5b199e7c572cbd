import assert from "node:assert/strict";
import { BOOTSTRAP_WAIT_MS } from "../../../server/common/mod.ts";
import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";
import { START_WAIT_MS_MAX } from "../../../server/protocols/mod.ts";
import { SimClient } from "../clients/client.ts";
import { type DirectedCluster, directedCluster } from "../directed_cluster.ts";
import { sendHttp } from "../clients/http_client.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";

/** Time after which a node has opened its ports, in milliseconds. */
const LISTEN_MS = 500;
const FAST_DISK = { diskLatencyMs: { min: 0.1, max: 0.2 } };

/** Sends the commands over a new connection, one at a time. */
async function sendText(cluster: DirectedCluster, host: string, ...commands: string[]) {
  const client = await SimClient.connect(cluster, "client", host);
  const responses: string[] = [];
  for (const command of commands) {
    responses.push(await client.ask((out) => out.addTextFrame(command)));
  }
  return responses;
}

async function sendKafka(cluster: DirectedCluster, host: string): Promise<number> {
  using client = await SimKafkaClient.connect(cluster, "client", host);
  return (await client.ask("ListGroups", 4, {})).errorCode;
}

Deno.test("A node that bootstraps answers probes at once, and serves requests when it has started", async () => {
  const cluster = directedCluster("bootstrap", { nodes: 1, ...FAST_DISK });
  const { clock, finish } = cluster;
  const machine = cluster.machines[0]!;
  machine.settings = { bootstrapWaitMs: BOOTSTRAP_WAIT_MS };
  machine.start();
  await clock.runFor(LISTEN_MS);
  const requests = Promise.all([
    sendText(cluster, "n1", "PING", "REGISTER t", "PUT t first"),
    sendKafka(cluster, "n1"),
    sendHttp(cluster, { line: "GET /v1/topics" }).then((r) => r.status),
  ]);
  assert.deepEqual(await clock.settle(sendText(cluster, "n1", "PING")), ["OK"]);
  assert.equal((await clock.settle(sendHttp(cluster, { line: "GET /live" }))).status, 200);
  assert.equal((await clock.settle(sendHttp(cluster, { line: "GET /ready" }))).status, 503);
  assert.equal(machine.state, "starting");
  assert.deepEqual(await clock.settle(requests), [["OK", "OK", "OK"], ERROR_CODES.NONE, 200]);
  finish();
});

Deno.test("A node that can't join rejects requests after the wait", async () => {
  const cluster = directedCluster("no cluster", { nodes: 2, ...FAST_DISK });
  const { clock, finish, machines } = cluster;
  machines[1]!.start();
  await clock.runFor(LISTEN_MS);
  const client = await clock.settle(SimClient.connect(cluster, "client", "n2"));
  const startMs = clock.nowMs();
  const [text, http] = await clock.settle(Promise.all([
    client.ask((out) => out.addTextFrame("PUT t first")),
    sendHttp(cluster, { line: "GET /v1/topics" }, "n2"),
    assert.rejects(sendKafka(cluster, "n2")),
  ]));
  assert.match(text, /^ERR unavailable: node is starting or waiting to join/);
  assert.deepEqual([http.status, http.json.code], [503, "unavailable"]);
  assert.equal(Math.floor((clock.nowMs() - startMs) / START_WAIT_MS_MAX), 1);
  finish();
});

Deno.test("A login waits for a restarting node to load its users", async () => {
  const cluster = directedCluster("login", FAST_DISK);
  const { administer, clock, finish, machines } = cluster;
  await cluster.start();
  await administer((broker) => broker.users.put("ann", { password: "long enough secret" }));
  await clock.runFor(1000);
  for (const machine of machines) machine.kill();
  machines[0]!.start();
  await clock.runFor(LISTEN_MS);
  const responses = sendText(cluster, "n1", "AUTH ann long enough secret");
  await clock.runFor(LISTEN_MS);
  machines[1]!.start();
  assert.deepEqual(await clock.settle(responses), ["OK"]);
  finish();
});
