/**
 * Loads the source files into memory, so that the rules can also run on test fixtures.
 *
 * @module
 */

/** One text file of the repository. */
export interface SourceFile {
  /** The path relative to the repository root, with forward slashes. */
  path: string;
  text: string;
}

/** One violation of a rule. */
export interface Violation {
  rule: string;
  path: string;
  /** The 1-based line number, or 0 if the violation applies to the whole file or directory. */
  line: number;
  message: string;
}

const SKIPPED_FOLDERS: readonly string[] = [
  ".git",
  ".cache",
  "coverage",
  "data",
  "dist",
  "node_modules",
];
const BUILD_OUTPUT = "ffi/build";
/** Larger files are assumed to be data, and are skipped. */
const TEXT_BYTES_MAX = 1024 * 1024;

/** Returns all text files under `root`, sorted by path. */
export async function readSourceTree(root: string): Promise<SourceFile[]> {
  const files: SourceFile[] = [];
  const visit = async (folder: string) => {
    for await (const entry of Deno.readDir(`${root}/${folder}`)) {
      const path = folder === "" ? entry.name : `${folder}/${entry.name}`;
      if (entry.isDirectory) {
        if (!SKIPPED_FOLDERS.includes(entry.name) && path !== BUILD_OUTPUT) await visit(path);
      } else if (entry.isFile && path !== ".git") { // in a worktree, .git contains the repository's path
        const text = await readText(`${root}/${path}`);
        if (text !== undefined) files.push({ path, text });
      }
    }
  };
  await visit("");
  return files.sort((a, b) => a.path < b.path ? -1 : 1);
}

async function readText(path: string): Promise<string | undefined> {
  const { size } = await Deno.stat(path);
  if (size > TEXT_BYTES_MAX) return undefined;
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(await Deno.readFile(path));
  } catch (error) {
    if (error instanceof TypeError) return undefined; // not text
    throw error;
  }
}

/** Turns `a/b/../c.ts` into `a/c.ts`. */
export function normalizePath(path: string): string {
  const parts: string[] = [];
  for (const part of path.split("/")) {
    if (part === "..") parts.pop();
    else if (part !== "." && part !== "") parts.push(part);
  }
  return parts.join("/");
}

/** Returns the directory of a file, or "" for the root. */
export function folderOf(path: string): string {
  return path.includes("/") ? path.slice(0, path.lastIndexOf("/")) : "";
}

/** Whether the file is a test, a benchmark, or one of their helpers. */
export function isTestCode(path: string): boolean {
  if (/_test\.ts$/.test(path) || path.startsWith("bench/")) return true;
  // The simulated world is checked like the real one.
  return path.startsWith("tests/") && !path.startsWith("tests/sim/world/");
}
