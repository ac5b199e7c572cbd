import assert from "node:assert/strict";
import fc from "fast-check";
import { parseDeliverAfter } from "./deliver_after.ts";

Deno.test("parseDeliverAfter() reads timestamps as Temporal does", () => {
  const parts = [
    ["2027-01-31", "20270131", "2028-02-29", "2027-02-29", "2027-13-01", "2027-0131", "1969-12-31"],
    ["T", "t", " ", ""],
    ["08", "08:30", "0830", "23:59:60", "083015,5", "08:30:15.000000001", "24:00", "08:3015", "8"],
    ["Z", "z", "+01", "-05:30", "+0530", "-00:00:01.5", "+24:00", "+1", ""],
    ["", "[Europe/Paris]", "[UTC][u-ca=iso8601]", "[", " "],
  ].map((choices) => fc.constantFrom(...choices));
  fc.assert(
    fc.property(fc.tuple(...parts), (chosen) => {
      const text = chosen.join("");
      const actual = parseDeliverAfter(new TextEncoder().encode(text), { dateMs: 2e12 });
      let expected: number | "invalid" = "invalid";
      try {
        const instant = Temporal.Instant.from(text);
        const rounding = { smallestUnit: "millisecond", roundingMode: "ceil" } as const;
        expected = instant.round(rounding).epochMilliseconds;
      } catch { /* It is invalid. */ }
      assert.equal(typeof actual === "string" ? "invalid" : actual, expected, text);
    }),
    { numRuns: 3000 },
  );
});
