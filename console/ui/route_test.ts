import assert from "node:assert/strict";
import { linkTo, parseRoute } from "./route.ts";

Deno.test("parseRoute() parses the output of linkTo(), for any names", () => {
  const link = linkTo(["topics", "a/b?c#d%"], { filter: "x=1&y", field: ["a=1", "b>2"], from: "" });
  const { path, query } = parseRoute(link);
  assert.deepEqual(path, ["topics", "a/b?c#d%"]);
  assert.deepEqual([...query], [["filter", "x=1&y"], ["field", "a=1"], ["field", "b>2"]]);
});

Deno.test("parseRoute() accepts hand-typed URLs", () => {
  assert.deepEqual(parseRoute("").path, []);
  assert.deepEqual(parseRoute("#topics/logs/").path, ["topics", "logs"]);
  assert.deepEqual(parseRoute("#/topics/50%").path, ["topics", "50%"]);
});
