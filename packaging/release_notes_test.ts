import assert from "node:assert/strict";
import { skippable, whyNotInstalled } from "../tests/helpers/world/mod.ts";
import { run } from "./tools.ts";

const notesOf = (version: string) =>
  run("bash", { args: ["packaging/release_notes.sh", version], timeoutMs: 60_000 });

Deno.test({
  ...skippable(
    "The release notes have only their version's section of the changelog",
    whyNotInstalled("bash"),
  ),
  async fn() {
    const { stdout } = await notesOf("0.2.0");
    assert.match(stdout, /^### Migration from Kafka$/m);
    assert.doesNotMatch(stdout, /^## |^### (Faults of 0.2.0|Libraries)$/m);
  },
});

Deno.test({
  ...skippable(
    "A version without a section in the changelog can't be published",
    whyNotInstalled("bash"),
  ),
  async fn() {
    const { stderr, success } = await notesOf("0.2");
    assert.ok(!success);
    assert.match(stderr, /no section for 0\.2\./);
  },
});
