import assert from "node:assert/strict";
import { messageJson } from "./message_json.ts";

Deno.test("timeMsOf() interprets a time without an offset as UTC, regardless of the node's time zone", async () => {
  const code = `import { timeMsOf } from "${import.meta.resolve("./message_json.ts")}";
    const times = ["2026-12-20T22:50", "2026-12-20T22:50:00.5Z", "2026-12-20T22:50-05:00", "2026-12-20", "17"];
    console.log(JSON.stringify(times.map(timeMsOf)));`;
  // Use a subprocess, because changing this process's time zone would affect all concurrent tests.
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

Deno.test("messageJson() uses Base64 for large values that JSON escaping would expand sixfold", () => {
  const valueOf = (value: Uint8Array) =>
    messageJson(0, { offset: 0, timestampMs: 0, key: null, value, headers: [] }).value;
  assert.equal(valueOf(new Uint8Array(3)), "\0\0\0");
  const long = new Uint8Array(100_000);
  assert.deepEqual(valueOf(long), { base64: long.toBase64() });
  assert.equal(typeof valueOf(long.fill(10)), "string");
});
