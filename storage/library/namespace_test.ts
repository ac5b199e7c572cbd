import assert from "node:assert/strict";
import fc from "fast-check";
import { directoryNameOf } from "./namespace.ts";
import { Walrus } from "./walrus.ts";

const PARTS = [".", "..", "/", "\\", "\0", " ", "a", "A", "%", "%41", "\u00e9", "e\u0301"];

Deno.test("directoryNameOf() returns one reversible path component in lowercase ASCII", async () => {
  const unit = fc.oneof(
    fc.constantFrom(...PARTS),
    fc.string({ unit: "binary", minLength: 1, maxLength: 1 }),
  );
  await fc.assert(
    fc.property(fc.string({ unit, minLength: 1, maxLength: 20, size: "max" }), (key) => {
      const name = directoryNameOf(key);
      assert.match(name, /^ns-[a-z0-9_%-]{1,252}$/);
      assert.equal(decodeURIComponent(name.slice("ns-".length)), key);
    }),
    { numRuns: 2000 },
  );
});

Deno.test("directoryNameOf() keeps its encoding", () => {
  assert.equal(directoryNameOf("Tenant-7_a./\u00e9"), "ns-%54enant-7_a%2e%2f%c3%a9");
});

Deno.test("directoryNameOf() rejects empty, long and ill-formed namespaces", () => {
  for (const key of ["", "a".repeat(81), "\u00e9".repeat(41), "\ud800"]) {
    assert.throws(() => directoryNameOf(key), RangeError);
  }
});

Deno.test("Walrus.open() isolates namespaces from each other and from the directory's log", async () => {
  const root = await Deno.makeTempDir();
  const dataDir = `${root}/data`;
  const namesIn = (path: string) => Array.from(Deno.readDirSync(path), ({ name }) => name);
  try {
    await using plain = await Walrus.open({ dataDir });
    await plain.appendForTopic("t", "plain");
    const keys = [...namesIn(dataDir), "..", "../b", "a", "A", "/".repeat(80)];
    assert(!keys.some((name) => name.startsWith("ns-")));
    for (const namespace of keys) {
      await using log = await Walrus.open({ dataDir, namespace });
      assert.equal(await log.appendForTopic("t", namespace), 0);
    }
    await plain.close();
    await using reopened = await Walrus.open({ dataDir });
    assert.equal(reopened.topicEntryCount("t"), 1);
    for (const namespace of keys) {
      await using log = await Walrus.open({ dataDir, namespace });
      assert.deepEqual(await log.batchReadForTopic("t", { checkpoint: true }), [
        new TextEncoder().encode(namespace),
      ]);
    }
    assert.deepEqual(namesIn(root), ["data"]);
  } finally {
    await Deno.remove(root, { recursive: true });
  }
});
