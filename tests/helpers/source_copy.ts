/**
 * Copies the source code and edits the copy, for planted bugs and for the next build.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { existsSync, readFileSync } from "node:fs";
import { dirname } from "node:path";

/** The files and directories that `main.ts` needs. */
export const PROGRAM_PATHS: readonly string[] = [
  ...[
    "world",
    "ffi",
    "storage",
    "raft",
    "wire",
    "client",
    "server",
    "console",
    "cli",
    "docs/operating",
  ],
  ...["main.ts", "deno.json", "deno.lock"],
];

/** Replaces a string that occurs exactly once in a file. */
export interface Edit {
  readonly file: string;
  readonly from: string;
  readonly to: string;
}

/** Options of {@link copySource}. */
export interface CopyOptions {
  /** The root of the copy. */
  readonly to: string;
  /** Files and directories, relative to the root. */
  readonly paths: readonly string[];
  readonly edits?: readonly Edit[];
}

/**
 * Creates or updates a copy. Only changed files are written, each atomically, so several processes
 * may update one copy.
 *
 * @throws {Error} if an edit no longer applies.
 */
export function copySource(root: string, { edits = [], paths, to }: CopyOptions): void {
  const files = paths.flatMap((path) => filesIn(root, path));
  const stale = edits.find(({ file }) => !files.includes(file));
  if (stale !== undefined) throw new Error(`${stale.file}, which an edit changes, is not copied`);
  for (const file of files) {
    const source = readFileSync(`${root}/${file}`);
    const target = `${to}/${file}`;
    const bytes = edits.filter((edit) => edit.file === file).reduce<Buffer>(applyEdit, source);
    if (existsSync(target) && bytes.equals(readFileSync(target))) continue;
    Deno.mkdirSync(dirname(target), { recursive: true });
    Deno.writeFileSync(`${target}.${Deno.pid}`, bytes);
    Deno.renameSync(`${target}.${Deno.pid}`, target);
  }
}

function applyEdit(source: Buffer, { file, from, to }: Edit): Buffer {
  const parts = source.toString().split(from);
  if (parts.length === 2) return Buffer.from(parts.join(to));
  throw new Error(`${file} has ${parts.length - 1} times the text that an edit replaces: ${from}`);
}

function filesIn(root: string, path: string): string[] {
  if (/^ffi\/build$|\/node_modules$/.test(path)) return [];
  if (Deno.statSync(`${root}/${path}`).isFile) return [path];
  return [...Deno.readDirSync(`${root}/${path}`)]
    .flatMap(({ name }) => filesIn(root, `${path}/${name}`));
}
