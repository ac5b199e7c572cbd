import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { readSourceTree } from "../lint_rules/mod.ts";

const FILES = await readSourceTree(fileURLToPath(new URL("../..", import.meta.url)));

/** The ids in the rule headings of docs/internals, such as `**T4. …` and `**S1, S5. …`. */
const DEFINED = FILES.filter(({ path }) => path.startsWith("docs/internals/"))
  .flatMap(({ text }) => [...text.matchAll(/\*\*((?:Rule \d+|[A-Z]+\d+)(?:, [A-Z]+\d+)*)\. /g)])
  .flatMap((match) => match[1]!.split(", "));

/** Names that look like rule ids. */
const OTHER_NAMES: readonly string[] = ["V8", "T00"];

Deno.test("docs/internals defines each rule id once", () => {
  assert.ok(DEFINED.length > 100, DEFINED.join());
  assert.deepEqual(DEFINED.filter((id, at) => DEFINED.indexOf(id) !== at), []);
});

Deno.test("Source files, models and pages cite only rule ids that are defined", () => {
  const prefixes = new Set(DEFINED.map((id) => id.replace(/\d+$/, "")));
  const id = new RegExp(`\\b(?:${[...prefixes].join("|")})\\d{1,2}\\b`, "g");
  // The console's .tsx files are omitted, because SVG paths look like rule ids.
  const cited = FILES.filter(({ path }) => /\.(ts|md|tla|cfg)$/.test(path))
    .flatMap(({ path, text }) => (text.match(id) ?? []).map((id) => ({ id, path })));
  assert.ok(cited.length > DEFINED.length);
  assert.deepEqual(cited.filter(({ id }) => ![...DEFINED, ...OTHER_NAMES].includes(id)), []);
});

Deno.test("development.md lists each prefix", () => {
  const { text } = FILES.find(({ path }) => path === "docs/internals/development.md")!;
  assert.deepEqual(DEFINED.filter((id) => !text.includes(`| ${id.replace(/ ?\d+$/, "")} `)), []);
});
