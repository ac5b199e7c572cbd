import assert from "node:assert/strict";
import { findRequestCalls } from "./request_files.ts";

const PAGE = new URL("../../docs/internals/architecture.md", import.meta.url);

Deno.test("architecture.md lists only functions that run for a Produce and a Fetch", async () => {
  const sections = (await Deno.readTextFile(PAGE)).split(/^## /m);
  for (const [api, calls] of Object.entries(await findRequestCalls())) {
    const section = sections.find((text) => text.startsWith(`A ${api} request`)) ?? "";
    const steps = section.match(/^\d+\. /gm) ?? [];
    // V8 reports a method without its class. docs_test.ts checks the class names.
    const cited = [...section.matchAll(/`([\w/]+\.ts)`\s+`(?:\w+\.)?(\w+)`/g)]
      .map(([, path, name]) => `${path} ${name}`);
    assert.ok(steps.length > 0, `the page has no steps for ${api}`);
    assert.equal(cited.length, steps.length, `each step of ${api} must cite one function`);
    assert.deepEqual(
      cited.filter((call) => !calls.has(call)),
      [],
      `${api} calls other functions; list them with: deno run -A tests/docs/request_files.ts`,
    );
  }
});
