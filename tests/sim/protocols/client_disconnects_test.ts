import assert from "node:assert/strict";
// Preloaded, because simulated time would advance while a node loads it.
import "../../../server/schemas/mod.ts";
import { concatBytes, sleep } from "../../../world/mod.ts";
import { metricValue } from "../../helpers/metric_value.ts";
import {
  type DirectedCluster,
  directedCluster,
  startedCluster,
  STEP_MS_MAX,
} from "../directed_cluster.ts";
import { connectTo, sendHttp } from "../clients/http_client.ts";
import {
  type SampleRequest,
  sampleRequests,
  type SampleTopic,
} from "../clients/sample_requests.ts";

/**
 * Delays between a request and the disconnect, in milliseconds: none, during forwarding or writing,
 * during a wait.
 */
const HANG_UP_MS = [0, 0.3, 3, 300];
/**
 * Known long polls. If one of them returns immediately, the test no longer covers waiting requests.
 */
const WAITING = [
  "GET /v1/topics/{topic}/keys/{key}",
  "POST /v1/topics/{topic}/queues/{queue}/acquire",
  "Fetch",
  "ShareFetch",
];

/**
 * Creates the samples' topics, or recreates them after a sample has deleted them. Returns their
 * ids.
 */
async function prepare(cluster: DirectedCluster): Promise<Record<SampleTopic, string>> {
  const idOf = async (name: string, settings: object) => {
    const found = await sendHttp(cluster, { line: `GET /v1/topics/${name}` });
    if (found.status === 200) return found.json.id;
    const body = { name, partitions: name === "plain" ? 1 : 3, settings };
    const created = await sendHttp(cluster, { line: "POST /v1/topics", body });
    assert.equal(created.status, 201);
    return created.json.id;
  };
  const compacted = { "cleanup.policy": "compact" };
  const all = [idOf("idle", compacted), idOf("busy", compacted), idOf("plain", {})];
  const [idle, busy] = await cluster.clock.settle(Promise.all(all));
  return { idle, busy };
}

/** Sends bytes, and closes the connection after a delay. Returns what the node has done by then. */
async function hangUp(
  cluster: DirectedCluster,
  { afterMs, bytes, host }: { host: string; bytes: Uint8Array; afterMs: number },
): Promise<"responded" | "closed" | "silent"> {
  const connection = await connectTo(cluster, host);
  await connection.write(bytes);
  const read = connection.read(new Uint8Array(1))
    .then((count) => count === null ? "closed" : "responded", () => "closed");
  const outcome = Promise.race([read, sleep(cluster.clock, afterMs).then(() => "silent")]);
  await sleep(cluster.clock, afterMs);
  connection.close();
  return await outcome as "responded" | "closed" | "silent";
}

/**
 * Asserts that a sample reaches its handler. A sample that is rejected earlier would test nothing.
 */
async function mustReachHandler(
  cluster: DirectedCluster,
  { http, name }: SampleRequest,
  bytes: Uint8Array,
): Promise<void> {
  const outcome = await hangUp(cluster, { host: "n1", bytes, afterMs: 300 });
  assert.notEqual(outcome, "closed", name);
  if (WAITING.includes(name)) assert.equal(outcome, "silent", `${name} waits`);
  if (http === null || outcome === "silent") return;
  const { json, status } = await sendHttp(cluster, http);
  const isRejected = status === 500 || status === 415 || json?.code === "invalidRequest";
  assert.ok(!isRejected, `${name}: ${status} ${json?.detail}`);
}

Deno.test("A client disconnect during any request causes no internal error, and leaks no connection", async () => {
  const cluster = directedCluster("hang-ups");
  const { clock, failures, machines } = cluster;
  cluster.shape.maxSegmentEntries = 50;
  const schemas = {
    url: "",
    http: () => sleep(clock, 5).then(() => ({ status: 200, text: '{"schema":""}' })),
    convert: () => sleep(clock, 5).then(() => ["1"]),
  };
  for (const machine of machines) {
    machine.extensions = { openSchemas: () => Promise.resolve(schemas) };
  }
  await cluster.start();
  const samples = sampleRequests();
  assert.deepEqual(WAITING.filter((name) => !samples.some((each) => each.name === name)), []);
  for (const sample of samples) {
    const whole = sample.encode(await prepare(cluster));
    await clock.settle(mustReachHandler(cluster, sample, whole));
    const attempts = [
      ...HANG_UP_MS.map((afterMs) => ({ afterMs, bytes: whole })),
      { afterMs: 3, bytes: whole.subarray(0, whole.length >> 1) },
      { afterMs: 3, bytes: whole.subarray(0, -1) },
      { afterMs: 3, bytes: concatBytes([whole, whole]) },
    ];
    // At least one of two nodes must forward the request.
    const hangUps = ["n1", "n2"].flatMap((host) =>
      attempts.map((attempt) => hangUp(cluster, { host, ...attempt }))
    );
    await clock.settle(Promise.all(hangUps));
    assert.deepEqual(failures, [], sample.name);
  }
  await clock.runFor(25_000);
  const connections = metricValue(machines[1]!.node!.broker, "walrus_client_connections");
  assert.equal(await clock.settle(connections), 0);
  cluster.finish();
});

Deno.test("A node stops without an internal error while clients wait in any request", async () => {
  const cluster = await startedCluster("stop under waits", { shape: { maxSegmentEntries: 50 } });
  const { clock, machines } = cluster;
  const topicIds = await prepare(cluster);
  const samples = sampleRequests().filter(({ name }) => !/^delete/i.test(name));
  const outcomes = Promise.all(samples.map(async ({ encode, name }) => {
    const outcome = await hangUp(cluster, { host: "n2", bytes: encode(topicIds), afterMs: 15_000 });
    return outcome === "silent" ? [name] : [];
  }));
  await clock.runFor(500);
  machines[1]!.stop();
  await clock.runUntil(() => machines[1]!.state === "off", { maxMs: STEP_MS_MAX });
  assert.deepEqual((await clock.settle(outcomes)).flat(), [], "no client is left waiting");
  cluster.finish();
});
