import assert from "node:assert/strict";
import { CHART_FILE, renderReadmeChart } from "./readme_chart.ts";

Deno.test("The README's chart shows the recorded results", async () => {
  assert.equal(await Deno.readTextFile(CHART_FILE), renderReadmeChart(), "run `deno task chart`");
});
