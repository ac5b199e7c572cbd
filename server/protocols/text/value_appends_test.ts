import assert from "node:assert/strict";
import fc from "fast-check";
import { ResponseWriter } from "../../../wire/mod.ts";
import { DiskFullError } from "../../../storage/mod.ts";
import { Flow } from "../../controller/mod.ts";
import { ClientMeter } from "../client_meter.ts";
import { ValueAppends } from "./value_appends.ts";

const bytesOf = (text: string) => new TextEncoder().encode(text);

Deno.test("ValueAppends makes one append per partition and responds to each request", async () => {
  const sent = fc.record({
    partition: fc.constantFrom("a", "a/1", "b", "d/2"),
    value: fc.string({ maxLength: 20 }).map(bytesOf),
  });
  const reads = fc.array(fc.array(sent, { minLength: 1, maxLength: 12 }), { maxLength: 4 });
  await fc.assert(
    fc.property(reads, fc.constantFrom("", "a"), async (reads, full) => {
      const writer = new ResponseWriter();
      const connection = { flow: new Flow(), meter: new ClientMeter(undefined) };
      const appends = new ValueAppends({ connection, writer, onDone: assert.fail });
      for (const requests of reads) {
        const expected = new ResponseWriter();
        const partitions = new Map<string, Uint8Array[]>();
        for (const { partition, value } of requests) {
          appends.add(partition, value);
          const before = partitions.get(partition) ?? [];
          partitions.set(partition, [...before, value]);
          if (partition === full) expected.error("disk full: no room");
          else expected.ok();
        }
        writer.clear();
        const calls: unknown[] = [];
        const put = (partition: string, values: readonly Uint8Array[]) => {
          calls.push([partition, values]);
          if (partition === full) return Promise.reject(new DiskFullError("no room"));
          return Promise.resolve(100);
        };
        await appends.start({ put, maybePut: () => false });
        assert.deepEqual(writer.bytes, expected.bytes);
        assert.deepEqual(calls, [...partitions]);
        assert.equal(appends.isEmpty, true);
      }
    }),
  );
});
