import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { checkImportCycles } from "./lint_rules/import_cycles.ts";
import {
  checkTree,
  FILE_LINES_MAX,
  readSourceTree,
  type SourceFile,
  staleFieldReads,
} from "./lint_rules/mod.ts";

Deno.test("The repository passes its lint rules", async () => {
  const files = await readSourceTree(fileURLToPath(new URL("..", import.meta.url)));
  assert.ok(files.length > 50, "the files were found");
  const violations = checkTree(files);
  const lines = violations.map(({ rule, path, line, message }) =>
    `${path}:${line} [${rule}] ${message}`
  );
  lines.push(...files.filter(({ path }) => /\.tsx?$/.test(path)).flatMap(staleFieldReads));
  assert.equal(lines.join("\n"), "", `${lines.length} violations`);
});

const DOC = "/** A file that is planted by a test. @module */\n";

/** Fixture files that violate no rule. */
const HEALTHY: readonly SourceFile[] = [
  { path: "deno.json", text: '{"tasks":{"x":"deno run packaging/task.ts"}}' },
  { path: "main.ts", text: `${DOC}import "./cli/mod.ts";\nDeno.exit(0);\n` },
  { path: "mod.ts", text: `${DOC}export * from "./storage/mod.ts";\n` },
  { path: "packaging/mod.ts", text: `${DOC}export const LIMIT = 5;\n` },
  { path: "packaging/task.ts", text: `${DOC}import "./mod.ts";\nconsole.log(Date.now());\n` },
  { path: "world/mod.ts", text: `${DOC}export type Clock = { nowMs(): number };\n` },
  { path: "world/real/mod.ts", text: `${DOC}export const now = () => performance.now();\n` },
  { path: "storage/mod.ts", text: `${DOC}import "../world/mod.ts";\nexport * from "./log.ts";\n` },
  { path: "storage/log.ts", text: `${DOC}export const LIMIT = 5;\n` },
  { path: "storage/child.ts", text: `${DOC}export const LIMIT = 5;\n` },
  { path: "storage/url_test.ts", text: 'new URL("child.ts", import.meta.url);\n' },
  { path: "storage/log_test.ts", text: 'import "./log.ts";\nlet n = 0;\nn += Date.now();\n' },
  { path: "server/mod.ts", text: `${DOC}import "../storage/mod.ts";\n` },
  {
    path: "cli/mod.ts",
    text: `${DOC}import "../server/mod.ts";\nimport "../world/real/mod.ts";\n`,
  },
];

/** Returns the valid fixture with one file replaced or added. */
function plant(path: string, text: string): SourceFile[] {
  return [...HEALTHY.filter((file) => file.path !== path), { path, text }];
}

function rulesBroken(files: readonly SourceFile[]): string[] {
  return checkTree(files).map(({ rule, path }) => `${rule} ${path}`);
}

Deno.test("Lint rules accept valid files", () => {
  assert.deepEqual(checkTree(HEALTHY), []);
});

Deno.test("A comment has at most 100 columns", () => {
  const brokenAt = (columns: number) =>
    rulesBroken(plant("storage/log.ts", `${DOC}${"// ".padEnd(columns, "x")}\nexport {};\n`));
  assert.deepEqual(brokenAt(100), []);
  assert.deepEqual(brokenAt(101), ["comment-width storage/log.ts"]);
});

const IN_A_CORE = [
  "export const f = () => Date.now();",
  "export const f = () => new Date();",
  "export const f = () => performance.now();",
  "export const f = () => Math.random();",
  "export const f = () => setTimeout(() => {}, 1);",
  "export const f = (later = setInterval) => later;",
  "export const f = () => crypto.randomUUID();",
  "export const f = () => AbortSignal.timeout(1);",
  'export const f = () => Deno.env.get("X");',
  "export const f = () => globalThis;",
  "export const f = () => process.exit();",
  'export const f = () => fetch("x");',
  'import "node:fs";',
  'export * from "node:timers";',
  'export const f = () => import("node:net");',
  "export type File = Deno.FsFile;",
];

for (const code of IN_A_CORE) {
  Deno.test(`Lint rules forbid in deterministic code: ${code}`, () => {
    assert.deepEqual(rulesBroken(plant("storage/log.ts", `${DOC}${code}\n`)), [
      "no-ambient-io storage/log.ts",
    ]);
  });
}

Deno.test("Lint rules allow members that are named like globals", () => {
  const code = "export const f = (x: { Deno: number; fetch(): void }, ms: number) => " +
    "[x.Deno, x.fetch(), new Date(ms), { process: 1 }];";
  assert.deepEqual(rulesBroken(plant("storage/log.ts", `${DOC}${code}\n`)), []);
});

Deno.test("Lint rules detect an unbounded read of a segment's log", () => {
  for (const call of ["log.read(0)", "x.#log!.read(0)", "x.lastControl()", "x.readFromOffset(0)"]) {
    const text = `${DOC}export class A { #log; f(log, x) { return ${call}; } }\n`;
    assert.deepEqual(rulesBroken(plant("server/mod.ts", text)), [
      "bounded-log-reads server/mod.ts",
    ]);
  }
});

Deno.test("Lint rules detect a hand-written backoff", () => {
  const rulesOf = (code: string) =>
    rulesBroken(
      plant("server/mod.ts", `${DOC}export class A { #waitMs; f(waitMs, attempt) { ${code}; } }\n`),
    );
  const doubled = [
    "waitMs = Math.min(2 * waitMs, 100)",
    "this.#waitMs = Math.min(100, this.#waitMs * 2)",
    "waitMs *= 2",
    "return 50 * 2 ** attempt",
    "return 50 * 2 ** (this.failures - 1)",
  ];
  for (const code of doubled) assert.deepEqual(rulesOf(code), ["one-backoff server/mod.ts"], code);
  assert.deepEqual(rulesOf("this.#waitMs = 2 * waitMs"), []);
});

Deno.test("Lint rules detect silent integer truncation", () => {
  const rulesOf = (code: string) =>
    rulesBroken(
      plant("storage/log.ts", `${DOC}export const f = (v: any, n: number) => ${code};\n`),
    );
  const silent = [
    "v.setUint32(0, n, true)",
    "v.view.setInt16(0, Math.floor(n))",
    "n >>> 0",
    "n | 0",
    "~~n",
    "v[1] = n >>> 8",
    "new Uint32Array(n)",
    '({ read: { parameters: ["buffer", "u32"] } })',
  ];
  for (const code of silent) {
    assert.deepEqual(rulesOf(code), ["no-silent-truncation storage/log.ts"], code);
  }
  for (const code of ["v.setUint32(0, asU32(n))", "v.setUint16(0, 0)", "n >>> 1", "wrapU32(n)"]) {
    assert.deepEqual(rulesOf(code), [], code);
  }
});

Deno.test("Lint rules detect deterministic code that imports world/real", () => {
  const text = `${DOC}import "../world/real/mod.ts";\n`;
  assert.deepEqual(rulesBroken(plant("server/mod.ts", text)), [
    "no-ambient-io server/mod.ts",
  ]);
});

Deno.test("Lint rules detect all forms of imports from a higher layer", () => {
  const upward = [
    'import "../server/mod.ts";',
    'import type { X } from "../server/mod.ts";',
    'export * from "../server/mod.ts";',
    'export { x } from "../cli/mod.ts";',
    'export const f = () => import("../server/mod.ts");',
    'import "../main.ts";',
  ];
  for (const code of upward) {
    // Some of these imports also form a cycle.
    const [first] = rulesBroken(plant("storage/log.ts", `${DOC}${code}\n`));
    assert.equal(first, "no-import-up storage/log.ts", code);
  }
});

Deno.test("Lint rules keep features out of the controller", () => {
  const code = `${DOC}import "../features/queues/mod.ts";\n`;
  const [first] = rulesBroken(plant("server/controller/append.ts", code));
  assert.equal(first, "no-import-up server/controller/append.ts");
});

Deno.test("Lint rules detect module-level state", () => {
  const stateful = [
    "let count = 0;",
    "export let count = 0;",
    "var count = 0;",
    "const cache = new Map<string, number>();",
    "const list: string[] = [];",
    "export const table = {};",
    "const buffer = new Uint8Array(10);",
    "export class Counter { static count = 0; }",
  ];
  for (const code of stateful) {
    const broken = rulesBroken(plant("storage/log.ts", `${DOC}${code}\n`));
    assert.deepEqual(broken, ["no-module-state storage/log.ts"], code);
  }
  const stateless = [
    "const EMPTY = new Uint8Array(0);",
    "const encoder = new TextEncoder();",
    'const NAMES: ReadonlySet<string> = new Set(["a"]);',
    'const LEVELS = ["debug"] as const;',
    "export class Limits { static readonly max = 5; }",
    "export function f() { let n = 0; const m = new Map(); return [n++, m]; }",
  ];
  for (const code of stateless) {
    assert.deepEqual(rulesBroken(plant("storage/log.ts", `${DOC}${code}\n`)), [], code);
  }
});

Deno.test("Lint rules detect files without a module comment", () => {
  for (const head of ["", "// A line.\n", "/** No tag. */\n", "/** @module */\n"]) {
    const text = `${head}export const LIMIT = 5;\n`;
    assert.deepEqual(rulesBroken(plant("storage/log.ts", text)), ["module-doc storage/log.ts"]);
  }
});

Deno.test("Lint rules detect files that are too long", () => {
  const fill = (lines: number) => DOC + "// A line.\n".repeat(lines - 1);
  assert.deepEqual(rulesBroken(plant("storage/log.ts", fill(FILE_LINES_MAX))), []);
  assert.deepEqual(rulesBroken(plant("storage/log.ts", fill(FILE_LINES_MAX + 1))), [
    "file-length storage/log.ts",
  ]);
});

Deno.test("Lint rules detect directories without a mod.ts", () => {
  const files = [
    ...plant(
      "storage/mod.ts",
      `${DOC}import "../world/mod.ts";\nimport "./disk/file.ts";\nimport "./log.ts";\n`,
    ),
    { path: "storage/disk/file.ts", text: DOC },
  ];
  assert.deepEqual(rulesBroken(files), ["require-mod-ts storage/disk"]);
});

Deno.test("Lint rules detect import cycles, including type-only ones", () => {
  const circle = (log: string, disk: string) => [
    ...plant("storage/log.ts", `${DOC}${log}\nexport const LIMIT = 5;\n`),
    { path: "storage/disk.ts", text: `${DOC}${disk}\nexport const FILES = 5;\n` },
  ];
  const disk = 'import { LIMIT } from "./log.ts";';
  const imports = [
    'import { FILES } from "./disk.ts";',
    'export * from "./disk.ts";',
    'import type { X } from "./disk.ts";',
    'import { type X } from "./disk.ts";',
  ];
  for (const log of imports) {
    assert.deepEqual(rulesBroken(circle(log, disk)), ["no-import-cycle storage/log.ts"], log);
  }
});

Deno.test("Lint rules allow a listed back reference only as a named type import", () => {
  const cyclesWith = (names: string) =>
    checkImportCycles([
      { path: "server/metadata/state.ts", text: 'import { applyFold } from "./folds.ts";' },
      { path: "server/metadata/folds.ts", text: `import { ${names} } from "./state.ts";` },
    ]).length;
  assert.equal(cyclesWith("type MetadataState"), 0);
  assert.equal(cyclesWith("MetadataState"), 1);
  assert.equal(cyclesWith("type MetadataState, type Other"), 1);
});

Deno.test("Lint rules detect import cycles between directories, including type-only ones", () => {
  const files = [
    ...plant("storage/log.ts", `${DOC}import "./disk/mod.ts";\nexport const LIMIT = 5;\n`),
    { path: "storage/disk/mod.ts", text: `${DOC}import type { Log } from "../types.ts";\n` },
    { path: "storage/types.ts", text: DOC },
  ];
  assert.deepEqual(rulesBroken(files), ["no-directory-cycle storage"]);
});

Deno.test("Lint rules detect unused files, and files that only unused files import", () => {
  const files = [
    ...plant("storage/lonely.ts", `${DOC}import "./lonelier.ts";\n`),
    { path: "storage/lonelier.ts", text: DOC },
  ];
  assert.deepEqual(rulesBroken(files), [
    "no-unused-file storage/lonely.ts",
    "no-unused-file storage/lonelier.ts",
  ]);
});

Deno.test("Lint rules treat a file as used if a documented command runs it", () => {
  const files = [
    ...plant("storage/measure.ts", DOC),
    { path: "README.md", text: "| `deno run -A storage/measure.ts` |" },
  ];
  assert.deepEqual(rulesBroken(files), []);
});

Deno.test("Lint rules detect citations of missing files in comments and documents", () => {
  const text =
    `/** See log.ts, storage/log.ts and storage/gone.ts. @module */\nexport const X = "no.ts";\n`;
  assert.deepEqual(rulesBroken(plant("storage/log.ts", text)), [
    "cited-file-exists storage/log.ts",
  ]);
  assert.deepEqual(rulesBroken(plant("README.md", "`child.ts`, `x/child.ts`")), [
    "cited-file-exists README.md",
  ]);
});

Deno.test("Lint rules detect tasks that run a missing file", () => {
  const text =
    '{"tasks":{"x":"deno run -A packaging/task.ts","y":"deno run -A packaging/gone.ts"}}';
  assert.deepEqual(rulesBroken(plant("deno.json", text)), ["task-file-exists deno.json"]);
});

Deno.test("Lint rules detect citations of missing tasks", () => {
  const text = "Type `deno task x` or `npx -y deno@2.9.11 task y`.\n";
  assert.deepEqual(rulesBroken(plant("README.md", text)), ["task-exists README.md"]);
});

Deno.test("Lint rules detect host-specific paths and package registry hosts in any text file", () => {
  const planted = [
    `See ${"/"}root/notes.`,
    `"${"/"}work/main/x"`,
    `https:/${"/registry"}.${"npmjs"}.org/x`,
  ];
  for (const text of planted) {
    assert.deepEqual(
      rulesBroken(plant("README.md", text)),
      ["no-host-specific-text README.md"],
      text,
    );
  }
});

Deno.test("Lint rules forbid an unchecked cast without a reason", () => {
  const broken = (code: string) =>
    rulesBroken(plant("storage/log_test.ts", `import "./log.ts";\n${code}`));
  for (const code of ["f({} as unknown as Log);", "f({} as never);"]) {
    assert.deepEqual(broken(code), ["no-unchecked-cast storage/log_test.ts"]);
    assert.deepEqual(broken(`// Unchecked cast: invalid input.\n${code}`), []);
  }
  assert.deepEqual(broken("f(x as Log, y as unknown);"), []);
});

const GROWING = `class Job {
  #words = [0];
  #end = 0;
  #reserve() {
    if (this.#end === this.#words.length) this.#grow();
    return this.#end++;
  }
  #grow() {
    this.#words = [...this.#words, 0];
  }
  async add(word: number, other: Job) {
    CODE;
  }
}`;

for (
  const { code, found } of [
    { code: "this.#words[this.#reserve()] = word", found: 1 },
    { code: "this.#words[0] = this.#reserve()", found: 1 },
    { code: "this.#words.fill(this.#reserve())", found: 1 },
    { code: "this.#end += this.#reserve()", found: 1 },
    { code: "this.#end += await other.#words[0]!", found: 1 },
    { code: "const at = this.#reserve(); this.#words[at] = word", found: 0 },
    { code: "this.#end = this.#reserve()", found: 0 },
    { code: "this.#words.forEach(() => this.#reserve())", found: 0 },
    { code: "this.#words[this.#words.length - 1] = word", found: 0 },
  ]
) {
  Deno.test(`Lint rules detect ${found === 0 ? "nothing in" : "a stale field read:"} ${code}`, () => {
    const text = GROWING.replace("CODE", code);
    assert.equal(staleFieldReads({ path: "job.ts", text }).length, found);
  });
}

const IN_A_SESSION = [
  'export const f = (s: AbortSignal) => s.addEventListener("abort", f);',
  "export const f = (s: AbortSignal) => s.onabort = f;",
  "export function f(p: Promise<void>) { p.then(f); }",
  "export function f(p: Promise<void>) { void p.finally(f); }",
  "async function g() {} export function f() { g(); }",
  "export class A { async #g() {} f() { this.#g(); } }",
  'export const f = (e: any) => e.on("data", f);',
  "export const f = () => queueMicrotask(f);",
  'export const f = () => assert(false, "x");',
  "export const f = (error: Error) => wireMessage(error);",
];

for (const code of IN_A_SESSION) {
  Deno.test(`Lint rules forbid in a session: ${code}`, () => {
    const broken = rulesBroken(plant("server/protocols/mod.ts", `${DOC}${code}\n`));
    assert.ok(broken.includes("contained-requests server/protocols/mod.ts"), broken.join());
  });
}

Deno.test("Lint rules forbid an HTTP route its own rule for creating topics", () => {
  const path = "server/protocols/http/mod.ts";
  const code = 'export const f = (broker: any) => broker.describeTopic("t", { create: true });';
  assert.ok(rulesBroken(plant(path, `${DOC}${code}\n`)).includes(`contained-requests ${path}`));
});
