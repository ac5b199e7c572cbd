import assert from "node:assert/strict";
import { buildShim } from "../../ffi/build.ts";
import { buildExecutable } from "../../packaging/mod.ts";
import { skippable, whyNotInstalled } from "../helpers/world/mod.ts";
import { blocksOf } from "./doc_blocks.ts";
import { blocksOfPages, runBlocks, whyNoDocs } from "./doc_run.ts";
import { SESSIONS } from "./sessions.ts";

const missing = await whyNoDocs() ?? await whyNoExecutable() ?? whyNotInstalled("python3");
let built: Promise<string> | undefined;

/** Returns the path of the executable: `WALRUS_EXECUTABLE`, or one that the first call builds. */
async function executable(): Promise<string> {
  const build = async () => {
    const output = await Deno.makeTempFile({ prefix: "walrus-docs-exe-" });
    await buildExecutable({ output });
    return output;
  };
  return Deno.env.get("WALRUS_EXECUTABLE") || await (built ??= build());
}

/** Why the executable can't be built, which the README does. `null`: it can. */
async function whyNoExecutable(): Promise<string | null> {
  if (Deno.build.os !== "linux") return "the executable is for Linux";
  const shim = await buildShim();
  return shim.ok ? null : shim.reason;
}

for (const { pages, needs = [] } of SESSIONS) {
  const whyNot = needs.map((program) => whyNotInstalled(program)).find((why) => why !== null);
  Deno.test({
    ...skippable(`All commands in ${pages.join(", ")} work`, missing ?? whyNot ?? null),
    fn: async () => await runBlocks(await blocksOfPages(pages), { executable: await executable() }),
  });
}

Deno.test(
  skippable("runBlocks() fails if a command fails or has another output", missing),
  async (t) => {
    const failing: [string, RegExp][] = [
      ["```sh\ntrue\n```\n```sh\nfalse\n```\n", /line 5 failed/],
      ["```sh\necho hello\n```\n```text output\nhallo\n```\n", /line 5 failed[^]*hallo/],
      ["```sh terminal: Ready\necho Steady\n```\n", /does not show: Ready/],
      ["```sh prompt\ncat\nwalrus> one\ntwo\n```\n", /line 2 failed/],
      ["```sh\nfalse | true\n```\n", /line 2 failed/],
    ];
    for (const [text, message] of failing) {
      await t.step(JSON.stringify(text), async () => {
        await assert.rejects(runBlocks(blocksOf(text), { executable: null }), message);
      });
    }
    await t.step("and succeeds otherwise", async () => {
      const good = "```sh\nx=1\n```\n```sh not-run: never\nfalse\n```\n```sh\necho $x\n```\n" +
        "```text output\n1\n```\n```sh terminal: Ready\necho Ready; sleep 1000\n```\n" +
        "```sh prompt\ncat\nwalrus> one\none\n```\n```sh ctrl-c\ntrue\n```\n";
      await runBlocks(blocksOf(good), { executable: null });
    });
  },
);

Deno.test.afterAll(async () => {
  if (built !== undefined) await Deno.remove(await built);
});
