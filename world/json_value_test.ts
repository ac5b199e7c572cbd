import assert from "node:assert/strict";
import fc from "fast-check";
import { decodeJson, encodeJson } from "./json_value.ts";

Deno.test("A JSON document with integers of any size survives decodeJson() and encodeJson()", async () => {
  const digits = fc.bigInt({ min: -(10n ** 40n), max: 10n ** 40n }).map(String);
  const edge = fc.bigInt({ min: 2n ** 53n - 2n, max: 2n ** 53n + 2n }).map(String);
  const string = fc.oneof(fc.string({ unit: "binary" }), digits.map((each) => `\\"${each}\\`))
    .map((each) => JSON.stringify(each));
  const double = fc.double({ noNaN: true, min: -1e15, max: 1e15 }).map((each) =>
    JSON.stringify(each)
  );
  const { value } = fc.letrec<{ value: string }>((tie) => ({
    value: fc.oneof(
      { depthSize: "small" },
      fc.oneof(digits, edge, string, double, fc.constantFrom("null", "true", "1e+300")),
      fc.array(tie("value"), { maxLength: 4 }).map((all) => `[${all}]`),
      fc.uniqueArray(
        fc.tuple(fc.constantFrom("a", "__proto__", "toJSON", "12345678901234567890"), tie("value")),
        {
          selector: ([name]) => name,
        },
      ).map((all) => `{${all.map(([name, each]) => `"${name}":${each}`)}}`),
    ),
  }));
  await fc.assert(fc.property(value, (text) => {
    assert.equal(encodeJson(decodeJson(Buffer.from(text))), text);
  }));
});

Deno.test("decodeJson() gives a bigint only where a number would round", () => {
  const text = "\ufeff[9007199254740991, -9007199254740992, 0.12345678901234568, 1e20]";
  assert.deepEqual(decodeJson(Buffer.from(text)), [
    2 ** 53 - 1,
    -(2n ** 53n),
    0.12345678901234568,
    1e20,
  ]);
  assert.throws(() => decodeJson(Buffer.from('"M\xfcller"', "latin1")), TypeError);
  assert.throws(() => decodeJson(Buffer.from("{12345678901234567890:1}")), SyntaxError);
});

Deno.test("encodeJson() refuses what JSON would drop, with its path", () => {
  class Secret {
    #value = 1;
    get value() {
      return this.#value;
    }
  }
  const parts = [
    [
      new Map([[1, 2]]),
      new Set([1]),
      new Error("x"),
      Promise.resolve(),
      new Secret(),
      Uint8Array.of(1),
    ],
    [NaN, Infinity, undefined, () => {}, Symbol(), new Date(NaN), { toJSON: () => new Map() }],
  ].flat();
  for (const part of parts) {
    assert.throws(
      () => encodeJson({ a: [0, part] }),
      /^TypeError: value\.a\[1\] is /,
      String(part),
    );
  }
  const cycle: Record<string, unknown> = {};
  cycle.self = cycle;
  assert.throws(() => encodeJson(cycle), /circular/);
  const value = { at: new Date(0), absent: undefined, empty: {}, url: new URL("file:///a") };
  const members = '"at":"1970-01-01T00:00:00.000Z","empty":{},"url":"file:///a"';
  assert.equal(encodeJson(value), `{${members}}`);
  assert.equal(encodeJson({ ...value, id: 1n }), `{${members},"id":1}`);
});

Deno.test("A large number stays a number, and a Buffer is refused", () => {
  const value = {
    timeNs: 1.8e18,
    power: -(2 ** 63),
    huge: 1e300,
    safe: 2 ** 53 - 1,
    id: 2n ** 63n,
  };
  assert.deepEqual(decodeJson(new TextEncoder().encode(encodeJson(value))), value);
  assert.equal(encodeJson([1e18]), "[1e+18]");
  assert.throws(
    () => encodeJson({ bytes: Buffer.from("a") }),
    /value.bytes is an instance of Buffer/,
  );
});
