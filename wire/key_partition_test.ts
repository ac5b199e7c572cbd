import assert from "node:assert/strict";
import { murmur2, partitionOfKey } from "./key_partition.ts";

Deno.test("partitionOfKey() matches Kafka's default partitioner", () => {
  // Test vectors from Kafka's own tests.
  const hashes = {
    "21": -973932308,
    foobar: -790332482,
    "a-little-bit-long-string": -985981536,
    "a-little-bit-longer-string": -1486304829,
    "lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8": -58897971,
    abc: 479470107,
  };
  for (const [text, hash] of Object.entries(hashes)) {
    const key = new TextEncoder().encode(text);
    assert.equal(murmur2(key), hash, text);
    assert.equal(partitionOfKey(key, 1000), (hash & 0x7fffffff) % 1000);
    assert.equal(partitionOfKey(key, 1), 0);
  }
});
