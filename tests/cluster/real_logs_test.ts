import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { RawClient, registerTopics, withCluster } from "./mod.ts";
import { filesIn, realLogFiles } from "../helpers/real_logs.ts";

const SOURCES = new URL("../../server/node/", import.meta.url);
/** Number of requests in flight. */
const DEPTH = 256;
const LINE_FEED = 0x0a;

interface LinesOfFile {
  topic: string;
  lines: Uint8Array[];
}

/** Splits a file's bytes into lines. */
function linesOf(bytes: Uint8Array): Uint8Array[] {
  const lines: Uint8Array[] = [];
  for (let start = 0; start < bytes.length;) {
    const found = bytes.indexOf(LINE_FEED, start);
    const end = found < 0 ? bytes.length : found;
    lines.push(bytes.subarray(start, end));
    start = end + 1;
  }
  return lines;
}

function findFiles(): LinesOfFile[] {
  const logs = realLogFiles();
  const paths = logs.length > 0 ? logs : filesIn(fileURLToPath(SOURCES), ".ts");
  return paths.map((path) => ({
    topic: path.split("/").at(-1)!,
    lines: linesOf(Deno.readFileSync(path)),
  }));
}

/** Encodes a `PUT` with a binary payload. */
function putRequest(topic: string, payload: Uint8Array): Uint8Array {
  const head = new TextEncoder().encode(`PUT ${topic} `);
  const request = new Uint8Array(head.length + payload.length);
  request.set(head);
  request.set(payload, head.length);
  return request;
}

async function write(port: number, file: LinesOfFile): Promise<void> {
  const client = await RawClient.connect(port);
  for (let start = 0; start < file.lines.length; start += DEPTH) {
    const group = file.lines.slice(start, start + DEPTH);
    for (const line of group) await client.send(putRequest(file.topic, line));
    for (let i = 0; i < group.length; i++) assert.equal(await client.receive(), "OK");
  }
  client.close();
}

/** Consumes the topic to the end, and compares it with the file byte for byte. */
async function compare(port: number, file: LinesOfFile): Promise<void> {
  const client = await RawClient.connect(port);
  const ok = new TextEncoder().encode("OK ");
  for (let next = 0, isEmpty = false; !isEmpty;) {
    for (let i = 0; i < DEPTH; i++) await client.send(`GET ${file.topic}`);
    for (let i = 0; i < DEPTH; i++) {
      const answer = (await client.receiveBytes())!;
      if (new TextDecoder().decode(answer.subarray(0, 5)) === "EMPTY" && answer.length === 5) {
        assert.equal(next, file.lines.length, `lines of ${file.topic}`);
        isEmpty = true;
        continue;
      }
      assert.deepEqual(answer.subarray(0, ok.length), ok);
      const line = file.lines[next++];
      assert.ok(line, `nothing but ${file.lines.length} lines in ${file.topic}`);
      assert.deepEqual(answer.subarray(ok.length), line, `line ${next} of ${file.topic}`);
    }
  }
  client.close();
}

Deno.test("Real log lines are read from another node unchanged and in order", async () => {
  await withCluster({ WALRUS_MAX_SEGMENT_ENTRIES: "250" }, async (running) => {
    const ports = running.clientPorts;
    const files = findFiles();
    assert.ok(
      files.reduce((sum, { lines }) => sum + lines.length, 0) > 500,
      "there are enough lines",
    );
    await registerTopics(ports[0]!, files.map(({ topic }) => topic));
    await Promise.all(files.map((file, i) => write(ports[i % ports.length]!, file)));
    await Promise.all(files.map((file, i) => compare(ports[(i + 1) % ports.length]!, file)));
  });
});
