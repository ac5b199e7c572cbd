// SASL authentication tests for the Node clients: node login.mjs CLIENT BOOTSTRAP [CA_FILE]
// Runs the same cases as login.py. Run it in a directory whose node_modules contains the clients.
// deno-lint-ignore-file no-console
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

const require = createRequire(process.cwd() + "/");
const [name, bootstrap, authority] = process.argv.slice(2);
const [username, topic, group] = ["orders-app", `orders-${name}`, `billing-${name}`];
const PASSWORD = "sesame";
/** The clients' defaults are 1 to 10 s. A busy host can exceed them, because they include TLS and SASL. */
const CONNECT_TIMEOUT_MS = 30_000;
const tls = authority && { ca: [readFileSync(authority, "utf8")] };

/** Calls `start` with a callback for message values, and waits for the expected value. */
async function until(wanted, start) {
  let stop;
  let timer;
  try {
    await new Promise((resolve, reject) => {
      timer = setTimeout(() => reject(new Error("the message never arrived")), 30_000);
      start((value) => String(value) === wanted && resolve()).then((end) => stop = end, reject);
    });
  } finally {
    clearTimeout(timer);
    await stop?.();
  }
}

function kafkajs() {
  const { Kafka, logLevel } = require("kafkajs");
  const connect = (mechanism, password) =>
    new Kafka({
      brokers: [bootstrap],
      logLevel: logLevel.NOTHING,
      retry: { retries: 2 },
      connectionTimeout: CONNECT_TIMEOUT_MS,
      authenticationTimeout: CONNECT_TIMEOUT_MS,
      ssl: tls || false,
      sasl: { mechanism: mechanism.toLowerCase(), username, password },
    });
  return {
    async write({ mechanism, password, to, value }) {
      const producer = connect(mechanism, password).producer({ idempotent: true });
      await producer.connect();
      await producer.send({ topic: to, acks: -1, messages: [{ value }] });
      await producer.disconnect();
    },
    async read({ mechanism, password, value }) {
      const consumer = connect(mechanism, password).consumer({ groupId: group });
      await until(value, async (onValue) => {
        await consumer.connect();
        await consumer.subscribe({ topic, fromBeginning: true });
        // deno-lint-ignore require-await
        await consumer.run({ eachMessage: async ({ message }) => onValue(message.value) });
        return () => consumer.disconnect();
      });
    },
  };
}

async function platformatic() {
  const { Consumer, Producer, stringDeserializers, stringSerializers } = await import(
    require.resolve("@platformatic/kafka")
  );
  const at = (mechanism, password) => ({
    clientId: "login",
    bootstrapBrokers: [bootstrap],
    retries: 1,
    connectTimeout: CONNECT_TIMEOUT_MS,
    sasl: { mechanism, username, password },
    ...tls && { tls },
  });
  return {
    async write({ mechanism, password, to, value }) {
      const serializers = stringSerializers;
      const producer = new Producer({
        ...at(mechanism, password),
        serializers,
        idempotent: password === PASSWORD, // otherwise it retries forever
        autocreateTopics: true,
      });
      try {
        await producer.send({ acks: -1, messages: [{ topic: to, value }] });
      } finally {
        await producer.close().catch(() => {});
      }
    },
    async read({ mechanism, password, value }) {
      const deserializers = stringDeserializers;
      const consumer = new Consumer({ ...at(mechanism, password), groupId: group, deserializers });
      await until(value, async (onValue) => {
        const places = { mode: "committed", fallbackMode: "earliest" };
        const stream = await consumer.consume({ topics: [topic], ...places });
        stream.on("data", (message) => onValue(message.value));
        return async () => {
          await stream.close();
          await consumer.close();
        };
      });
    },
  };
}

/** Returns the messages of an error and of its causes. */
function textOf(error) {
  const causes = [error.cause, ...error.errors ?? []].filter(Boolean).map(textOf);
  return `${error.name} ${error.message} ${causes.join(" ")}`.replace(/\s+/g, " ");
}

async function attempt(label, action) {
  let timer;
  const late = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error("no response within 40 s")), 40_000);
  });
  console.log(`${label}\t${await Promise.race([action(), late]).then(() => "ok", textOf)}`);
  clearTimeout(timer);
}

const client = await { kafkajs, platformatic }[name]();
const password = PASSWORD;
const mechanisms = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"];
for (const mechanism of mechanisms) {
  const value = `${name} ${mechanism} ${Date.now()}`;
  await attempt(
    `write ${mechanism}`,
    () => client.write({ mechanism, password, to: topic, value }),
  );
  await attempt(`read ${mechanism}`, () => client.read({ mechanism, password, value }));
}
const other = { to: topic, value: "x" };
for (const mechanism of mechanisms.slice(0, 2)) {
  const wrong = { mechanism, password: "sesam", ...other };
  await attempt(`wrong password ${mechanism}`, () => client.write(wrong));
}
const forbidden = { mechanism: "PLAIN", password, value: "x", to: "secrets" };
await attempt("missing ACL", () => client.write(forbidden));
process.exit(0);
