import assert from "node:assert/strict";
import { SCRAM_MECHANISMS, type ScramMechanism } from "../../../common/mod.ts";
import { UnauthenticatedError } from "../../../common/mod.ts";
import { producedBatch } from "../../../../tests/helpers/records/mod.ts";
import { ScramClient } from "../../../auth/mod.ts";
import { memoryUsers } from "../../../../tests/helpers/users/mod.ts";
import { ERROR_CODES } from "../codec/mod.ts";
import { TestClient } from "../../../../tests/helpers/kafka/mod.ts";
import { TestBrokers } from "../../../../tests/helpers/test_broker.ts";

const NODES = new TestBrokers();
Deno.test.afterEach(() => NODES.stop());

const USER = { user: "alice", password: "sesame", nonce: "abc" };
const bytes = (text: string) => new TextEncoder().encode(text);
const text = (message: Uint8Array) => new TextDecoder().decode(message);

/** Opens connections to a node that has one user. */
async function guarded(): Promise<() => TestClient> {
  return (await nodeWithUser()).connect;
}

async function nodeWithUser() {
  const broker = await NODES.start();
  await broker.createTopic("t", { partitions: 1, settings: {} });
  const { control, users } = memoryUsers(() => broker);
  await users.put(USER.user, { password: USER.password });
  await users.alterAcls(USER.user, {
    add: [{ operation: "write", resource: "topic", name: "t", isPrefix: false }],
  });
  const connect = () => new TestClient(broker, { access: control.open({ remote: "127.0.0.1:1" }) });
  return { broker, connect, users };
}

async function logIn(client: TestClient, mechanism: string, messages: readonly string[]) {
  const { errorCode } = await client.ask("SaslHandshake", 1, { mechanism });
  assert.equal(errorCode, ERROR_CODES.NONE);
  let last = { errorCode, errorMessage: "", authBytes: "" } as Awaited<ReturnType<typeof send>>;
  const send = async (message: string) => {
    const response = await client.ask("SaslAuthenticate", 2, { authBytes: bytes(message) });
    return { ...response, authBytes: text(response.authBytes) };
  };
  for (const message of messages) last = await send(message);
  return last;
}

async function logInScram(client: TestClient, mechanism: ScramMechanism, password: string) {
  const scram = new ScramClient(mechanism, { ...USER, password });
  const first = await logIn(client, mechanism, [scram.first()]);
  const authBytes = bytes(await scram.final(first.authBytes));
  const response = await client.ask("SaslAuthenticate", 2, { authBytes });
  if (response.errorCode === ERROR_CODES.NONE) scram.mustBeServer(text(response.authBytes));
  return response;
}

async function topicsOf(client: TestClient): Promise<string[]> {
  const { topics } = await client.ask("Metadata", 12, { topics: null });
  return topics.map(({ name }) => name!);
}

Deno.test("A Kafka client can authenticate with each SASL mechanism", async () => {
  const connect = await guarded();
  const plain = connect();
  const { errorCode } = await logIn(plain, "PLAIN", ["\0alice\0sesame"]);
  assert.equal(errorCode, ERROR_CODES.NONE);
  assert.deepEqual(await topicsOf(plain), ["t"]);
  for (const mechanism of SCRAM_MECHANISMS) {
    const client = connect();
    const { errorCode } = await logInScram(client, mechanism, "sesame");
    assert.equal(errorCode, ERROR_CODES.NONE);
    assert.deepEqual(await topicsOf(client), ["t"]);
  }
});

Deno.test("An invalid password gets an error response, and the connection is closed", async () => {
  const connect = await guarded();
  const [plain, scram] = [connect(), connect()];
  const rejections = [
    await logIn(plain, "PLAIN", ["\0alice\0sesam"]),
    await logInScram(scram, "SCRAM-SHA-512", "sesam"),
  ];
  for (const { errorCode, errorMessage } of rejections) {
    assert.equal(errorCode, ERROR_CODES.SASL_AUTHENTICATION_FAILED);
    assert.match(errorMessage!, /invalid username or password/);
  }
  await Promise.all([plain.ended, scram.ended]);
});

Deno.test("SaslHandshake lists the supported mechanisms if the requested one is unsupported", async () => {
  const client = (await guarded())();
  const { errorCode, mechanisms } = await client.ask("SaslHandshake", 1, { mechanism: "GSSAPI" });
  assert.equal(errorCode, ERROR_CODES.UNSUPPORTED_SASL_MECHANISM);
  assert.deepEqual(mechanisms, ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]);
  await client.ended;
});

Deno.test("SaslAuthenticate requires a preceding handshake", async () => {
  const client = (await guarded())();
  const { errorCode } = await client.ask("SaslAuthenticate", 2, {
    authBytes: bytes("\0alice\0sesame"),
  });
  assert.equal(errorCode, ERROR_CODES.ILLEGAL_SASL_STATE);
});

Deno.test("After a version 0 handshake, SASL tokens are sent without request headers", async () => {
  const connect = await guarded();
  const client = connect();
  await client.ask("SaslHandshake", 0, { mechanism: "SCRAM-SHA-256" });
  const scram = new ScramClient("SCRAM-SHA-256", USER);
  const first = text(await client.exchange(bytes(scram.first())));
  scram.mustBeServer(text(await client.exchange(bytes(await scram.final(first)))));
  assert.deepEqual(await topicsOf(client), ["t"]);

  const wrong = connect();
  await wrong.ask("SaslHandshake", 0, { mechanism: "PLAIN" });
  await assert.rejects(wrong.exchange(bytes("\0alice\0sesam")));
  await assert.rejects(wrong.ended, UnauthenticatedError);
});

Deno.test("An unauthenticated client is denied each requested topic and all other operations", async () => {
  const connect = await guarded();
  const client = connect();
  assert.equal((await client.ask("ApiVersions", 4, {})).errorCode, ERROR_CODES.NONE);
  const { brokers, topics } = await client.ask("Metadata", 12, { topics: [{ name: "t" }] });
  assert.equal(brokers.length, 1);
  assert.equal(topics[0]?.errorCode, ERROR_CODES.TOPIC_AUTHORIZATION_FAILED);
  await assert.rejects(topicsOf(client));
  await assert.rejects(client.ended, /unauthenticated request for all topics: configure SASL/);
  const created = await connect().ask("CreateTopics", 7, {
    topics: [{ name: "u", numPartitions: 1, replicationFactor: 1 }],
  });
  assert.equal(created.topics[0]?.errorCode, ERROR_CODES.SASL_AUTHENTICATION_FAILED);
  assert.match(created.topics[0]?.errorMessage ?? "", /log in/);
});

Deno.test("An unauthenticated client is disconnected when it sends a large length prefix", async () => {
  const client = (await guarded())();
  const ended = assert.rejects(client.ended, /request of 65537 bytes exceeds the limit of 65536/);
  await client.send(Uint8Array.of(0, 1, 0, 1)); // 65,537 bytes
  await ended;
});

Deno.test("A client whose password has changed is disconnected without a fatal error", async () => {
  const { broker, connect, users } = await nodeWithUser();
  const produce = async (client: TestClient, partitions: number) => {
    const records = producedBatch({ values: ["a"] });
    const partitionData = Array.from({ length: partitions }, () => ({ index: 0, records }));
    const topicData = [{ name: "t", partitionData }];
    const { responses } = await client.ask("Produce", 9, { acks: -1, topicData });
    return responses[0]!.partitionResponses.map(({ errorCode }) => errorCode);
  };
  // One batch uses the fast path, and two use the general path.
  for (const partitions of [1, 2]) {
    const client = connect();
    await logIn(client, "PLAIN", [`\0alice\0${USER.password}`]);
    const { promise, resolve: commit } = Promise.withResolvers<void>();
    broker.committing = promise;
    const [first, second] = client.together(() => [
      produce(client, partitions),
      // This request is handled after the first one completes.
      client.ask("Metadata", 9, { topics: [{ name: "t" }] }),
    ]);
    const { highWatermark: next } = await broker.listOffsets("t");
    while ((await broker.listOffsets("t")).highWatermark < next + partitions) {
      await new Promise((resolve) => setTimeout(resolve));
    }
    await users.put(USER.user, { password: "another" });
    const third = produce(client, partitions);
    const rejected = [second, third].map((each) => assert.rejects(each, /closed the connection/));
    commit();
    assert.deepEqual(await first, Array(partitions).fill(ERROR_CODES.NONE), "it was stored");
    await Promise.all(rejected);
    await client.ended;
    await users.put(USER.user, { password: USER.password });
  }
});
