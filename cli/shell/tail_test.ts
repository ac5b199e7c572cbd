import { deepStrictEqual, throws } from "node:assert/strict";
import { outageWarner, tailStart } from "./tail.ts";

Deno.test("tailStart() parses the start position", () => {
  const starts = ["earliest", "latest", "42", "-5", "0", "-0"].map(tailStart);
  deepStrictEqual(starts, ["earliest", "latest", 42, -5, "earliest", "latest"]);
  for (const text of ["", "start", "1.5", "--1", "1e3"]) throws(() => tailStart(text));
});

Deno.test("outageWarner() is silent during a failover, and then warns once a minute", () => {
  const warnedMs: number[] = [];
  let nowMs = 0;
  const onRetry = outageWarner(() => warnedMs.push(nowMs), () => nowMs);
  for (; nowMs < 100_000; nowMs += 1000) onRetry(new Error("unavailable"), nowMs);
  deepStrictEqual(warnedMs, [3000, 63_000]);
});
