import assert from "node:assert/strict";
import { plantedBugShards } from "./planted_bug_shards.ts";
import { PLANTED_BUGS } from "./planted_bugs.ts";

const ROOT = new URL("../..", import.meta.url).pathname;

Deno.test("Every planted bug replaces a string that occurs exactly once in its file", async () => {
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

Deno.test("plantedBugShards() includes each bug once, and nightly runs rotate the first shard", () => {
  const nights = Array.from({ length: 14 }, (_, day) => plantedBugShards(day * 86_400_000));
  for (const shards of nights) {
    assert.deepEqual(shards.flatMap(({ bugs }) => bugs).sort(), Object.keys(PLANTED_BUGS).sort());
  }
  assert.equal(new Set(nights.map(([first]) => first!.name)).size, nights[0]!.length);
});
