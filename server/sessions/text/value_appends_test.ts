import assert from "node:assert/strict";
import fc from "fast-check";
import { ResponseWriter } from "../../../client/wire/mod.ts";
import { DiskFullError } from "../../../storage/mod.ts";
import { ValueAppends } from "./value_appends.ts";

const bytesOf = (text: string) => new TextEncoder().encode(text);

Deno.test("ValueAppends makes one append of each partition's values, and answers each request", async () => {
  const sent = fc.record({
    partition: fc.constantFrom("a", "a/1", "b", "d/2"),
    values: fc.array(fc.string({ maxLength: 20 }).map(bytesOf), { minLength: 1, maxLength: 3 }),
    isPut: fc.boolean(),
  });
  const reads = fc.array(fc.array(sent, { minLength: 1, maxLength: 12 }), { maxLength: 4 });
  await fc.assert(
    fc.asyncProperty(reads, fc.constantFrom("", "a"), async (reads, full) => {
      const appends = new ValueAppends();
      for (const requests of reads) {
        const expected = new ResponseWriter(), partitions = new Map<string, Uint8Array[]>();
        for (const { isPut, partition, values } of requests) {
          appends.add(partition, isPut ? values[0]! : values);
          const before = partitions.get(partition) ?? [];
          partitions.set(partition, [...before, ...isPut ? [values[0]!] : values]);
          if (partition === full) expected.error("disk full: no room");
          else if (isPut) expected.ok();
          else expected.okText(`${100 + before.length}`);
        }
        const writer = new ResponseWriter(), calls: unknown[] = [];
        const put = (partition: string, values: readonly Uint8Array[]) => {
          calls.push([partition, values]);
          if (partition === full) return Promise.reject(new DiskFullError("no room"));
          return Promise.resolve(100);
        };
        await appends.finish({ put }, { writer });
        assert.deepEqual(writer.bytes, expected.bytes);
        assert.deepEqual(calls, [...partitions]);
        assert.equal(appends.isEmpty, true);
      }
    }),
  );
});
