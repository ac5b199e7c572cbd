import assert from "node:assert/strict";
import {
  loadTopics,
  registerTopics,
  requestHttp,
  requestOnce,
  stateOf,
  STOP_TIMEOUT_MS,
  until,
  untilAcknowledged,
  valueOf,
  withCluster,
} from "./mod.ts";

const ENTRIES = 10;
const ENVIRONMENT = {
  WALRUS_MAX_SEGMENT_ENTRIES: String(ENTRIES),
  WALRUS_MONITOR_CHECK_MS: "300",
};

async function put(port: number, topic: string, values: readonly string[]): Promise<void> {
  for (const value of values) assert.equal(await requestOnce(port, `PUT ${topic} ${value}`), "OK");
}

function numbered(from: number, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `entry-${from + i}`);
}

/**
 * Waits until no node has more than `segments` replicas. Only the leader has a replica of an empty
 * open segment.
 */
async function untilHeld(ports: readonly number[], segments: number): Promise<void> {
  await until(`no node holds more than ${segments} segments`, async () => {
    const held = await Promise.all(
      ports.map((port) => valueOf(port, "walrus_segment_replicas")),
    );
    return held.every((count) => count <= segments);
  });
}

Deno.test("Deleted messages are removed from all nodes, and the shared cursor skips them", async () => {
  await withCluster(ENVIRONMENT, async ({ nodes, clientPorts, restart }) => {
    const [port, other, third] = clientPorts as [number, number, number];
    await registerTopics(port, ["t"]);
    await put(port, "t", numbered(0, 25));
    assert.equal(await requestOnce(other, "GET t"), "OK entry-0");
    await nodes[2]!.stop({ timeoutMs: STOP_TIMEOUT_MS });
    const deleteBefore = (offset: number) =>
      requestHttp(other, `DELETE /v1/topics/t/messages?before=${offset}`);
    await deleteBefore(19);
    await deleteBefore(19); // idempotent
    await until("all nodes know it", async () => (await stateOf(port, "t")).first_offset === 19);
    // A node that was down during the deletion also deletes its replicas.
    await restart();
    const state = await stateOf(third, "t");
    assert.equal(state.first_offset, 19);
    const first = Math.min(...Object.keys(state.segments).map(Number));
    assert.ok(first >= 2);
    await untilHeld(clientPorts, Object.keys(state.segments).length);
    for (let i = 19; i < 25; i++) {
      assert.equal(await requestOnce(clientPorts[i % 3]!, "GET t"), `OK entry-${i}`);
    }
    assert.equal(await requestOnce(port, "GET t"), "EMPTY");
    await assert.rejects(deleteBefore(26), /26 exceeds the high watermark 25/);
    await deleteBefore(25);
    await put(port, "t", ["more"]);
    assert.equal(await requestOnce(other, "GET t"), "OK more");
  });
});

Deno.test("A topic can be deleted under load, and a recreated topic starts empty, even after restarts", async () => {
  await withCluster(ENVIRONMENT, async ({ nodes, clientPorts, restart }) => {
    const [port, other] = clientPorts as [number, number];
    const shape = { writersPerTopic: 2, valueBytes: 100 };
    const { history, load } = await loadTopics(clientPorts, ["gone", "stays"], shape);
    await untilAcknowledged(history, 300);
    await requestHttp(other, "DELETE /v1/topics/gone");
    const isRefused = () => load.errors.some((error) => error.startsWith("ERR unknown topic gone"));
    await until("its writers are refused", isRefused);
    await load.stop();
    const unexpected = load.errors.filter((error) =>
      !/^ERR (unknown topic gone|outcome unknown: the leader abandoned segment \d+ of gone )/.test(
        error,
      )
    );
    assert.deepEqual([...new Set(unexpected)], []);
    assert.match(await requestOnce(port, "GET gone"), /^ERR unknown topic gone/);
    await assert.rejects(requestHttp(port, "DELETE /v1/topics/gone"), /unknown topic gone/);
    const { segments } = await stateOf(port, "stays");
    await untilHeld(clientPorts, Object.keys(segments).length);

    await registerTopics(port, ["gone"]);
    await put(other, "gone", ["new"]);
    for (const node of nodes) await node.kill();
    await restart();
    await until("it is read", async () => await requestOnce(port, "GET gone") === "OK new");
    assert.equal(await requestOnce(other, "GET gone"), "EMPTY");
  });
});
