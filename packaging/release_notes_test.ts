import assert from "node:assert/strict";
import { testThatNeeds } from "../tests/helpers/world/mod.ts";
import { run } from "./tools.ts";

const test = testThatNeeds("bash");
const notesOf = (version: string, env: Record<string, string> = {}) =>
  run("bash", { args: ["packaging/release_notes.sh", version], env, timeoutMs: 60_000 });

test("The release notes have only their version's section of the changelog", async () => {
  const { stdout } = await notesOf("0.2.0");
  assert.match(stdout, /^Steps for 0.1:$/m);
  assert.doesNotMatch(stdout, /^## |^Steps for 0.2 |The first version/m);
});

test("A version without a section in the changelog can't be published", async () => {
  const { stderr, success } = await notesOf("0.2");
  assert.ok(!success);
  assert.match(stderr, /no section for 0\.2\./);
});
