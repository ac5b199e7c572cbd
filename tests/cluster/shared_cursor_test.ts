import assert from "node:assert/strict";
import {
  checkTopic,
  describeProblems,
  drainTopic,
  loadTopics,
  RawClient,
  registerTopics,
  requestOnce,
  untilAcknowledged,
  withCluster,
} from "./mod.ts";

Deno.test("Consuming during writes returns each message once, in order, across rollovers", async () => {
  await withCluster({ WALRUS_MAX_SEGMENT_ENTRIES: "300" }, async (running) => {
    const [first, second, third] = running.clientPorts as [number, number, number];
    assert.equal(await requestOnce(first, "REGISTER stream"), "OK");
    const total = 3000;
    const writer = await RawClient.connect(first);
    const readers = await Promise.all([second, third].map((port) => RawClient.connect(port)));
    const send = async () => {
      for (let i = 0; i < total; i++) await writer.send(`PUT stream ${i}`);
    };
    const receive = async () => {
      for (let i = 0; i < total; i++) assert.equal(await writer.receive(), "OK");
    };
    // Alternates between two nodes, because all nodes share the same cursor.
    const read = async () => {
      const depth = 200;
      for (let round = 0, next = 0; next < total; round++) {
        const reader = readers[round % readers.length]!;
        for (let i = 0; i < depth; i++) await reader.send("GET stream");
        for (let i = 0; i < depth; i++) {
          const answer = await reader.receive();
          if (answer !== "EMPTY") assert.equal(answer, `OK ${next++}`);
        }
      }
    };
    await Promise.all([send(), receive(), read()]);
    for (const client of [writer, ...readers]) client.close();
  });
});

Deno.test("Consumers on all nodes share a topic, and each message is delivered to one of them", async () => {
  await withCluster({ WALRUS_MAX_SEGMENT_ENTRIES: "100" }, async (running) => {
    const total = 2000;
    assert.equal(await requestOnce(running.clientPorts[0]!, "REGISTER shared"), "OK");
    const writer = await RawClient.connect(running.clientPorts[0]!);
    const write = async () => {
      for (let i = 0; i < total; i++) await writer.send(`PUT shared ${i}`);
      for (let i = 0; i < total; i++) assert.equal(await writer.receive(), "OK");
    };
    const taken: number[] = [];
    const consume = async (port: number) => {
      const client = await RawClient.connect(port);
      let last = -1;
      while (taken.length < total) {
        for (let i = 0; i < 20; i++) await client.send("GET shared");
        for (let i = 0; i < 20; i++) {
          const answer = await client.receive();
          if (answer === "EMPTY") continue;
          const number = Number(/^OK (\d+)$/.exec(answer)?.[1] ?? NaN);
          assert.ok(number > last, `${answer} arrived after ${last} on the same connection`);
          last = number;
          taken.push(number);
        }
      }
      client.close();
    };
    await Promise.all([write(), ...running.clientPorts.map(consume)]);
    writer.close();
    const sorted = taken.toSorted((a, b) => a - b);
    assert.deepEqual(sorted, Array.from({ length: total }, (_, i) => i));
  });
});

const TOPICS = ["busy", "busier"] as const;
const WRITERS_PER_TOPIC = 40;
const WRITER_DEPTH = 8;
const CONSUMER_DEPTH = 8;
const ACKNOWLEDGED = 8000;

/**
 * Consumes a topic until `isDone()` returns true and the topic is drained. Returns the messages in
 * order.
 */
async function consume(
  options: { port: number; topic: string; isDone: () => boolean },
): Promise<string[]> {
  const { port, topic, isDone } = options;
  const client = await RawClient.connect(port);
  const consumed: string[] = [];
  for (let isAtEnd = false; !isAtEnd;) {
    isAtEnd = isDone();
    for (let i = 0; i < CONSUMER_DEPTH; i++) await client.send(`GET ${topic}`);
    for (let i = 0; i < CONSUMER_DEPTH; i++) {
      const answer = await client.receive();
      if (answer === "EMPTY") continue;
      isAtEnd = false;
      assert.match(answer, /^OK /);
      consumed.push(answer.slice(3));
    }
  }
  client.close();
  return consumed;
}

Deno.test("With eighty producers and six consumers, each message is delivered once, in order", async () => {
  await withCluster({ WALRUS_MAX_SEGMENT_ENTRIES: "500" }, async (running) => {
    const ports = running.clientPorts;
    await registerTopics(ports[0]!, TOPICS); // the consumers start before the load
    let isDone = false;
    const consumers = TOPICS.map((topic) =>
      Promise.all(ports.map((port) => consume({ port, topic, isDone: () => isDone })))
    );
    const { history, load } = await loadTopics(ports, TOPICS, {
      writersPerTopic: WRITERS_PER_TOPIC,
      depth: WRITER_DEPTH,
    });
    await untilAcknowledged(history, ACKNOWLEDGED);
    await load.stop();
    isDone = true;
    const consumed = await Promise.all(consumers);
    assert.deepEqual([load.errors, load.reconnects], [[], 0]);
    for (const [index, topic] of TOPICS.entries()) {
      const attempts = history.ofTopic(topic);
      const ofTopic = consumed[index]!;
      assert.deepEqual(await drainTopic(topic, ports), []);
      // Each message was delivered to one consumer.
      assert.deepEqual(ofTopic.flat().sort(), attempts.map(({ value }) => value).sort());
      // Each consumer received its messages in write order.
      for (const entries of ofTopic) {
        const values = new Set(entries);
        const known = attempts.filter(({ value }) => values.has(value));
        assert.equal(describeProblems(checkTopic(known, entries)), "");
      }
    }
  });
});
