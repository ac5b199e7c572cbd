import { deepStrictEqual } from "node:assert/strict";
import { bytesText, counted, durationText, grouped } from "./units.ts";

Deno.test("grouped() and counted() separate thousands", () => {
  deepStrictEqual([0, 999, -1234, 1_000_000].map(grouped), ["0", "999", "-1,234", "1,000,000"]);
  deepStrictEqual([counted(1, "node"), counted(2000, "node")], ["1 node", "2,000 nodes"]);
});

Deno.test("bytesText() selects a decimal unit", () => {
  deepStrictEqual([0, 999, 1200, 15e6, 2e18].map(bytesText), [
    "0 B",
    "999 B",
    "1.2 kB",
    "15 MB",
    "2000 PB",
  ]);
});

Deno.test("durationText() selects the largest unit that fits", () => {
  deepStrictEqual([-5, 400, 90_000, 86_400_000, 7 * 86_400_000].map(durationText), [
    "0 ms",
    "400 ms",
    "1.5 min",
    "1 day",
    "7 days",
  ]);
});
