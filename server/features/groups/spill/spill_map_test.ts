import assert from "node:assert/strict";
import fc from "fast-check";
import { crc32cByTables } from "../../../../storage/mod.ts";
import { inFolder } from "../../../../tests/helpers/world/temporary_folder.ts";
import { MEMORY_SCRATCH, type Scratch, type ScratchFile } from "../../../../world/mod.ts";
import { scratchIn } from "../../../../world/real/mod.ts";
import { UnavailableError } from "../../../common/mod.ts";
import { SpillMap } from "./spill_map.ts";

type Entry = readonly [name: string, text: string];

function newMap(scratch: Scratch = MEMORY_SCRATCH, chunkBytes = 256) {
  const failures: Error[] = [];
  const map = new SpillMap<Entry>({
    scratch,
    chunkBytes,
    crc32c: crc32cByTables,
    encode: (writer, [, text]) => writer.string(text),
    decode: (reader, name) => [name, reader.string()],
    onFailure: (error) => failures.push(error),
  });
  const spill = (name: string, text = name) => {
    map.take(name);
    map.addSpilled(name, [name, text]);
  };
  return { failures, map, spill };
}

function scratchWith(override: (file: ScratchFile) => Partial<ScratchFile>): Scratch {
  const file = MEMORY_SCRATCH.newFile();
  return { hashSeed: 1, newFile: () => ({ ...file, ...override(file) }) };
}

Deno.test("SpillMap equals a Map, and a scan yields each lasting name once while the map changes", async () => {
  const step = fc.record({
    action: fc.constantFrom("spill", "spill", "spill", "add", "take", "scan"),
    name: fc.nat(40).map((i) => `é${i}`),
    text: fc.string({ maxLength: 80, size: "max" }),
  });
  const steps = fc.array(step, { maxLength: 200, size: "max" });
  await fc.assert(fc.property(steps, steps, (before, during) => {
    const { map } = newMap();
    const model = new Map<string, Entry>();
    const seen = new Set<string>();
    let lasting = new Set<string>();
    const change = ({ action, name, text }: typeof before[number]) => {
      assert.deepEqual(map.take(name), model.get(name));
      if (action === "take") {
        [model.delete(name), lasting.delete(name)];
        return;
      }
      model.set(name, [name, text]);
      map[action === "add" ? "add" : "addSpilled"](name, [name, text]);
    };
    before.forEach(change);
    lasting = new Set(model.keys());
    const remaining = [...during];
    for (const entry of map.values()) {
      assert.deepEqual([entry, seen.has(entry[0])], [model.get(entry[0]), false]);
      seen.add(entry[0]);
      remaining.splice(0, remaining.findIndex(({ action }) => action === "scan") + 1).forEach(
        change,
      );
    }
    assert.deepEqual(lasting.difference(seen), new Set());
    assert.equal(map.size, model.size);
    for (const [name, entry] of model) assert.deepEqual(map.get(name), entry);
  }));
});

Deno.test("SpillMap tells colliding names apart, in a real file that has no name", () =>
  inFolder((folder) => {
    const { map, spill } = newMap({ ...scratchIn(folder), hashSeed: 1 }, 65_536);
    // About nine pairs of this many names share the 28 bits that the index stores.
    const names = Array.from({ length: 70_000 }, (_, i) => `${Math.imul(i, 0x2545f491)}`);
    spill("long", "x".repeat(5000));
    for (const name of names) spill(name);
    assert.deepEqual([...map.values().drop(1).map(([name]) => name)], names);
    assert.equal(map.get("long")![1].length, 5000);
    assert.deepEqual([...Deno.readDirSync(folder)], []);
    map.close();
    return Promise.resolve();
  }));

Deno.test("SpillMap reuses the space of removed entries", () => {
  let sizeBytes = 0;
  const { map, spill } = newMap(scratchWith((file) => ({
    write(bytes, at) {
      sizeBytes = Math.max(sizeBytes, at + bytes.length);
      file.write(bytes, at);
    },
  })));
  for (let i = 0; i < 10_000; i++) {
    spill(`${i}`);
    if (i % 50 !== 0) map.take(`${i - 100}`);
  }
  assert.ok(sizeBytes > 0 && sizeBytes < 3 * 40 * map.size, `${sizeBytes} bytes`);
});

Deno.test("SpillMap works on a full disk, within a memory limit", () => {
  const { failures, map, spill } = newMap(
    scratchWith(() => ({ write: () => assert.fail("full") })),
  );
  for (let i = 0; i < 100; i++) spill(`${i}`);
  assert.deepEqual([map.get("0"), failures], [["0", "0"], []]);
  assert.throws(() => {
    for (let i = 0; i < 1000; i++) spill(`${i}`);
  }, /\(full\): check the data disk/);
});

Deno.test("SpillMap reports no entry as absent after a corrupt read", () => {
  const { failures, map, spill } = newMap(scratchWith((file) => ({
    write: (bytes, at) => file.write(bytes.with(24, bytes[24]! ^ 1), at),
  })));
  for (let i = 0; i < 100; i++) spill(`${i}`);
  for (const name of ["0", "99", "absent"]) assert.throws(() => map.get(name), UnavailableError);
  assert.equal(failures.length, 1);
});
