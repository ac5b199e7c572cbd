import assert from "node:assert/strict";
import { InvalidSettingError } from "./errors.ts";
import { byteCount, integer, milliseconds, RATE, type SettingType } from "./setting.ts";
import { parseValue } from "./setting_parser.ts";

const parse = (type: SettingType<number>, value: string) => parseValue(type, { name: "x", value });

Deno.test("parseValue() converts durations and sizes with units to plain numbers", () => {
  assert.deepEqual(
    ["7d", "12h", "1.1h", "5 m", "30s", "0.1ms", "7", "-1"].map((text) =>
      parse(milliseconds(-1), text)
    ),
    ["604800000", "43200000", "3960000", "300000", "30000", "1", "7", "-1"],
  );
  assert.equal(parse(byteCount(0), "10GiB"), "10737418240");
  assert.equal(parse(RATE, "30MB"), "30000000");
});

Deno.test("parseValue() rejects a unit that is ambiguous, of another kind, or out of range", () => {
  for (const text of ["6M", "1GiB", "-1d", "d", "1.5", "1constructor", "8d"]) {
    assert.throws(() => parse(milliseconds(-1, 604_800_000), text), InvalidSettingError, text);
  }
  assert.throws(() => parse(byteCount(0), "10m"), /add a unit: B, KB/);
  assert.throws(() => parse(integer(0), "1s"), InvalidSettingError);
});
