import { deepStrictEqual, throws } from "node:assert/strict";
import { tailStart } from "./tail.ts";

Deno.test("tailStart() parses the start position", () => {
  const starts = ["earliest", "latest", "42", "-5", "0", "-0"].map(tailStart);
  deepStrictEqual(starts, ["earliest", "latest", 42, -5, "earliest", "latest"]);
  for (const text of ["", "start", "1.5", "--1", "1e3"]) throws(() => tailStart(text));
});
