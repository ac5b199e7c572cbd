import assert from "node:assert/strict";
import { stalePages } from "./reference_pages.ts";

Deno.test("The generated sections of docs/reference match the code", async () => {
  const stale = [...(await stalePages()).keys()].sort();
  assert.ok(stale.length === 0, `Out of date: ${stale.join(", ")}. Run: deno task reference`);
});
