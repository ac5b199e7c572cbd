import assert from "node:assert/strict";
import { parseIsoTime } from "./iso_time.ts";

Deno.test("parseIsoTime() accepts the usual spellings", () => {
  const texts = [
    "2028-02-29T10:30",
    "2028-02-29 10:30:00Z",
    "2028-02-29t10:30:00.000999z",
    "2028-02-29 11:30+0100",
    "2028-02-29 11:30:00,0 +01",
    "2028-02-29T05:00-05:30",
  ];
  for (const text of texts) {
    assert.equal(parseIsoTime(text, "utc"), Date.UTC(2028, 1, 29, 10, 30), text);
  }
  assert.equal(parseIsoTime("2026-12-20", "local"), new Date(2026, 11, 20).getTime());
});

Deno.test("parseIsoTime() refuses a time that doesn't exist", () => {
  const texts = [
    "2026-02-29",
    "2026-04-31T00:00Z",
    "2026-13-01",
    "2026-01-01T24:30",
    "2026-01-01T10",
    "1",
    "20260101",
  ];
  for (const text of texts) assert.equal(parseIsoTime(text, "utc"), NaN, text);
});
