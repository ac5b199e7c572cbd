import assert from "node:assert/strict";
import { messageJson } from "./message_json.ts";

Deno.test("timeMsOf() takes times without a zone for UTC, wherever the node is", async () => {
  const code = `import { timeMsOf } from "${import.meta.resolve("./message_json.ts")}";
    const times = ["2026-12-20T22:50", "2026-12-20T22:50:00.5Z", "2026-12-20T22:50-05:00", "2026-12-20", "17"];
    console.log(JSON.stringify(times.map(timeMsOf)));`;
  // ⛔ In a process of its own: the zone of this one is that of all tests that run now.
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", code],
    env: { TZ: "America/New_York" },
  }).output();
  assert.deepEqual(JSON.parse(new TextDecoder().decode(stdout)), [
    Date.UTC(2026, 11, 20, 22, 50),
    Date.UTC(2026, 11, 20, 22, 50, 0, 500),
    Date.UTC(2026, 11, 21, 3, 50),
    Date.UTC(2026, 11, 20),
    17,
  ]);
});

Deno.test("messageJson() writes long values as bytes that would be six times as long as a text", () => {
  const valueOf = (value: Uint8Array) =>
    messageJson(0, { offset: 0, timestampMs: 0, key: null, value, headers: [] }).value;
  assert.equal(valueOf(new Uint8Array(3)), "\0\0\0");
  const long = new Uint8Array(100_000);
  assert.deepEqual(valueOf(long), { base64: long.toBase64() });
  assert.equal(typeof valueOf(long.fill(10)), "string");
});
