import assert from "node:assert/strict";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { ClientConnection } from "./client_connection.ts";
import { DetectedSession, DETECTION_TIMEOUT_MS } from "./detected_session.ts";
import type { AcceptedClient, Session } from "./session.ts";
import { FakeConnection, sessionOptions } from "../../tests/helpers/text/mod.ts";

const MAX_FRAME_BYTES = 1000;
const KAFKA_REQUEST = Uint8Array.of(0, 0, 0, 128, 0, 18, 0, 4, 0, 0, 0, 1);

/** A session that records the bytes that it reads. */
class Collector implements Session {
  readonly bytes: number[] = [];
  readonly bufferedBytes = 0;
  readonly progress = 0;
  readonly isMidRequest = false;
  readonly disconnectsByItself = true;
  readonly #client: AcceptedClient;
  constructor(client: AcceptedClient) {
    this.#client = client;
  }
  async run(): Promise<void> {
    const space = new Uint8Array(5);
    while (true) {
      const count = await this.#client.connection.read(space);
      if (count === null) break;
      this.bytes.push(...space.subarray(0, count));
    }
  }
  finish(): void {}
  end(): void {}
}

function detected({ isNotServing = false } = {}) {
  const clock = new SimClock();
  const connection = new FakeConnection();
  const opened: { protocol: string; session: Collector }[] = [];
  const open = (protocol: string) => (client: AcceptedClient) => {
    const session = new Collector(client);
    if (isNotServing) session.run = () => Promise.resolve(); // like the Kafka session
    opened.push({ protocol, session });
    return session;
  };
  const client = {
    connection: new ClientConnection(connection),
    ...sessionOptions(clock, { broker: { isNotServing } }),
  };
  const session = new DetectedSession(client, {
    sessions: { text: open("text"), kafka: open("kafka"), http: open("http"), tls: null },
    maxFrameBytes: MAX_FRAME_BYTES,
  });
  return { clock, connection, session, opened, ended: session.run() };
}

Deno.test("DetectedSession passes all bytes to the session, regardless of how they are split", async () => {
  const sent = Uint8Array.from([...KAFKA_REQUEST, ...Array.from({ length: 600 }, (_, at) => at)]);
  for (const cutBytes of [1, 3, 5, 300, sent.length]) {
    const { clock, connection, opened, ended } = detected();
    for (let at = 0; at < sent.length; at += cutBytes) {
      connection.send(sent.slice(at, at + cutBytes));
    }
    connection.endOfStream();
    await clock.settle(ended);
    assert.deepEqual(opened.map(({ protocol }) => protocol), ["kafka"]);
    assert.deepEqual(Uint8Array.from(opened[0]!.session.bytes), sent);
    assert.ok(connection.isClosed);
  }
});

Deno.test("DetectedSession tolerates an idle client and reports one that stalls mid-request", async () => {
  const { clock, connection, session, ended } = detected();
  await clock.runFor(100 * DETECTION_TIMEOUT_MS);
  assert.ok(!connection.isClosed);
  assert.ok(!session.isMidRequest);
  connection.send(KAFKA_REQUEST.subarray(0, 3));
  await clock.runFor(100 * DETECTION_TIMEOUT_MS);
  assert.ok(!connection.isClosed, "the listener's sweep closes it");
  assert.ok(session.isMidRequest);
  session.finish();
  await clock.settle(ended);
  assert.ok(connection.isClosed);
});

Deno.test("DetectedSession waits two seconds to distinguish a Kafka request from an oversized text frame", async () => {
  const inTime = detected();
  inTime.connection.send(KAFKA_REQUEST.subarray(0, 4));
  await inTime.clock.runFor(DETECTION_TIMEOUT_MS - 1);
  inTime.connection.send(KAFKA_REQUEST.subarray(4));
  await inTime.clock.runFor(DETECTION_TIMEOUT_MS);
  assert.equal(inTime.opened[0]?.protocol, "kafka");

  const late = detected();
  late.connection.send(KAFKA_REQUEST.subarray(0, 4));
  await late.clock.runFor(DETECTION_TIMEOUT_MS + 1);
  assert.match(late.connection.responses[0]!, /^ERR frame exceeds 1000 bytes/);
  assert.ok(late.connection.isClosed);
  assert.deepEqual(late.opened, []);
});

Deno.test("DetectedSession immediately closes a connection whose protocol is disabled", async () => {
  const { clock, connection, opened, ended } = detected();
  connection.send(Uint8Array.of(22, 3, 1, 2, 0, 1));
  await clock.settle(ended);
  assert.ok(connection.isClosed);
  assert.deepEqual([opened, connection.responses], [[], []]);
});

Deno.test("DetectedSession doesn't read the remainder of a request while the node isn't serving", async () => {
  const { clock, connection, opened, ended } = detected({ isNotServing: true });
  connection.send(KAFKA_REQUEST);
  await clock.settle(ended);
  assert.equal(opened[0]!.protocol, "kafka");
  assert.ok(connection.isClosed && !connection.isRead, "so the system resets the connection");
  // Other sessions are served. They get the client's write in one read, even if it fills the
  // detection buffer.
  for (const isNotServing of [false, true]) {
    const other = detected({ isNotServing });
    other.connection.send(new TextEncoder().encode("GET /".padEnd(300, "x")));
    other.connection.endOfStream();
    await other.clock.settle(other.ended);
    assert.deepEqual(other.opened.map(({ protocol }) => protocol), ["http"]);
    if (!isNotServing) assert.equal(other.opened[0]!.session.bytes.length, 300);
  }
});
