import assert from "node:assert/strict";
import fc from "fast-check";
import { KeyMap } from "./key_map.ts";

Deno.test("KeyMap behaves like a Map, including for keys that are prefixes of others", async () => {
  const key = fc.uint8Array({ maxLength: 5, max: 3 });
  const writes = fc.array(fc.tuple(key, fc.maxSafeNat()), { size: "max", maxLength: 400 });
  await fc.assert(
    fc.property(writes, key, fc.nat(), (writes, other, seed) => {
      const keys = new KeyMap(seed);
      const naive = new Map<string, number>();
      for (const [key, offset] of writes) {
        keys.set(new Uint8Array([9, ...key, 9]), 1, 1 + key.length, offset);
        naive.set(key.join(), offset);
      }
      assert.deepEqual([...keys.entries()].map(([key, offset]) => [key.join(), offset]), [
        ...naive,
      ]);
      for (const key of [other, ...writes.map(([key]) => key)]) {
        assert.equal(keys.get(key, 0, key.length), naive.get(key.join()) ?? -1);
      }
    }),
    { numRuns: 30 },
  );
});

Deno.test("KeyMap uses 20 to 28 bytes per key, plus the key's length", () => {
  const keys = new KeyMap(1);
  const key = new Uint8Array(16);
  for (let count = 1; count <= 5000; count++) {
    new DataView(key.buffer).setUint32(0, count);
    keys.set(key, 0, key.length, count);
    const bytes = (keys.usedBytes - 1) / count - key.length;
    assert.ok(count < 32 || (bytes >= 20 && bytes <= 28), `${bytes} with ${count} keys`);
  }
});
