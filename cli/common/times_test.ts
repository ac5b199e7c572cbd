import assert from "node:assert/strict";
import { parseTime, timeText } from "./times.ts";

const NOW_MS = new Date(2026, 11, 20, 12, 0, 0).getTime();
const HOUR_MS = 3_600_000;

Deno.test("parseTime() parses relative and absolute times", () => {
  const ago = {
    "90s": 90_000,
    "2h": 2 * HOUR_MS,
    "2h ago": 2 * HOUR_MS,
    "1d": 24 * HOUR_MS,
    "10:30": 1.5 * HOUR_MS,
    "9:00:30": 3 * HOUR_MS - 30_000,
    "2026-12-20": 12 * HOUR_MS,
    "2026-12-20 11:00": HOUR_MS,
    "2026-12-20T11:59:59": 1000,
    "2026-12-20T11:59:59.5": 500,
  };
  for (const [text, ms] of Object.entries(ago)) {
    assert.equal(parseTime(text, NOW_MS), NOW_MS - ms, text);
  }
  assert.equal(parseTime("2026-01-05T10:30Z", NOW_MS), Date.UTC(2026, 0, 5, 10, 30));
  assert.equal(parseTime("2026-01-05 10:30+02:00", NOW_MS), Date.UTC(2026, 0, 5, 8, 30));
  for (const text of ["", "2", "2x", "25:00", "13:00", "2026-13-01", "2027-01-01", "yesterday"]) {
    assert.equal(parseTime(text, NOW_MS), null, text);
  }
});

Deno.test("timeText() round-trips through parseTime()", () => {
  assert.equal(timeText(NOW_MS), "2026-12-20 12:00:00");
  assert.equal(parseTime(timeText(NOW_MS - 5000), NOW_MS), NOW_MS - 5000);
});
