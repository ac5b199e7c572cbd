import assert from "node:assert/strict";
import { METADATA_FORMAT, METADATA_FORMAT_MIN } from "../../server/common/metadata_version.ts";
import { oneOf, struct, u32 } from "../../world/mod.ts";
import { currentNameOf, differences } from "./differences.ts";
import { codecOf, COMMANDS, declarationsAt } from "./formats/codecs.ts";
import { jsonShapes, shapeChanges } from "./formats/json_shapes.ts";
import { requireSamples } from "./formats/mod.ts";
import { decodingChanges, hasUnknownEnum, sampleChanges } from "./formats/samples.ts";
import { vectorsAt } from "./formats/vectors.ts";
import { frozenVersions, readFrozen, requireCompatible } from "./releases.ts";

const advice =
  "Older nodes and rollbacks need the old format. Undo the change, or use it only at a new metadata " +
  'version: see "Change a format" in docs/internals/metadata.md. If you only renamed or moved a binary codec or ' +
  "one of its fields, add it to RENAMED or MOVED in tests/compatibility/differences.ts.";

/** The codecs of earlier releases that served only an RPC that is gone. Nothing stores those. */
const REMOVED_RPC_CODECS = /^RPC health\.probe |health_calls\.ts PROBE_FIELDS/;

/**
 * The last release never calls `countPurged`. It calls `unfinished` only to list a sample of jobs,
 * which fails with a clear error until the node is upgraded. The changelog has that step.
 */
const REMOVED_RPCS = /queues\.(countPurged|unfinished)\b/;

const versions = frozenVersions();
const last = versions.at(-1)!;

for (const version of versions) {
  const { format, samples, vectors } = readFrozen(version, "formats");
  const isWritten = format >= METADATA_FORMAT_MIN;
  const changesOf = isWritten ? sampleChanges : decodingChanges;

  Deno.test(`${version}: each codec ${isWritten ? "reads and writes" : "reads"} the same bytes`, () =>
    requireCompatible({ version, advice }, async () => {
      const { codecs } = await declarationsAt(format);
      return Object.entries(samples).flatMap(([name, { valid }]) => {
        if (REMOVED_RPC_CODECS.test(name)) return [];
        const codec = codecs[currentNameOf(name)];
        const changes = codec ? changesOf(codec, valid) : ["the codec is missing"];
        return changes.slice(0, 1).map((change) => `${name}: ${change}`);
      });
    }));

  if (!isWritten) continue;
  Deno.test(`${version}: files, objects and connections have the same bytes`, () =>
    requireCompatible(
      { version, advice },
      async () => differences("vectors", { frozen: vectors, current: await vectorsAt(format) }),
    ));
}

const frozen = readFrozen(last, "formats");

Deno.test("RPCs and stored JSON keep the ids, encodings and shapes of the last release", () =>
  requireCompatible({ version: last, advice }, async () => {
    const { methods } = await declarationsAt(frozen.format);
    return [
      ...differences("RPC", { frozen: frozen.methods, current: methods }),
      ...shapeChanges(frozen.shapes, jsonShapes(methods)),
    ].filter((line) => !REMOVED_RPCS.test(line));
  }));

Deno.test("A new command, record kind or enum value needs a new metadata version", () =>
  requireCompatible({ version: last, advice }, async () => {
    const { codecs, tables } = await declarationsAt(frozen.format);
    const mayGrow = METADATA_FORMAT > frozen.format;
    const kinds = Object.entries(frozen.tables).flatMap(([name, before]) => {
      const all = tables[currentNameOf(name)] ?? [];
      return differences(name, {
        frozen: before.map((key) => all.includes(key) ? key : currentNameOf(key)),
        current: mayGrow && name !== COMMANDS ? all.slice(0, before.length) : all,
      });
    });
    const enums = Object.entries(mayGrow ? {} : frozen.samples).filter(
      ([name, { unknownEnums }]) => {
        const codec = codecs[currentNameOf(name)];
        return codec &&
          !unknownEnums.every((input) => hasUnknownEnum(codec, Uint8Array.fromHex(input)));
      },
    );
    return [...kinds, ...enums.map(([name]) => `${name} accepts a new enum value`)];
  }));

Deno.test("Each codec that is new since the last release can be frozen", async () => {
  for (const [name, codec] of Object.entries((await declarationsAt(METADATA_FORMAT)).codecs)) {
    if (!(name in frozen.samples)) requireSamples(name, codec);
  }
});

Deno.test("Samples reveal swapped, added and differently written fields, and changed enums", () => {
  const fields = { a: u32, b: u32, kind: oneOf(["x", "y", "z"]) };
  const codec = codecOf(struct(fields));
  const { unknownEnums, valid } = requireSamples("example", codec);
  assert.deepEqual(sampleChanges(codec, valid), []);
  const changed = [
    struct({ b: u32, a: u32, kind: fields.kind }),
    struct({ ...fields, c: u32 }),
    struct({ ...fields, kind: oneOf(["x", "z", "y"]) }),
    struct({ ...fields, a: { read: u32.read, write: (out) => out.u32(0) } }),
  ];
  for (const field of changed) assert.notDeepEqual(sampleChanges(codecOf(field), valid), []);
  assert.deepEqual(changed.map((field) => decodingChanges(codecOf(field), valid).length > 0), [
    true,
    true,
    true,
    false,
  ]);
  const input = Uint8Array.fromHex(unknownEnums[0]!);
  assert.ok(hasUnknownEnum(codec, input));
  assert.ok(!hasUnknownEnum(codecOf(struct({ ...fields, kind: oneOf([..."xyzw"]) })), input));
});

Deno.test("shapeChanges() accepts only new RPCs and new optional fields", () => {
  const before = { m: ["object"], "m/a": ["number"] };
  const added = { n: ["string"], "m/b": ["object", "undefined"], "m/b/c": ["number"] };
  assert.deepEqual(shapeChanges(before, { ...before, ...added }), []);
  for (
    const after of [
      { m: before.m },
      { ...before, "m/a": ["string"] },
      { ...before, "m/b": ["number"] },
    ]
  ) {
    assert.equal(shapeChanges(before, after).length, 1);
  }
});
