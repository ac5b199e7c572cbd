import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import fc from "fast-check";
import { FrameReader } from "./frame_reader.ts";
import { COMMAND_NAMES, COMMANDS } from "./commands.ts";
import { parseRequest, Request } from "./request.ts";
import { RequestWriter } from "./request_writer.ts";
import { splitPartition } from "./topic_name.ts";
import { pushBytes } from "../tests/helpers/text/push_bytes.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Returns a parsed request as plain values. */
function parse(content: string | Uint8Array) {
  const bytes = typeof content === "string" ? encoder.encode(content) : content;
  // Pad the request with other bytes, to check that the parser stays within its range.
  const around = new Uint8Array(bytes.length + 20).fill(0x20);
  around.set(bytes, 10);
  const request = new Request();
  const kind = parseRequest(around, 10, 10 + bytes.length, request);
  strictEqual(kind, request.kind);
  return {
    kind,
    topic: decoder.decode(around.subarray(request.topicStart, request.topicEnd)),
    payload: around.slice(request.payloadStart, request.payloadEnd),
    error: request.error,
  };
}

const KINDS_WITHOUT_TOPIC: readonly string[] = COMMAND_NAMES.filter((name) =>
  !COMMANDS[name].hasTopic
);

const topicNames = fc.string({
  unit: fc.constantFrom(..."abzABZ019._-"),
  minLength: 1,
  maxLength: 255,
});

Deno.test("parseRequest() parses every command with a topic", () => {
  for (const command of ["REGISTER", "GET", "STATE"]) {
    const got = parse(`${command} web-logs_1.x`);
    strictEqual(got.kind, command);
    strictEqual(got.topic, "web-logs_1.x");
    strictEqual(got.payload.length, 0);
  }
  strictEqual(parse("METRICS").kind, "METRICS");
});

Deno.test("parseRequest() ignores white space after commands without payload", () => {
  for (const tail of ["\n", "\r\n", " ", " \t\r\n "]) {
    for (const command of ["REGISTER", "GET", "STATE"]) {
      const got = parse(`${command} t${tail}`);
      deepStrictEqual([got.kind, got.topic], [command, "t"]);
    }
    strictEqual(parse(`METRICS${tail}`).kind, "METRICS");
  }
});

Deno.test("parseRequest() parses a topic's settings", () => {
  const argumentOf = (text: string) => {
    const got = parse(text);
    return [got.kind, got.topic, decoder.decode(got.payload)];
  };
  deepStrictEqual(argumentOf("REGISTER t replication.factor=1 fsync=none \n"), [
    "REGISTER",
    "t",
    "replication.factor=1 fsync=none",
  ]);
  deepStrictEqual(argumentOf("REGISTER t "), ["REGISTER", "t", ""]);
  match(parse("METRICS all").error, /METRICS takes no argument/);
});

Deno.test("parseRequest() treats all bytes after the space that follows the topic as payload", () => {
  const payloadOf = (text: string) => decoder.decode(parse(text).payload);
  strictEqual(payloadOf("PUT t hello world"), "hello world");
  strictEqual(payloadOf("PUT t  two"), " two");
  strictEqual(payloadOf("PUT t line\r\n"), "line\r\n");
  strictEqual(payloadOf("PUT t trailing  "), "trailing  ");
  const empty = parse("PUT t ");
  deepStrictEqual([empty.kind, empty.payload.length], ["PUT", 0]);
});

Deno.test("parseRequest() reports the error and the expected syntax", () => {
  const cases: [string, RegExp][] = [
    ["", /empty request/],
    ["HELLO t", /unknown command "HELLO".*REGISTER, PUT, GET, STATE, METRICS/],
    ["put t x", /"put": commands are upper-case, send PUT <topic> <payload>/],
    ["Metrics", /upper-case, send METRICS/],
    ["PUTT t x", /unknown command "PUTT"/],
    [" GET t", /unknown command ""/],
    ["GET", /missing topic: GET <topic>/],
    ["GET  ", /missing topic/],
    ["PUT", /missing topic: PUT <topic> <payload>/],
    ["PUT ", /missing topic/],
    ["PUT t", /missing payload/],
    ["PUT t\tx", /invalid topic name "t\\tx"/],
    ["PUT ü x", /invalid topic name "ü x"/],
    ["PUT  t x", /invalid topic name " t x".*one space/],
    ["GET a/b", /invalid topic name "a\/b"/],
    ["GET a b", /GET takes only a topic/],
    ["METRICS now", /METRICS takes no argument/],
    [`GET ${"a".repeat(256)}`, /256 bytes is too long/],
    [`PUT ${"a".repeat(256)} x`, /256 bytes is too long/],
  ];
  for (const [request, message] of cases) {
    const got = parse(request);
    strictEqual(got.kind, "error", request);
    match(got.error, message);
  }
  strictEqual(parse(`GET ${"a".repeat(255)}`).kind, "GET");
});

Deno.test("parseRequest() rejects an overlong argument list", () => {
  const { error } = parse(`REGISTER logs${" a=10".repeat(20_000)}`);
  match(error, /^arguments of \d+ bytes exceed the limit of \d+ bytes: REGISTER </);
});

Deno.test("parseRequest() quotes only the start of an invalid request, and escapes control characters", () => {
  const got = parse(`\u001b[2J\u009b${"x".repeat(1000)}`);
  ok(got.error.length < 350);
  ok(!/\p{Cc}/u.test(got.error), got.error);
});

Deno.test("parseRequest() accepts any bytes, and stays within its range", async () => {
  const commandThenBytes = fc.tuple(
    fc.constantFrom(...COMMAND_NAMES, "PUT t", "PU", "get"),
    fc.uint8Array({ maxLength: 300 }),
  ).map(([word, rest]) => Uint8Array.from([...encoder.encode(word), ...rest]));
  await fc.assert(
    fc.property(fc.oneof(fc.uint8Array({ maxLength: 300 }), commandThenBytes), (bytes) => {
      const got = parse(bytes);
      if (got.kind === "error") ok(got.error.length > 0);
      else if (!KINDS_WITHOUT_TOPIC.includes(got.kind)) {
        ok(splitPartition(got.topic) !== null, got.topic);
      }
    }),
  );
});

Deno.test("RequestWriter and parseRequest() agree on any topic and payload", async () => {
  await fc.assert(fc.property(topicNames, fc.uint8Array({ maxLength: 2000 }), (topic, payload) => {
    const writer = new RequestWriter();
    writer.addTextFrame(`REGISTER ${topic}`);
    writer.addPut(topic, payload);
    writer.addPut(topic, payload);
    writer.addTextFrame(`GET ${topic}`);
    writer.addTextFrame(`STATE ${topic}`);
    writer.addTextFrame("METRICS");
    const reader = new FrameReader();
    pushBytes(reader, writer.bytes);
    const got = [];
    while (reader.next() === "frame") got.push(parse(reader.bytes.slice(reader.start, reader.end)));
    deepStrictEqual(got.map((request) => request.kind), [
      "REGISTER",
      "PUT",
      "PUT",
      "GET",
      "STATE",
      "METRICS",
    ]);
    deepStrictEqual(got.map((request) => request.topic), [topic, topic, topic, topic, topic, ""]);
    deepStrictEqual(got[1]!.payload, payload);
    deepStrictEqual(got[2]!.payload, payload);
  }));
});

Deno.test("RequestWriter writes the bytes of a PUT", () => {
  const writer = new RequestWriter();
  writer.addPut("logs", encoder.encode("hi"));
  deepStrictEqual(writer.bytes, Uint8Array.from([11, 0, 0, 0, ...encoder.encode("PUT logs hi")]));
});

Deno.test("parseRequest() accepts a partition in place of a topic, except for REGISTER", () => {
  for (const command of ["GET", "STATE"]) {
    for (const name of ["t/0", "t/7", "t/12345"]) {
      deepStrictEqual(
        [parse(`${command} ${name}`).topic, parse(`${command} ${name}\n`).kind],
        [name, command],
      );
    }
  }
  const put = parse("PUT t/3 4/5");
  deepStrictEqual([put.topic, decoder.decode(put.payload)], ["t/3", "4/5"]);
  for (const name of ["t/", "t/03", "t/x", "t/123456", "t/1/2", "t/-1", "/3"]) {
    match(parse(`GET ${name}`).error, /^invalid topic name/, name);
    match(parse(`PUT ${name} x`).error, /^invalid topic name/, name);
    strictEqual(splitPartition(name), null);
  }
  for (const command of ["REGISTER"]) {
    match(parse(`${command} t/3`).error, /^invalid topic name "t\/3"/);
  }
  deepStrictEqual(splitPartition("t/12"), { topic: "t", partition: 12 });
  deepStrictEqual(splitPartition("t"), { topic: "t", partition: null });
});
