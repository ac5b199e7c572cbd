// Sends a message in a trace, between our client and KafkaJS, with the recipe of the guide.
// Prints the ways on which the consumer's span was in the producer's trace.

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

async function main() {
  const { inTrace, traced } = await import("./tracing.mjs");
  const client = new WalrusClient(address);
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
