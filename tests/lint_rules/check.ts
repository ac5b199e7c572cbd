/**
 * Runs all of the project's lint rules on a source tree.
 *
 * @module
 */

/// <reference lib="deno.unstable" />

import { fileRules } from "./file_rules.ts";
import { checkImportCycles } from "./import_cycles.ts";
import {
  folderOf,
  isTestCode,
  normalizePath,
  type SourceFile,
  type Violation,
} from "./source_tree.ts";

/** Maximum number of lines in a source file. */
export const FILE_LINES_MAX = 1000;

/**
 * Runs every rule on every file. It works only under `deno test`, because Deno's parser is
 * unavailable elsewhere.
 */
export function checkTree(files: readonly SourceFile[]): Violation[] {
  const sources = files.filter(({ path }) => isSource(path));
  return [
    ...sources.flatMap(checkFile),
    ...sources.flatMap(checkLength),
    ...checkModFiles(sources),
    ...checkImportCycles(sources),
    ...checkUnusedFiles(files),
    ...checkCitations(files),
    ...checkTasks(files),
    ...checkTaskNames(files),
    ...files.flatMap(checkHostSpecificText),
  ];
}

function isSource(path: string): boolean {
  return /\.tsx?$/.test(path);
}

function checkFile(file: SourceFile): Violation[] {
  return Deno.lint.runPlugin(fileRules as Deno.lint.Plugin, file.path, file.text)
    .map(({ id, message, range }) => ({
      rule: id.replace("walrus/", ""),
      path: file.path,
      line: file.text.slice(0, range[0]).split("\n").length,
      message,
    }));
}

function checkLength({ path, text }: SourceFile): Violation[] {
  const lines = text.trimEnd().split("\n").length;
  if (lines <= FILE_LINES_MAX) return [];
  const message =
    `The file has ${lines} lines, and the limit is ${FILE_LINES_MAX}: split it by concept.`;
  return [{ rule: "file-length", path, line: 0, message }];
}

/** Checks that every source directory has a `mod.ts`, except for those of tests and scripts. */
function checkModFiles(sources: readonly SourceFile[]): Violation[] {
  const folders = new Set(
    sources.filter(({ path }) => !/_test\.ts$/.test(path)).map(({ path }) => folderOf(path)),
  );
  folders.delete("");
  const paths = new Set(sources.map(({ path }) => path));
  return [...folders]
    .filter((folder) =>
      !/^(tests|spec|bench|tools)(\/|$)/.test(folder) && !paths.has(`${folder}/mod.ts`)
    )
    .map((folder) => ({
      rule: "require-mod-ts",
      path: folder,
      line: 0,
      message: "The directory has no mod.ts.",
    }));
}

/**
 * Checks that every file is reachable from main.ts, mod.ts, a test, a deno.json task, or a
 * documented command.
 */
function checkUnusedFiles(files: readonly SourceFile[]): Violation[] {
  const byPath = new Map(files.map((file) => [file.path, file]));
  const reached = new Set<string>();
  const visit = (path: string) => {
    const file = byPath.get(path);
    if (file === undefined || reached.has(path)) return;
    reached.add(path);
    for (const specifier of localSpecifiers(file.text)) {
      visit(normalizePath(`${folderOf(path)}/${specifier}`));
    }
  };
  const tasks = taskFiles(byPath.get("deno.json")?.text);
  for (const path of ["main.ts", "mod.ts", ...tasks, ...documentedPrograms(files)]) visit(path);
  for (const { path } of files) if (/_test\.ts$/.test(path)) visit(path);
  return files
    .filter(({ path }) => isSource(path) && !path.endsWith(".d.ts") && !reached.has(path))
    .map(({ path }) => ({
      rule: "no-unused-file",
      path,
      line: 0,
      message:
        "The file is unused: no program or test imports it, and no task or document runs it.",
    }));
}

/** Returns the programs that documents or the Dockerfile run, as in `deno run -A x/main.ts`. */
function documentedPrograms(files: readonly SourceFile[]): string[] {
  return files.filter(({ path }) => path.endsWith(".md") || path === "Dockerfile").flatMap((
    { text },
  ) => [...text.matchAll(/\bdeno run -A ([\w/.-]+\.ts)\b/g)].map((match) => match[1]!));
}

/**
 * Returns the relative specifiers in imports, exports, `import()` and
 * `new URL(…, import.meta.url)`.
 */
function localSpecifiers(text: string): string[] {
  const imports = /(?:\bfrom|\bimport|\bimport\()\s*["'](\.{1,2}\/[^"']+\.tsx?)["']/g;
  const urls = /\bnew URL\(\s*["']([^"':]+\.tsx?)["'],\s*import\.meta\.url/g;
  return [...text.matchAll(imports), ...text.matchAll(urls)].map((match) => match[1]!);
}

/** Returns the files that tasks run, or that the import map names. */
function taskFiles(denoJson: string | undefined): string[] {
  if (denoJson === undefined) return [];
  const { imports, tasks } = JSON.parse(denoJson);
  return [...JSON.stringify({ imports, tasks }).matchAll(/[\w./-]+\.ts\b/g)].map((match) =>
    normalizePath(match[0])
  );
}

function checkTasks(files: readonly SourceFile[]): Violation[] {
  const paths = new Set(files.map(({ path }) => path));
  return taskFiles(files.find(({ path }) => path === "deno.json")?.text)
    .filter((path) => !paths.has(path))
    .map((path) => ({
      rule: "task-file-exists",
      path: "deno.json",
      line: 0,
      message: `A task runs ${path}, which doesn't exist.`,
    }));
}

/** Placeholder names, and files that the reader of a document creates. */
const EXAMPLE_FILES: readonly string[] = ["snake_case.ts", "x_test.ts", "example.ts"];

/**
 * Checks that the files cited in comments and documents exist. A citation is a path or a path
 * suffix.
 */
function checkCitations(files: readonly SourceFile[]): Violation[] {
  const known = new Set(EXAMPLE_FILES);
  for (const { path } of files) {
    const parts = path.split("/");
    for (let i = 0; i < parts.length; i++) known.add(parts.slice(i).join("/"));
  }
  const found: Violation[] = [];
  for (const { path, text } of files) {
    if (!/\.(tsx?|md)$/.test(path) || path.startsWith("tests/lint_rules")) continue;
    const prose = path.endsWith(".md") ? [text] : text.match(COMMENTS) ?? [];
    for (const cited of prose.flatMap((part) => part.match(CITED_FILE) ?? [])) {
      // A code block with the info string `file: NAME` creates that file.
      if (known.has(cited) || text.includes(` file: ${cited}\n`)) continue;
      const line = text.slice(0, text.indexOf(cited)).split("\n").length;
      const message = `The cited file ${cited} doesn't exist.`;
      found.push({ rule: "cited-file-exists", path, line, message });
    }
  }
  return found;
}

const COMMENTS = /\/\*[\s\S]*?\*\/|(?<=^|\s)\/\/.*$/gm;
const CITED_FILE = /(?<![\w/.:*-])(?:[\w-]+\/)*[\w-]+\.(?:tsx?|md|tla)(?![\w/-]|\.\w)/g;

/** Checks that every task cited as `deno task x` exists. */
function checkTaskNames(files: readonly SourceFile[]): Violation[] {
  const denoJson = files.find(({ path }) => path === "deno.json")?.text;
  if (denoJson === undefined) return [];
  const names = Object.keys(JSON.parse(denoJson).tasks ?? {});
  return files.filter(({ path }) => !path.startsWith("tests/lint_rules")).flatMap((file) =>
    [...file.text.matchAll(/(?:\bdeno(?:@[\d.]+)?|\[@\]\}") task ([a-z]+(?:[:_-][a-z]+)*)/g)]
      .filter((match) => !names.includes(match[1]!))
      .map((match) => ({
        rule: "task-exists",
        path: file.path,
        line: file.text.slice(0, match.index).split("\n").length,
        message: `deno.json has no task ${match[1]}.`,
      }))
  );
}

/** Text that is specific to the author's host. */
const HOST_SPECIFIC_TEXT: readonly (readonly [RegExp, string])[] = [
  [/(?<![\w.~$}])\/(?:root|work\/main)\//, "a host-specific path"],
  [/\bregistry\.(?:npmjs|yarnpkg)\b/, "the host name of a package registry"],
];

function checkHostSpecificText({ path, text }: SourceFile): Violation[] {
  const found: Violation[] = [];
  for (const [pattern, what] of HOST_SPECIFIC_TEXT) {
    const match = pattern.exec(text);
    if (match === null || (isTestCode(path) && path.startsWith("tests/lint_rules"))) continue;
    const line = text.slice(0, match.index).split("\n").length;
    found.push({
      rule: "no-host-specific-text",
      path,
      line,
      message: `The file contains ${what}: ${match[0]}`,
    });
  }
  return found;
}
