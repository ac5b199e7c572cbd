import assert from "node:assert/strict";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { buildShim } from "../../ffi/build.ts";
import { buildExecutable } from "../../packaging/mod.ts";
import { skippable, whyNotInstalled } from "../helpers/world/mod.ts";
import { normalizePath, readSourceTree } from "../house_rules/mod.ts";
import { DOCUMENTED_STEPS } from "../runner/gate.ts";
import { blocksOf, type DocBlock } from "./doc_blocks.ts";
import { runBlocks, whyNoDocs } from "./doc_run.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const DOCUMENTS = [
  "README.md",
  "CONTRIBUTING.md",
  "spec/OPERATIONS.md",
  "spec/ERASURE.md",
  "spec/PROTOCOL.md",
  "spec/ARCHITECTURE.md",
];
/** These have no commands, or a test of their own. */
const OTHERS = [
  "spec/GUIDES.md",
  "spec/HTTP.md",
  "spec/KAFKA.md",
  "spec/QUEUES.md",
  "spec/WORKERS.md",
  "spec/CONCEPTS.md",
  "spec/DESIGN.md",
  "spec/SIZING.md",
  "spec/PERFORMANCE.md",
  "spec/PERFORMANCE_NOTES.md",
];

const missing = await whyNoDocs() ?? await whyNoExecutable() ?? whyNotInstalled("python3");
const executable = missing === null ? await Deno.makeTempFile({ prefix: "walrus-docs-exe-" }) : "";
const built = missing === null ? buildExecutable({ output: executable }) : null;
// The tests report this error. Without a handler it would end the test run earlier.
built?.catch(() => {});

/** Why the executable can't be built, which the README does. `null`: it can. */
async function whyNoExecutable(): Promise<string | null> {
  if (Deno.build.os !== "linux") return "the executable is for Linux";
  const shim = await buildShim();
  return shim.ok ? null : shim.reason;
}

async function blocksIn(path: string): Promise<DocBlock[]> {
  try {
    return blocksOf(await Deno.readTextFile(`${ROOT}${path}`));
  } catch (error) {
    throw new Error(`${path}: ${(error as Error).message}`);
  }
}

for (const path of DOCUMENTS) {
  Deno.test({
    ...skippable(`All commands in ${path} work`, missing),
    fn: async () => {
      await built;
      await runBlocks(await blocksIn(path), { executable });
    },
  });
}

Deno.test("The gate runs the commands that documents mark with `run-by:`", async () => {
  const commands = Object.values(DOCUMENTED_STEPS).map(({ args }) => args.join(" "));
  for (const path of DOCUMENTS) {
    for (const { kind, detail, text, line } of await blocksIn(path)) {
      if (kind !== "run-by") continue;
      assert.equal(detail, ".ci/run", `${path}:${line}`);
      for (const command of text.trim().split("\n")) {
        const words = /\bdeno(?:@\S+)? (.+)$/.exec(command)?.[1] ?? "";
        assert.ok(commands.includes(words), `${path}:${line}: ${command}`);
      }
    }
  }
});

Deno.test("Documents name only files and folders that exist", async () => {
  const gone: string[] = [];
  for (const path of [...DOCUMENTS, ...OTHERS]) {
    const text = await Deno.readTextFile(`${ROOT}${path}`);
    for (const [, name] of text.matchAll(/`([a-z_.]+\/[\w./-]*?(?:\/|\.[a-z]{2,4}))`/g)) {
      if (/^(data|dist)\//.test(name!)) continue; // created by the document's commands
      const isThere = await Deno.stat(`${ROOT}${name}`).then(() => true, () => false);
      if (!isThere) gone.push(`${path}: ${name}`);
    }
  }
  assert.deepEqual(gone, []);
});

Deno.test("Documents name only functions and classes that the file before them has", async () => {
  const wrong: string[] = [];
  for (const path of [...DOCUMENTS, ...OTHERS]) {
    const text = await Deno.readTextFile(`${ROOT}${path}`);
    for (const [, file, name] of text.matchAll(/`([\w/]+\.ts)`\s`([\w.]+)`/g)) {
      const code = await Deno.readTextFile(`${ROOT}${file}`).catch(() => "");
      const isThere = name!.split(".").every((word) => new RegExp(`\\b${word}\\b`).test(code));
      if (!isThere) wrong.push(`${path}: ${file} ${name}`);
    }
  }
  assert.deepEqual(wrong, []);
});

Deno.test("Links between documents lead somewhere", async () => {
  const texts = new Map(
    (await readSourceTree(ROOT)).filter(({ path }) => path.endsWith(".md"))
      .map(({ path, text }) => [path, text]),
  );
  const broken: string[] = [];
  for (const [path, text] of texts) {
    for (const [, file, title] of text.matchAll(/\]\((?!https?:)([^)\s#]*)#?([^)\s]*)\)/g)) {
      const target = file === "" ? path : normalizePath(`${dirname(path)}/${file}`);
      const isThere = await Deno.stat(`${ROOT}${target}`).then(() => true, () => false);
      if (isThere && (title === "" || titlesIn(texts.get(target) ?? "").includes(title!))) continue;
      broken.push(`${path}: ${file}${title === "" ? "" : `#${title}`}`);
    }
  }
  assert.deepEqual(broken, []);
});

/** The names by which links find the titles of a document. */
function titlesIn(markdown: string): string[] {
  return [...markdown.matchAll(/^#+ (.+)$/gm)].map(([, title]) =>
    title!.toLowerCase().replaceAll(/[^\p{L}\d _-]/gu, "").replaceAll(" ", "-")
  );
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
        await assert.rejects(runBlocks(blocksOf(text), { executable }), message);
      });
    }
    await t.step("and succeeds otherwise", async () => {
      const good = "```sh\nx=1\n```\n```sh not-run: never\nfalse\n```\n```sh\necho $x\n```\n" +
        "```text output\n1\n```\n```sh terminal: Ready\necho Ready; sleep 1000\n```\n" +
        "```sh prompt\ncat\nwalrus> one\none\n```\n```sh ctrl-c\ntrue\n```\n";
      await runBlocks(blocksOf(good), { executable });
    });
  },
);

Deno.test("blocksOf() rejects unknown info strings", () => {
  for (const info of ["sh not-run", "sh runby: x", "text file", "sh terminal", "ts output"]) {
    assert.throws(() => blocksOf(`\`\`\`${info}\nx\n\`\`\`\n`), /info string/, info);
  }
  assert.deepEqual(blocksOf("```sh\na\n```\n\n```ts ignore\nb\n```\n").map(({ kind }) => kind), [
    "run",
    "other",
  ]);
});

Deno.test.afterAll(async () => {
  if (missing === null) await Deno.remove(executable);
});
