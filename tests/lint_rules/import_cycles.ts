/**
 * Finds import cycles. To understand one file in a cycle, a reader must read all of them, and their
 * evaluation order depends on which one is imported first.
 *
 * Type-only imports count, too. To break a cycle, move the shared type to the lower file or to a
 * third one. The only exceptions between files are {@link BACK_REFERENCES}. There are no exceptions
 * between directories, but `server/metadata/` and its subfolders count as one: they are one state.
 *
 * @module
 */

import {
  folderOf,
  isTestCode,
  normalizePath,
  type SourceFile,
  type Violation,
} from "./source_tree.ts";

type Graph = ReadonlyMap<string, ReadonlySet<string>>;

interface Import {
  from: string;
  to: string;
  /** The imported names, if all of them are types. Otherwise `null`. */
  types: readonly string[] | null;
}

/**
 * By file: the types that its own dependencies may import, each with the reason. These objects call
 * each other, so moving a type can't break the cycle. Only an interface that duplicates the class
 * could.
 */
const BACK_REFERENCES: Readonly<Record<string, readonly string[]>> = {
  // The state delegates each family of commands to a function in another file, which reads and
  // modifies that state.
  "server/metadata/state.ts": ["MetadataState"],
  // The writer sends batches through its replica streams, which report each acknowledgement to the
  // writer.
  "server/replication/leader/segment_writer.ts": ["SegmentWriter"],
  // It creates each connection's access object, which calls back to look up users and tokens.
  "server/auth/access_control.ts": ["AccessControl", "AccessControlDeps"],
  // A simulated drive opens a disk for each process, which reads and writes the drive.
  "tests/sim/world/sim_drive.ts": ["InFlightWrite", "SimDrive"],
};

/** Finds cycles between files and between directories. Tests are not checked. */
export function checkImportCycles(files: readonly SourceFile[]): Violation[] {
  const sources = files.filter(({ path }) => !isTestCode(path));
  const imports = sources.flatMap(importsOf);
  const counted = imports.filter((each) => !isBackReference(each));
  const between = imports.map(({ from, to }) => ({ from: partOf(from), to: partOf(to) }))
    .filter(({ from, to }) => from !== to);
  return [
    ...cyclesOf(graphOf(counted)).map((circle) => violation("no-import-cycle", circle)),
    ...cyclesOf(graphOf(between))
      .map((circle) => violation("no-directory-cycle", circle)),
  ];
}

function partOf(path: string): string {
  return path.startsWith("server/metadata/") ? "server/metadata" : folderOf(path);
}

function isBackReference({ to, types }: Import): boolean {
  return types?.every((name) => BACK_REFERENCES[to]?.includes(name)) ?? false;
}

function violation(rule: string, circle: readonly string[]): Violation {
  const message = `Import cycle: ${[...circle, circle[0]].join(" → ")}`;
  return { rule, path: circle[0]!, line: 0, message };
}

/** Returns a file's relative imports and re-exports of other source files. */
function importsOf({ path, text }: SourceFile): Import[] {
  const code = text.replace(/\/\*[\s\S]*?\*\//g, "");
  const statements = /^(?:import|export)\s+(type\s+)?([^"';]*?)\s*(?:from\s*)?"(\.{1,2}\/[^"]+)"/gm;
  return [...code.matchAll(statements)].map(([, type, clause, specifier]) => {
    const names = /\{([\s\S]*)\}/.exec(clause!)?.[1]?.split(",").map((name) => name.trim())
      .filter((name) => name !== "");
    const areTypes = type !== undefined || names?.every((name) => name.startsWith("type "));
    const types = areTypes && names ? names.map((name) => name.replace(/^type /, "")) : null;
    const to = normalizePath(`${folderOf(path)}/${specifier}`);
    return { from: path, to, types };
  }).filter(({ to }) => /\.tsx?$/.test(to) && !isTestCode(to));
}

function graphOf(edges: readonly { from: string; to: string }[]): Graph {
  const graph = new Map<string, Set<string>>();
  for (const { from, to } of edges) graph.set(from, (graph.get(from) ?? new Set()).add(to));
  return graph;
}

/** Finds at least one cycle in each strongly connected component. */
function cyclesOf(graph: Graph): string[][] {
  const circles: string[][] = [];
  const done = new Set<string>();
  const path: string[] = [];
  const visit = (node: string) => {
    const at = path.indexOf(node);
    if (at >= 0) circles.push(path.slice(at));
    if (at >= 0 || done.has(node)) return;
    path.push(node);
    for (const next of graph.get(node) ?? []) visit(next);
    path.pop();
    done.add(node);
  };
  for (const node of graph.keys()) visit(node);
  return circles;
}
