import assert from "node:assert/strict";
import { renderDocs } from "./docs_pages.ts";

const ROOT = `${import.meta.dirname}/..`;

Deno.test("renderDocs() links only to pages and sections that it has rendered", () => {
  const pages = renderDocs(`${ROOT}/docs/operating`);
  const links = [
    ...Object.values(pages).join().matchAll(/href="#\/docs\/(.*?)(?:\?section=(.*?))?"/g),
  ];
  assert.ok(links.length > 100);
  for (const [link, path, section] of links) {
    assert.ok(pages[path!]?.includes(section ? `id="${section}"` : "<h1"), link);
  }
});

Deno.test("renderDocs() has the runbook of each cluster problem", () => {
  const pages = renderDocs(`${ROOT}/docs/operating`);
  const source = ["reports/cluster_problems.ts", "protocols/http/routes/nodes.ts"]
    .map((path) => Deno.readTextFileSync(`${ROOT}/server/${path}`)).join();
  const named = [...source.matchAll(/"([\w/-]+\.md)(?:#([\w-]+))?"/g)];
  assert.ok(named.length > 15);
  for (const [link, path, section] of named) {
    assert.ok(pages[path!]?.includes(section ? `id="${section}"` : "<h1"), link);
  }
});
