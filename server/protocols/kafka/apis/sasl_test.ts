import assert from "node:assert/strict";
import { SCRAM_MECHANISMS, type ScramMechanism } from "../../../common/mod.ts";
import { UnauthenticatedError } from "../../../common/mod.ts";
import { producedBatch } from "../../../../tests/helpers/records/mod.ts";
import { memoryUsers, ScramClient } from "../../../../tests/helpers/users/mod.ts";
import { ERROR_CODES } from "../codec/mod.ts";
import { MemoryBroker, TestClient } from "../../../../tests/helpers/kafka/mod.ts";

const USER = { user: "alice", password: "sesame" };
const bytes = (text: string) => new TextEncoder().encode(text);
const text = (message: Uint8Array) => new TextDecoder().decode(message);

/** Opens connections to a node that has one user. */
async function guarded(): Promise<() => TestClient> {
  return (await nodeWithUser()).connect;
}

async function nodeWithUser() {
  const broker = new MemoryBroker();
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
  const authBytes = bytes(scram.final(first.authBytes));
  const response = await client.ask("SaslAuthenticate", 2, { authBytes });
  if (response.errorCode === ERROR_CODES.NONE) scram.mustBeServer(text(response.authBytes));
  return response;
}

async function topicsOf(client: TestClient): Promise<string[]> {
  const { topics } = await client.ask("Metadata", 12, { topics: null });
  return topics.map(({ name }) => name!);
}

Deno.test("A Kafka client logs in with each mechanism", async () => {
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

Deno.test("A wrong password is answered with the reason, and the connection is closed", async () => {
  const connect = await guarded();
  const [plain, scram] = [connect(), connect()];
  const refusals = [
    await logIn(plain, "PLAIN", ["\0alice\0sesam"]),
    await logInScram(scram, "SCRAM-SHA-512", "sesam"),
  ];
  for (const { errorCode, errorMessage } of refusals) {
    assert.equal(errorCode, ERROR_CODES.SASL_AUTHENTICATION_FAILED);
    assert.match(errorMessage!, /wrong password/);
  }
  await Promise.all([plain.ended, scram.ended]);
});

Deno.test("SaslHandshake names the mechanisms to a client that wants another one", async () => {
  const client = (await guarded())();
  const { errorCode, mechanisms } = await client.ask("SaslHandshake", 1, { mechanism: "GSSAPI" });
  assert.equal(errorCode, ERROR_CODES.UNSUPPORTED_SASL_MECHANISM);
  assert.deepEqual(mechanisms, ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]);
  await client.ended;
});

Deno.test("A login begins with a handshake", async () => {
  const client = (await guarded())();
  const { errorCode } = await client.ask("SaslAuthenticate", 2, {
    authBytes: bytes("\0alice\0sesame"),
  });
  assert.equal(errorCode, ERROR_CODES.ILLEGAL_SASL_STATE);
});

Deno.test("After a handshake of version 0 the login has no requests around it", async () => {
  const connect = await guarded();
  const client = connect();
  await client.ask("SaslHandshake", 0, { mechanism: "SCRAM-SHA-256" });
  const scram = new ScramClient("SCRAM-SHA-256", USER);
  const first = text(await client.exchange(bytes(scram.first())));
  scram.mustBeServer(text(await client.exchange(bytes(scram.final(first)))));
  assert.deepEqual(await topicsOf(client), ["t"]);

  const wrong = connect();
  await wrong.ask("SaslHandshake", 0, { mechanism: "PLAIN" });
  await assert.rejects(wrong.exchange(bytes("\0alice\0sesam")));
  await assert.rejects(wrong.ended, UnauthenticatedError);
});

Deno.test("Without a login, a client is refused each topic that it asks for, and nothing else is served", async () => {
  const connect = await guarded();
  const client = connect();
  assert.equal((await client.ask("ApiVersions", 4, {})).errorCode, ERROR_CODES.NONE);
  const { brokers, topics } = await client.ask("Metadata", 12, { topics: [{ name: "t" }] });
  assert.equal(brokers.length, 1);
  assert.equal(topics[0]?.errorCode, ERROR_CODES.TOPIC_AUTHORIZATION_FAILED);
  await assert.rejects(topicsOf(client));
  await assert.rejects(client.ended, /hasn't logged in: set its SASL user/);
  const created = await connect().ask("CreateTopics", 7, {
    topics: [{ name: "u", numPartitions: 1, replicationFactor: 1 }],
  });
  assert.equal(created.topics[0]?.errorCode, ERROR_CODES.SASL_AUTHENTICATION_FAILED);
  assert.match(created.topics[0]?.errorMessage ?? "", /log in/);
});

Deno.test("A client that must log in first is disconnected when it announces a long request", async () => {
  const client = (await guarded())();
  const ended = assert.rejects(client.ended, /its request has 65537 bytes, and the limit is 65536/);
  await client.send(Uint8Array.of(0, 1, 0, 1)); // 65,537 bytes
  await ended;
});

Deno.test("A client whose password has changed is disconnected, and gets no error that it would take for final", async () => {
  const { broker, connect, users } = await nodeWithUser();
  const produce = async (client: TestClient, partitions: number) => {
    const records = producedBatch({ values: ["a"] });
    const partitionData = Array.from({ length: partitions }, () => ({ index: 0, records }));
    const topicData = [{ name: "t", partitionData }];
    const { responses } = await client.ask("Produce", 9, { acks: -1, topicData });
    return responses[0]!.partitionResponses.map(({ errorCode }) => errorCode);
  };
  // One batch takes another way than two.
  for (const partitions of [1, 2]) {
    const client = connect();
    await logIn(client, "PLAIN", [`\0alice\0${USER.password}`]);
    const { promise, resolve: commit } = Promise.withResolvers<void>();
    broker.committing = promise;
    const [first, second] = client.together(() => [
      produce(client, partitions),
      // It is handled when the first one is done.
      client.ask("Metadata", 9, { topics: [{ name: "t" }] }),
    ]);
    const { next } = await broker.offsets("t");
    while ((await broker.offsets("t")).next < next + partitions) {
      await new Promise((resolve) => setTimeout(resolve));
    }
    await users.put(USER.user, { password: "another" });
    const third = produce(client, partitions);
    const refused = [second, third].map((each) => assert.rejects(each, /closed the connection/));
    commit();
    assert.deepEqual(await first, Array(partitions).fill(ERROR_CODES.NONE), "it was stored");
    await Promise.all(refused);
    await client.ended;
    await users.put(USER.user, { password: USER.password });
  }
});
