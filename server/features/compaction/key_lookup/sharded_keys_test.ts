import assert from "node:assert/strict";
import { ShardedKeys } from "./sharded_keys.ts";

Deno.test("ShardedKeys has the newest value of each key, before and after it is split", () => {
  const keys = new ShardedKeys(7);
  const expected = new Map<string, number>();
  const encoder = new TextEncoder();
  const decoder = new TextDecoder();
  for (let value = 0; value < 30_000; value++) {
    const key = `${value % 20_000}`.padStart(30, "k");
    keys.set(encoder.encode(key), value);
    expected.set(key, value);
  }
  for (const [key, value] of expected) assert.equal(keys.get(encoder.encode(key)), value);
  const entries = [...keys.entries()].map(([key, value]) => [decoder.decode(key), value] as const);
  assert.deepEqual([entries.length, new Map(entries)], [expected.size, expected]);
  const overheadBytes = keys.usedBytes / expected.size - 30;
  assert.ok(overheadBytes >= 20 && overheadBytes <= 28, `${overheadBytes}`);
});
