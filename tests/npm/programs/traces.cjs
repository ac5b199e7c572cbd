// Sends a message in a trace, between our client and KafkaJS, with the recipe of the guide.
// Prints the ways on which the consumer's span was in the producer's trace.

const assert = require("node:assert/strict");
const { trace } = require("@opentelemetry/api");
const { registerInstrumentations } = require("@opentelemetry/instrumentation");
const { KafkaJsInstrumentation } = require("@opentelemetry/instrumentation-kafkajs");
const { NodeTracerProvider } = require("@opentelemetry/sdk-trace-node");
const process = require("node:process");

new NodeTracerProvider().register();
registerInstrumentations({ instrumentations: [new KafkaJsInstrumentation()] });
// The instrumentation patches KafkaJS when it is loaded.
const { Kafka } = require("kafkajs");
const { WalrusClient } = require("@walrus/walrus/client");

const address = process.argv[2];
const activeTraceId = () => trace.getActiveSpan()?.spanContext().traceId;

/** Produces each form of a message, and checks that only its trace has changed. */
async function checkForms(client, traced) {
  const produce = (input) =>
    trace.getTracer("shop").startActiveSpan("request", async () => {
      const { offset } = await client.produce("orders", traced(input));
      const loop = client.tail("orders", { from: offset, follow: false });
      const messages = [];
      for await (const message of loop) messages.push(message);
      assert.equal(messages.length, [input].flat().length);
      for (const message of messages) {
        assert.equal(message.text(), "1");
        assert.ok(message.header("traceparent").includes(activeTraceId()));
      }
      return messages[0];
    });
  const bytes = new TextEncoder().encode("1");
  for (const input of ["1", bytes, ["1", bytes, { value: 1 }]]) await produce(input);
  const received = await produce({ key: "k", value: "1", headers: { a: "b" } });
  const listed = { key: "k", value: "1", headers: [{ name: "a", value: "b" }] };
  for (const message of [received, await produce(listed), await produce(received)]) {
    assert.deepEqual(message.headers.map(({ name }) => name), ["a", "traceparent"]);
    assert.deepEqual([message.keyText(), message.header("a")], ["k", "b"]);
  }
}

async function main() {
  const { inTrace, traced } = await import("./tracing.mjs");
  const client = new WalrusClient(address);
  await client.createTopic("orders");
  await checkForms(client, traced);
  const kafka = new Kafka({ brokers: [address], logLevel: 0 });
  const producer = kafka.producer();
  await producer.connect();
  const senders = {
    ours: (topic) => client.produce(topic, traced({ value: "x" })),
    KafkaJS: (topic) => producer.send({ topic, messages: [{ value: "x" }] }),
    untraced: (topic) => client.produce(topic, "x"),
  };
  const receivers = {
    async tail(topic) {
      for await (const message of client.tail(topic, { from: "earliest" })) {
        return await inTrace(topic, message, activeTraceId);
      }
    },
    async queue(topic) {
      let id;
      const queue = client.queue(topic, topic, { follow: false });
      await queue.each((job) => inTrace(topic, job, () => id = activeTraceId()));
      return id;
    },
    async KafkaJS(topic) {
      const consumer = kafka.consumer({ groupId: topic });
      await consumer.subscribe({ topic, fromBeginning: true });
      return await new Promise((resolve) =>
        consumer.run({ eachMessage: () => resolve(activeTraceId()) })
      );
    },
  };
  for (const [from, send] of Object.entries(senders)) {
    await Promise.all(
      Object.entries(receivers).map(async ([to, receive]) => {
        const topic = `${from}-${to}`;
        await client.createTopic(topic);
        const sentId = await trace.getTracer("shop").startActiveSpan("request", async () => {
          await send(topic);
          return activeTraceId();
        });
        if (await receive(topic) === sentId) process.stdout.write(`${topic}\n`);
      }),
    );
  }
  process.exit(0);
}

main();
