import assert from "node:assert/strict";
import { linkTo, parseRoute } from "../ui/route.ts";
import type { Start } from "./message_window.ts";
import { queryOf, viewOf } from "./view_query.ts";

Deno.test("viewOf() parses the output of queryOf()", () => {
  const starts: Start[] = [
    { at: "newest" },
    { at: "oldest" },
    { at: "offset", offset: 0 },
    { at: "time", time: "2026-12-20T22:50:23.000Z" },
  ];
  for (const start of starts) {
    const view = {
      topic: "logs",
      partition: 3,
      start,
      filter: "a b",
      fields: ["level=error"],
      key: "a&b",
      headers: ["trace=1"],
      since: "2026-12-20T22:50:23.000Z",
      until: "",
    };
    const { query } = parseRoute(linkTo(["topics", "logs"], queryOf(view)));
    assert.deepEqual(viewOf("logs", query), view);
  }
});

Deno.test("viewOf() defaults to the newest messages for an invalid query", () => {
  const view = viewOf("logs", new URLSearchParams("from=yesterday&partition=x"));
  assert.deepEqual([view.start, view.partition], [{ at: "newest" }, null]);
});
