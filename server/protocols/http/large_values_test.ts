import assert from "node:assert/strict";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { concatBytes } from "../../../world/mod.ts";
import { LargeValues } from "./large_values.ts";
import { messageJson } from "./common/message_json.ts";

const ENCODER = new TextEncoder();
const LONG_BYTES = 2_200_000;

function repeated(text: string): Uint8Array {
  return ENCODER.encode(text.repeat(Math.ceil(LONG_BYTES / ENCODER.encode(text).length)));
}

function messageWith(value: Uint8Array) {
  // The key imitates a placeholder.
  const key = ENCODER.encode('":"\\ud8001"');
  return { offset: 0, timestampMs: 0, key, value, headers: [{ name: ":", value }] };
}

const VALUES: Readonly<Record<string, Uint8Array>> = {
  "a text whose characters span the steps": repeated('\ufeff😀é"\\\n\x01€aaa'),
  "all characters of ASCII": repeated(
    String.fromCharCode(...Array(128).keys()).padEnd(1000, "a"),
  ),
  "an encoded surrogate": concatBytes([repeated("a"), Uint8Array.of(0xed, 0xa0, 0x80)]),
  "characters of four bytes": repeated("😀"),
  "a text that ends with a wrong byte": concatBytes([repeated("a"), Uint8Array.of(0xf0)]),
  "continuation bytes only": new Uint8Array(LONG_BYTES).fill(0x80),
  "many control characters": repeated("aaaa\x01"),
};

for (const [name, value] of Object.entries(VALUES)) {
  Deno.test(`LargeValues.expand() writes the same JSON as messageJson() for ${name}`, async () => {
    const clock = new SimClock();
    const largeValues = new LargeValues(clock.scheduler, new AbortController().signal);
    const short = ENCODER.encode(JSON.stringify(messageJson(0, messageWith(value), largeValues)));
    assert.ok(short.length < 1000);
    const whole = concatBytes(await clock.settle(largeValues.expand(short)));
    const expected = JSON.stringify(messageJson(0, messageWith(value)));
    assert.ok(new TextDecoder().decode(whole) === expected);
    assert.ok(largeValues.isEmpty);
  });
}

Deno.test("LargeValues.expand() yields between its steps", async () => {
  const clock = new SimClock();
  const largeValues = new LargeValues(clock.scheduler, new AbortController().signal);
  const json = ENCODER.encode(JSON.stringify({ value: largeValues.add(repeated("a")) }));
  let hasOtherRun = false;
  clock.soon(() => hasOtherRun = true);
  assert.ok(await clock.settle(largeValues.expand(json).then(() => hasOtherRun)));
});

Deno.test("LargeValues.expand() frees its copy of a value immediately", async () => {
  const clock = new SimClock();
  const largeValues = new LargeValues(clock.scheduler, new AbortController().signal);
  const value = new Uint8Array(15_000_000).fill(0x61);
  const json = ENCODER.encode(JSON.stringify({ value: largeValues.add(value) }));
  const beforeBytes = Deno.memoryUsage().external;
  const parts = await clock.settle(largeValues.expand(json));
  assert.ok(Deno.memoryUsage().external - beforeBytes < value.length / 2);
  assert.equal(concatBytes(parts).length, value.length + '{"value":""}'.length);
});

Deno.test("LargeValues.expand() stops when the client disconnects", async () => {
  const clock = new SimClock();
  const largeValues = new LargeValues(clock.scheduler, AbortSignal.abort());
  const json = ENCODER.encode(JSON.stringify({ value: largeValues.add(repeated("a")) }));
  assert.ok(concatBytes(await clock.settle(largeValues.expand(json))).length < 1000);
});
