import assert from "node:assert/strict";
import fc from "fast-check";
import { compareDecimals, decimalFrom, ExactNumber, parseExactJson } from "./exact_json.ts";

Deno.test("parseExactJson() preserves the notation of each number", () => {
  const numbers = [
    "1234567890123456789",
    "-9223372036854775808",
    "12345678901234567.89",
    "1.10",
    "-0",
    "0.0",
    "1e400",
    "-1E-7",
    "1e300",
    "0.1234567890123456789",
    "7",
    "0.5",
    "0",
    "123.456",
    "100",
    "9".repeat(1e6),
  ];
  for (const number of numbers) {
    for (const text of [number, `[${number}]`, `{"a":${number},"b":"x"}`, `{"a":[1,${number}]}`]) {
      assert.equal(JSON.stringify(parseExactJson(text)), text);
    }
  }
  assert.deepEqual(parseExactJson('{"a":7,"b":0.5}'), { a: 7, b: 0.5 });
  assert.ok((parseExactJson("[1.10]") as unknown[])[0] instanceof ExactNumber);
  assert.throws(() => parseExactJson("{1234567890123456789"), SyntaxError);
});

Deno.test("parseExactJson() matches JSON.parse(), except for numbers that would not round-trip", async () => {
  await fc.assert(fc.property(fc.json(), (text) => {
    assert.deepEqual(JSON.parse(JSON.stringify(parseExactJson(text))), JSON.parse(text));
  }));
});

Deno.test("compareDecimals() agrees with arbitrary-precision integers", async () => {
  const part = fc.bigInt({ min: -(10n ** 25n), max: 10n ** 25n });
  const zeros = fc.nat(30);
  /** The number times 10^−shift, written in one of the ways that JSON allows. */
  const write = (number: bigint, shift: number, hasExponent: boolean) => {
    if (hasExponent) return `${number}e-${shift}`;
    const digits = `${number < 0n ? -number : number}`.padStart(shift + 1, "0");
    const whole = digits.slice(0, digits.length - shift);
    return `${number < 0n ? "-" : ""}${whole}${shift > 0 ? `.${digits.slice(-shift)}` : ""}`;
  };
  await fc.assert(fc.property(part, part, zeros, fc.boolean(), (a, b, shift, hasExponent) => {
    const more = 10n ** 5n;
    const [x, y] = [write(a, shift, hasExponent), write(b * more, shift + 5, !hasExponent)];
    const found = Math.sign(compareDecimals(decimalFrom(x)!, decimalFrom(y)!));
    assert.ok(found === (a < b ? -1 : Number(a > b)), `${x} and ${y}`);
  }));
  for (const text of ["", "1.", ".5", "0x1", "1e", "one", " 1"]) {
    assert.equal(decimalFrom(text), null);
  }
});
