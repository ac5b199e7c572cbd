import { doesNotMatch, match } from "node:assert/strict";
import {
  encodePollResponse,
  FrameReader,
  parseRequest,
  Request,
  ResponseWriter,
} from "../../wire/mod.ts";
import { concatBytes, type Connection, formatAddress, isHttpRequest } from "../../world/mod.ts";
import { RealNetwork } from "../../world/real/mod.ts";
import { producedBatch } from "../../tests/helpers/records/mod.ts";
import { runProgram } from "../program.ts";
import { painterFor } from "../common/mod.ts";

/** Sets the terminal's title, clears it, reverses text and returns to the start of the line. */
const HARM = "logs\x1b]0;title\x07\x1b[2J\x9b2J\u202e\r";
/** Characters that the output must not contain. */
const HARMFUL = /[^\P{Cc}\n]|\u202e/u;

/** The response to every HTTP request. It has the fields of all routes. */
const HTTP_RESPONSE = {
  deadLetters: [{ deadLetterOffset: HARM, reason: HARM, timestamp: null }],
  nodes: [{
    id: 1,
    address: HARM,
    raftAddress: HARM,
    raftRole: HARM,
    leaderCount: HARM,
    isLive: true,
  }],
  topics: [{
    name: HARM,
    leaders: [HARM],
    segmentCount: 1,
    bytes: 1,
    fsync: HARM,
    messageCount: null,
  }],
  groups: [{ name: HARM, state: HARM, topics: [HARM] }],
  members: [],
  next: null,
  offsets: [{ topic: HARM, partition: 0, member: null, committedTime: null }],
  acls: [],
  users: [{ name: HARM, canLogIn: true, quota: {}, acls: [{ name: HARM }] }],
  quota: {},
  problems: [{ severity: "error", text: HARM, advice: HARM }],
  partitions: [{ partition: 0, logStartOffset: 0, endOffset: 1, lastStableOffset: 1 }],
  topicId: "id",
  producerId: "1",
  partitionCount: 1,
  partition: 0,
  offset: 0,
  time: HARM,
  topicCount: 1,
  segmentCount: 1,
  changes: [{ topic: HARM, partition: 0, to: 1 }],
};

/** Responds with control characters in every string. */
function respond(request: Request, writer: ResponseWriter): void {
  switch (request.kind) {
    case "METRICS":
      return writer.json(JSON.stringify({ id: HARM, storage_failure: HARM, version: HARM }));
    case "STATE":
      return writer.json(JSON.stringify({ [HARM]: HARM }));
    case "GET":
      return writer.okPayload(new TextEncoder().encode(HARM));
    default:
      return writer.error(HARM);
  }
}

/** Responds with control characters, but reports no storage failure. */
function respondWell(request: Request, writer: ResponseWriter): void {
  if (request.kind !== "METRICS") return respond(request, writer);
  writer.json(JSON.stringify({ id: HARM, current_leader: HARM }));
}

function refuse(_request: Request, writer: ResponseWriter): void {
  writer.error(`unavailable: ${HARM}`);
}

function httpResponse(request: string, respondToOne: typeof respond): Uint8Array {
  const encode = (text: string) => new TextEncoder().encode(text);
  // Producers and consumers would retry a 503 until their timeout.
  const status = /^\S+ \S+\/(producers|offsets)/.test(request) ? 400 : 503;
  if (respondToOne === refuse) {
    return encode(
      `HTTP/1.1 ${status} .\r\n\r\n${JSON.stringify({ detail: `unavailable: ${HARM}` })}`,
    );
  }
  const head =
    "HTTP/1.1 200 .\r\nwalrus-next-offset: 1\r\nwalrus-topic-id: id\r\nwalrus-partition-count: 1\r\n\r\n";
  const storageFailure = respondToOne === respond ? HARM : null;
  const isFetch = /^GET \S+\/batches/.test(request);
  if (/^POST \S+\/poll/.test(request)) {
    const partitions = [{ partition: 0, nextOffset: 1, bytes: producedBatch({ values: [HARM] }) }];
    const response = { partitionCount: 1, partitions, trimmed: [], unavailable: [], slow: null };
    return concatBytes([encode(head), ...encodePollResponse(response)]);
  }
  return concatBytes([
    encode(head),
    isFetch
      ? producedBatch({ values: [HARM] })
      : encode(JSON.stringify({ ...HTTP_RESPONSE, storageFailure })),
  ]);
}

async function serve(connection: Connection, respondToOne: typeof respond): Promise<void> {
  const reader = new FrameReader();
  const request = new Request();
  while (true) {
    const count = await connection.read(reader.space());
    if (count === null) break;
    reader.filled(count);
    if (isHttpRequest(reader.bytes)) {
      return await connection.write(
        httpResponse(new TextDecoder().decode(reader.bytes), respondToOne),
      );
    }
    const writer = new ResponseWriter();
    while (reader.next() === "frame") {
      parseRequest(reader.bytes, reader.start, reader.end, request);
      respondToOne(request, writer);
    }
    await connection.write(writer.bytes);
  }
}

/** Runs a command against a malicious node, and returns its terminal output. */
async function said(respondToOne: typeof respond, command: string): Promise<string> {
  const listener = await new RealNetwork().listen({ host: "127.0.0.1", port: 0 });
  (async () => {
    while (true) {
      const connection = await listener.accept();
      if (connection === null) break;
      const accepted = connection;
      serve(accepted, respondToOne).catch(() => {}).finally(() => accepted.close());
    }
  })();
  let text = "";
  const say = (part: string) => {
    text += part;
  };
  const paint = painterFor(false);
  const output = {
    isTerminal: true,
    out: say,
    error: say,
    paint,
    paintError: paint,
    outBytes: (bytes: Uint8Array) => say(new TextDecoder().decode(bytes)),
  };
  const address = formatAddress(listener.address);
  await runProgram(["cli", "--addr", address, ...command.split(" ")], { output });
  listener.close();
  return text;
}

const COMMANDS = [
  "register t",
  "put t x",
  "get t",
  "get t --json",
  "get t --hex",
  "tail t --from 0 --no-follow -n 1",
  "tail t --from 0 --no-follow -n 1 --json",
  "tail t --from 0 --no-follow -n 1 --format t%k%h%s",
  "state t",
  "state t --json",
  "topics",
  "topics --json",
  "nodes",
  "nodes --json",
  "metrics",
  "metrics --json",
  "metrics --all",
  "check",
  "check --json",
  "watch -n 1",
  "watch -n 1 --json",
  "nodes remove 3",
  "topics delete t --yes",
  "topics trim t 1",
  "groups",
  "groups describe g",
  "groups --json",
  "queues dead-letters t q",
  "topics replication t",
  "topics replication t --json",
  "groups reset g t --to latest",
  "users",
  "users --json",
];

Deno.test("walrus cli escapes control characters in a node's responses", async () => {
  for (const command of COMMANDS) {
    for (const respondToOne of [respond, respondWell, refuse]) {
      const text = await said(respondToOne, command);
      match(text, /logs|t|^OK\n$/, command);
      doesNotMatch(text, HARMFUL, `${command}: ${JSON.stringify(text)}`);
    }
  }
});
