import assert from "node:assert/strict";
import { SimClock } from "../../tests/sim/world/clock.ts";
import { SchemaCodec } from "./schema_codec.ts";

const SCHEMA = { id: 1, schema: '"int"' };
const VALID = { key: null, value: Uint8Array.of(0, 0, 0, 0, 1, 2), headers: [] };

/** Its sandbox fails for an input of more than 10 bytes. */
function setUp(paths: Record<string, object>, latencyMs = 0) {
  const clock = new SimClock();
  const crashes = { count: 0 };
  const { signal } = new AbortController();
  const codec = new SchemaCodec({
    url: "",
    http: (path) => {
      clock.skip(latencyMs);
      return Promise.resolve({
        status: paths[path] ? 200 : 404,
        text: JSON.stringify(paths[path] ?? {}),
      });
    },
    convert: ({ lengths }) =>
      lengths.some((length) => length > 10)
        ? Promise.reject(new Error(`crash ${++crashes.count}`))
        : Promise.resolve(["10"]),
  }, clock);
  const decode = async (topic: string, parts = {}) =>
    (await codec.decode([{ ...VALID, ...parts }], { signal, topic }))[0]!.value!;
  return { clock, codec, crashes, decode };
}

Deno.test("SchemaCodec quarantines only the message that crashed, also after its schema is fetched again", async () => {
  const { clock, codec, crashes, decode } = setUp({
    "/schemas/ids/1": SCHEMA,
    "/subjects/evil-value/versions/1": SCHEMA,
  });
  const value = Uint8Array.of(...VALID.value, ...new Uint8Array(20));
  await decode("evil", { value });
  assert.match((await decode("evil", { value })).error!, /crash 1/);
  assert.equal((await decode("evil")).json, "10");
  for (let i = 0; i < 3; i++) {
    await assert.rejects(
      codec.encode([{ ...VALID, value }], {
        choice: { version: "1" },
        part: "value",
        topic: "evil",
      }),
    );
    clock.skip(2000);
  }
  assert.equal(crashes.count, 2);
});

Deno.test("SchemaCodec decodes the messages between bad ones, and bounds the crashes", async () => {
  const { codec, crashes } = setUp({ "/schemas/ids/1": SCHEMA });
  const messages = Array.from(
    { length: 100 },
    (_, i) =>
      i % 2 === 0
        ? VALID
        : { ...VALID, value: Uint8Array.of(...VALID.value, ...new Uint8Array(20), i) },
  );
  const results = await codec.decode(messages, {
    signal: new AbortController().signal,
    topic: "t",
  });
  assert.equal(results.filter(({ value }) => value!.json).length, 50);
  assert.equal(crashes.count, 7);
});

Deno.test("SchemaCodec decodes eight bytes only if their topic has a subject", async () => {
  const { decode } = setUp({
    "/schemas/ids/1": SCHEMA,
    "/subjects/t-value/versions/latest": SCHEMA,
  });
  const value = Uint8Array.of(...VALID.value, 0, 0);
  assert.equal(await decode("counts", { value }), undefined);
  assert.equal((await decode("t", { value })).json, "10");
});

Deno.test("SchemaCodec finds a value's schema after many keys that only look like schema ids", async () => {
  const { decode } = setUp({ "/schemas/ids/1": SCHEMA });
  for (let i = 0; i < 20; i++) {
    await decode("t", { key: Uint8Array.of(0, 0, 1, 9, i, 0, 0, 0, 0), value: null });
  }
  assert.equal((await decode("t")).json, "10");
});

Deno.test("SchemaCodec resolves a soft-deleted reference", async () => {
  const { decode } = setUp({
    "/schemas/ids/1": { ...SCHEMA, references: [{ name: "M", subject: "m", version: 2 }] },
    "/subjects/m/versions/2?deleted=true": SCHEMA,
  });
  assert.equal((await decode("t")).json, "10");
});

Deno.test("SchemaCodec stops asking a slow registry for unknown ids", async () => {
  const { clock, decode } = setUp({}, 2000);
  for (let i = 0; i < 100; i++) {
    await clock.settle(decode("t", { value: Uint8Array.of(0, 0, 0, 1, i) }));
  }
  assert.ok(clock.nowMs() <= 22_000, `${clock.nowMs()} ms`);
});

Deno.test("SchemaCodec rejects requests under overload, instead of leaving messages undecoded", async () => {
  const { decode } = setUp({ "/schemas/ids/1": SCHEMA });
  const results = await Promise.all(
    Array.from({ length: 100 }, () => decode("t").then(({ json }) => json, ({ name }) => name)),
  );
  assert.deepEqual(new Set(results), new Set(["10", "UnavailableError"]));
});

Deno.test("SchemaCodec leaves windowed numbers and UUIDs alone", async () => {
  const { codec, crashes } = setUp({ "/schemas/ids/1": SCHEMA });
  const messages = [
    "0000000001d0c77e000001a000000007",
    "00000007000001a000000007",
    "00f7e78f28c5481280e3fb493e7ab7b0",
  ]
    .map((hex) => ({ key: Uint8Array.fromHex(hex), value: null, headers: [] }));
  const { signal } = new AbortController();
  assert.deepEqual(await codec.decode(messages, { signal, topic: "t" }), [{}, {}, {}]);
  assert.equal(crashes.count, 0);
});

Deno.test("SchemaCodec reports eight bytes as undecoded while their subject is unknown", async () => {
  const { decode } = setUp({ "/subjects/t-value/versions/latest": { invalid: true } });
  const value = Uint8Array.of(...VALID.value, 0, 0);
  assert.match((await decode("t", { value })).error!, /whether it has t-value/);
});

Deno.test("SchemaCodec shows only the schemas of topics that the client may read", async () => {
  const subjects = [
    "t-value",
    "other-key",
    "t-shop.Order",
    "shop.Order",
    "secret-value",
    "t-x-key",
  ];
  const { codec } = setUp(Object.fromEntries(subjects.flatMap((subject, at) => [
    [`/schemas/ids/${at + 1}`, SCHEMA],
    [`/schemas/ids/${at + 1}/versions?deleted=true`, [{ subject, version: 1 }]],
    [`/subjects/${subject}/versions/1`, SCHEMA],
  ])));
  const scope = { topic: "t", mayRead: (name: string) => ["other", "shop.Order"].includes(name) };
  for (const [at, subject] of subjects.entries()) {
    const message = { ...VALID, value: Uint8Array.of(0, 0, 0, 0, at + 1, 2) };
    const [decoded] = await codec.decode([message], { ...scope, signal: AbortSignal.any([]) });
    const choice = { subject, version: "1" };
    const results = await Promise.allSettled([
      codec.schemaOf(`${at + 1}`, scope),
      codec.encode([{ ...VALID, value: null }], { ...scope, choice, part: "value" }),
    ]);
    const seen = results.map(({ status }) => status === "fulfilled");
    assert.deepEqual([...seen, "json" in decoded!.value!], Array(3).fill(at < 4), subject);
  }
});

Deno.test("SchemaCodec asks for a schema in the context of the topic's subject", async () => {
  const { codec } = setUp({
    "/schemas/ids/1": SCHEMA,
    "/schemas/ids/1?subject=payments-value": { schema: '"long"' },
  });
  const textOf = async (topic: string) => (await codec.schemaOf("1", { topic })).text;
  assert.deepEqual([await textOf("clicks"), await textOf("payments")], ['"int"', '"long"']);
});
