import assert from "node:assert/strict";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { normalizePath, readSourceTree } from "../lint_rules/mod.ts";
import { DOCUMENTED_STEPS } from "../runner/gate.ts";
import { PARTS } from "../runner/nightly.ts";
import { blocksOf } from "./doc_blocks.ts";
import { GUIDE_SESSIONS, KAFKA_PAGES, SESSIONS } from "./sessions.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
/** The text of each Markdown file, by path. */
const TEXTS = new Map(
  (await readSourceTree(ROOT)).filter(({ path }) => path.endsWith(".md"))
    .map(({ path, text }) => [path, text]),
);
const PAGES = new Map(
  TEXTS.entries().filter(([path]) => /^(docs\/|(spec\/)?README|CONTRIBUTING)/.test(path)),
);
/** A longer page has more than one topic. Generated pages may be longer. */
const PAGE_LINES_MAX = 500;

Deno.test("Each page with commands is run by a test", () => {
  const run = [...KAFKA_PAGES, ...[...SESSIONS, ...GUIDE_SESSIONS].flatMap(({ pages }) => pages)];
  const hasCommands = (text: string) =>
    blocksOf(text).some(({ kind }) =>
      !["other", "not-run", "run-by", "systemd", "engine", "file"].includes(kind)
    );
  const left = PAGES.entries().filter(([path, text]) => hasCommands(text) && !run.includes(path));
  assert.deepEqual(left.map(([path]) => path).toArray(), []);
});

Deno.test("No info string has a backtick, which turns a fence into text", () => {
  const broken = TEXTS.entries().filter(([, text]) => /^ *```+[^`\n]+`/m.test(text));
  assert.deepEqual(broken.map(([path]) => path).toArray(), []);
});

Deno.test("Pages are short", () => {
  const long = PAGES.entries().filter(([, text]) =>
    text.split("\n").length > PAGE_LINES_MAX && !text.includes("<!-- Generated")
  );
  assert.deepEqual(long.map(([path]) => path).toArray(), []);
});

Deno.test("The gate runs the commands that documents mark with `run-by:`", () => {
  const commands = DOCUMENTED_STEPS.map(({ args }) => args.join(" "));
  for (const [path, page] of PAGES) {
    for (const { kind, detail, text, line } of blocksOf(page)) {
      if (kind !== "run-by") continue;
      assert.equal(detail, ".ci/run", `${path}:${line}`);
      for (const command of text.trim().split("\n")) {
        const words = /\bdeno(?:@\S+)? (.+)$/.exec(command)?.[1] ?? "";
        assert.ok(commands.includes(words), `${path}:${line}: ${command}`);
      }
    }
  }
});

Deno.test("Documents name only nightly parts that exist", () => {
  const texts = TEXTS.entries().filter(([path]) => path !== "CHANGELOG.md").toArray();
  const gone = texts.flatMap(([path, text]) =>
    [...text.matchAll(/deno task nightly ([a-z][a-z\d -]*)|nightly part\s+`(.+?)`/g)]
      .flatMap(([, names, name]) => (names ?? name!).trim().split(" "))
      .filter((name) => !Object.hasOwn(PARTS, name)).map((name) => `${path}: ${name}`)
  );
  assert.deepEqual(gone, []);
});

Deno.test("Documents name only files and folders that exist", async () => {
  const gone: string[] = [];
  for (const [path, text] of PAGES) {
    const saved = blocksOf(text).filter(({ kind }) => kind === "file").map(({ detail }) => detail);
    for (const [, name] of text.matchAll(/`([a-z_.]+\/[\w./-]*?(?:\/|\.[a-z]{1,4}))`/g)) {
      if (/^(data|dist)\//.test(name!)) continue; // created by the document's commands
      if (saved.some((file) => file.endsWith(name!))) continue; // the reader creates it
      const isThere = await Deno.stat(`${ROOT}${name}`).then(() => true, () => false);
      if (!isThere) gone.push(`${path}: ${name}`);
    }
  }
  assert.deepEqual(gone, []);
});

Deno.test("Documents name only functions and classes that the file before them has", async () => {
  const wrong: string[] = [];
  for (const [path, text] of PAGES) {
    for (const [, file, name] of text.matchAll(/`([\w/]+\.ts)`\s+`([\w.]+)`/g)) {
      const code = await Deno.readTextFile(`${ROOT}${file}`).catch(() => "");
      const isThere = name!.split(".").every((word) => new RegExp(`\\b${word}\\b`).test(code));
      if (!isThere) wrong.push(`${path}: ${file} ${name}`);
    }
  }
  assert.deepEqual(wrong, []);
});

/** The map of the original's design. Its line breaks are spaces, because test names wrap. */
const DESIGN_MAP = PAGES.get("docs/internals/original-design.md")!.replaceAll(/\s+/g, " ");

Deno.test("original-design.md quotes only the full names of tests that exist", async () => {
  // Every quotation must have the form: "name" in `file`.
  const quotations = [...DESIGN_MAP.matchAll(/"([^"]+)"(?: in `([\w/]+_test\.ts)`)?/g)];
  assert.ok(quotations.length > 0);
  const wrong: string[] = [];
  for (const [quotation, name, file] of quotations) {
    const code = file ? await Deno.readTextFile(`${ROOT}${file}`) : "";
    const names = [...code.matchAll(/\btest\w*\(\s*"([^"]+)"/g)].map((match) => match[1]);
    if (!names.includes(name)) wrong.push(quotation);
  }
  assert.deepEqual(wrong, []);
});

Deno.test("original-design.md names only TLA+ properties that exist, and models that check them", async () => {
  const section = DESIGN_MAP.split(" ## ").find((text) => text.startsWith("The eight TLA+"))!;
  const spec = await Deno.readTextFile(`${ROOT}spec/WalrusProperties.tla`);
  for (const [, property] of section.matchAll(/`([A-Z][a-z]\w+)`/g)) {
    assert.ok(spec.includes(`\n${property} ==`), `${property} is not defined`);
  }
  const rows = [...section.matchAll(/\| `(\w+)` \|[^|]+\| `([\w/]+\.cfg)` \|/g)];
  assert.equal(rows.length, 8);
  for (const [, property, model] of rows) {
    const words = (await Deno.readTextFile(`${ROOT}${model}`)).split(/\s+/);
    assert.ok(words.includes(property!), `${model} does not check ${property}`);
  }
});

Deno.test("Links between documents lead somewhere", async () => {
  const broken: string[] = [];
  for (const [path, text] of TEXTS) {
    for (const [, file, title] of text.matchAll(/\]\((?!https?:)([^)\s#]*)#?([^)\s]*)\)/g)) {
      const target = file === "" ? path : normalizePath(`${dirname(path)}/${file}`);
      const isThere = await Deno.stat(`${ROOT}${target}`).then(() => true, () => false);
      if (isThere && (title === "" || titlesIn(TEXTS.get(target) ?? "").includes(title!))) continue;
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

Deno.test("blocksOf() rejects unknown info strings", () => {
  for (const info of ["sh not-run", "sh runby: x", "text file", "sh terminal", "ts output"]) {
    assert.throws(() => blocksOf(`\`\`\`${info}\nx\n\`\`\`\n`), /info string/, info);
  }
  assert.deepEqual(blocksOf("```sh\na\n```\n\n```ts ignore\nb\n```\n").map(({ kind }) => kind), [
    "run",
    "other",
  ]);
});
