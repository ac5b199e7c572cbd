import { fileURLToPath } from "node:url";
import { ASSERT_EDITS } from "./bug_run.ts";
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { NEXT_BUILD_EDITS } from "../../compatibility/next_build.ts";
import { DAY_BUGS } from "../../soak/day/bugs.ts";
import { PROBE_EDIT } from "../../soak/day/executables.ts";
import { describePlantedBug } from "./bug_list.ts";
import { PLANTED_BUGS } from "./bugs.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const EDITED = {
  ...PLANTED_BUGS,
  ...DAY_BUGS,
  "the memory probe": { edits: [PROBE_EDIT] },
  "the next build": { edits: NEXT_BUILD_EDITS },
  assert: { edits: Object.values(ASSERT_EDITS) },
};

Deno.test("Every edit replaces a string that occurs exactly once in its file", async () => {
  const problems: string[] = [];
  for (const [name, { edits }] of Object.entries(EDITED)) {
    for (const { file, from } of edits) {
      const count = (await Deno.readTextFile(`${ROOT}${file}`)).split(from).length - 1;
      if (count !== 1) problems.push(`${name}: ${file} has ${count} times: ${from}`);
    }
  }
  assert.equal(problems.join("\n"), "", "name the line that carries the rule now");
});

Deno.test("Every module that an edit imports exists", () => {
  const problems: string[] = [];
  for (const [name, { edits }] of Object.entries(EDITED)) {
    for (const { file, to } of edits) {
      for (const [, specifier] of to.matchAll(/(?:from |import\()"(\.[^"]+)"/g)) {
        const module = new URL(specifier!, `file://${ROOT}${file}`);
        if (!existsSync(module)) problems.push(`${name}: ${file} can't import ${specifier}`);
      }
    }
  }
  assert.deepEqual(problems, []);
});

/**
 * Imports a test file and returns the names of its tests, without running them. A second import
 * returns no names.
 */
async function importTestNames(file: string): Promise<string[]> {
  const names: string[] = [];
  const { test } = Deno;
  const record = (first: string | { name: string }) => {
    names.push(typeof first === "string" ? first : first.name);
  };
  const ignoredHooks = Object.fromEntries(Object.keys(test).map((key) => [key, () => {}]));
  Object.assign(Deno, { test: Object.assign(record, ignoredHooks) });
  try {
    await import(`${ROOT}${file}`);
  } finally {
    Object.assign(Deno, { test });
  }
  return names;
}

Deno.test("The test filter of every planted bug matches a test", async () => {
  const namesByFile = new Map<string, string[]>();
  const problems: string[] = [];
  for (const [name, { test }] of Object.entries(PLANTED_BUGS)) {
    if (test === undefined) continue;
    const { file, filter } = test;
    if (!namesByFile.has(file)) namesByFile.set(file, await importTestNames(file));
    if (namesByFile.get(file)!.some((each) => each.includes(filter))) continue;
    problems.push(`${name}: no test name in ${file} contains: ${filter}`);
  }
  assert.deepEqual(problems, []);
});

Deno.test("describePlantedBug() shows a rule, a file and a detector for every planted bug", () => {
  for (const [name, bug] of Object.entries(PLANTED_BUGS)) {
    assert.match(describePlantedBug(name, bug), /^\w+: \S.+\n {2}edits: \S.+\n {2}detected by: \S/);
  }
});
