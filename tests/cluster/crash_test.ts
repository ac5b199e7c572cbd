import assert from "node:assert/strict";
import {
  assertNothingLost,
  drainTopic,
  History,
  killAll,
  registerTopics,
  requestOnce,
  type RunningCluster,
  SHORT_FAILURE_TIMEOUT,
  startWriter,
  testOnBackends,
  untilAcknowledged,
  withCluster,
  type Writer,
} from "./mod.ts";

const TOPICS = ["alpha", "beta", "gamma"] as const;
/** Small segments, so that some kills hit a rollover. */
const environmentOf = (backend: Record<string, string>) => ({
  ...backend,
  ...SHORT_FAILURE_TIMEOUT,
  WALRUS_MAX_SEGMENT_ENTRIES: "300",
});
/** Minimum number of acknowledged messages in each round. */
const ACKNOWLEDGED_MIN = 500;

/** Starts two producers for each topic, on different nodes. */
function startWriters(running: RunningCluster, history: History, round: number): Promise<Writer[]> {
  return Promise.all(
    TOPICS.flatMap((topic, t) =>
      [0, 1].map((w) =>
        startWriter({
          history,
          port: running.clientPorts[(t + w) % running.clientPorts.length]!,
          topic,
          name: `${topic}-r${round}-w${w}`,
          depth: 16,
          valueBytes: 700,
        })
      )
    ),
  );
}

await testOnBackends(
  "After kill -9 of all three nodes under load, nothing is lost",
  async (backend) => {
    await withCluster(environmentOf(backend), async (running) => {
      const history = new History();
      await registerTopics(running.clientPorts[0]!, TOPICS);
      for (const round of [1, 2]) {
        const writers = await startWriters(running, history, round);
        await untilAcknowledged(history, ACKNOWLEDGED_MIN);
        await killAll(running.nodes);
        await Promise.all(writers.map((writer) => writer.stop()));
        await running.restart();
      }
      await assertNothingLost(running.clientPorts, history, TOPICS);
    });
  },
);

await testOnBackends(
  "After kill -9 and restart of one node under load, nothing is lost",
  async (backend) => {
    await withCluster(environmentOf(backend), async (running) => {
      const history = new History();
      await registerTopics(running.clientPorts[0]!, TOPICS);
      for (const [round, node] of running.nodes.entries()) {
        const writers = await startWriters(running, history, round);
        await untilAcknowledged(history, ACKNOWLEDGED_MIN);
        await node.kill();
        await running.restart();
        await Promise.all(writers.map((writer) => writer.stop()));
      }
      await assertNothingLost(running.clientPorts, history, TOPICS);
    });
  },
);

await testOnBackends("The shared cursor survives kill -9 of all three nodes", async (backend) => {
  await withCluster(environmentOf(backend), async (running) => {
    await registerTopics(running.clientPorts[0]!, TOPICS);
    const [port] = running.clientPorts as [number];
    for (let i = 0; i < 40; i++) assert.equal(await requestOnce(port, `PUT alpha ${i}`), "OK");
    for (let i = 0; i < 15; i++) assert.equal(await requestOnce(port, "GET alpha"), `OK ${i}`);
    await killAll(running.nodes);
    await running.restart();
    const rest = await drainTopic("alpha", running.clientPorts);
    assert.deepEqual(rest, Array.from({ length: 25 }, (_, i) => `${i + 15}`));
  });
});
