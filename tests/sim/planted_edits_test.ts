import assert from "node:assert/strict";
import { plantedBugShares } from "./planted_bug_shares.ts";
import { PLANTED_BUGS } from "./planted_bugs.ts";

const ROOT = new URL("../..", import.meta.url).pathname;

Deno.test("Every planted bug replaces a text that occurs exactly once in its file", async () => {
  const problems: string[] = [];
  for (const [name, { edits }] of Object.entries(PLANTED_BUGS)) {
    for (const { file, from } of edits) {
      const count = (await Deno.readTextFile(`${ROOT}${file}`)).split(from).length - 1;
      if (count !== 1) problems.push(`${name}: ${file} has ${count} times: ${from}`);
    }
  }
  assert.equal(problems.join("\n"), "", "name the line that carries the rule now");
});

Deno.test("README.md lists every planted bug", async () => {
  const text = await Deno.readTextFile(new URL("README.md", import.meta.url));
  for (const name of Object.keys(PLANTED_BUGS)) assert.ok(text.includes(`\`${name}\``), name);
});

Deno.test("plantedBugShares() has each bug once, and a nightly run begins with each share in turn", () => {
  const nights = Array.from({ length: 14 }, (_, day) => plantedBugShares(day * 86_400_000));
  for (const shares of nights) {
    assert.deepEqual(shares.flatMap(({ bugs }) => bugs).sort(), Object.keys(PLANTED_BUGS).sort());
  }
  assert.equal(new Set(nights.map(([first]) => first!.name)).size, nights[0]!.length);
});
