/**
 * Finds circles of imports. To understand one file in a circle, one has to read all, and the order in which they run
 * depends on which one is imported first.
 *
 * Imports of types count, too. To resolve a circle, move the type that both files need to the lower one, or to a third.
 * The only exceptions between files are {@link BACK_REFERENCES}. Between folders there are none.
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
 * Types that their file's own dependencies may import, by file, each with its reason. They describe objects that call
 * each other, so no moved type resolves the circle: only an interface that repeats the class would.
 */
const BACK_REFERENCES: Readonly<Record<string, readonly string[]>> = {
  // The state applies each family of commands by a function in another file, which reads and changes that state.
  "server/metadata/state.ts": ["MetadataState"],
  // Each commit cycle may start a checkpoint, and a checkpoint waits for commit cycles.
  "storage/writing/group_commit.ts": ["GroupCommit"],
  // The writer sends batches through its replica streams, which report each acknowledgement to the writer.
  "server/replication/leader/segment_writer.ts": ["SegmentWriter"],
  // It owns the queues of a partition. They and their background jobs commit their changes through it.
  "server/features/queues/partition_queues.ts": ["PartitionQueues"],
  // A key index scans records with `KeyScan`, which also searches the indexes of a table.
  "server/features/compaction/key_lookup/key_index.ts": ["KeyIndex", "KeyLocation"],
  // It creates the access object of each connection, which asks it for users and tokens.
  "server/auth/access_control.ts": ["AccessControl", "AccessControlParts"],
  // A simulated drive opens a disk for each process, which reads and writes the drive.
  "tests/sim/world/sim_drive.ts": ["InFlightWrite", "SimDrive"],
};

/** Finds circles between files, and between folders. Tests are not checked. */
export function checkImportCircles(files: readonly SourceFile[]): Violation[] {
  const sources = files.filter(({ path }) => !isTestCode(path));
  const imports = sources.flatMap(importsOf);
  const counted = imports.filter((each) => !isBackReference(each));
  const between = imports.map(({ from, to }) => ({ from: folderOf(from), to: folderOf(to) }))
    .filter(({ from, to }) => from !== to);
  return [
    ...circlesOf(graphOf(counted)).map((circle) => violation("no-import-circle", circle)),
    ...circlesOf(graphOf(between))
      .map((circle) => violation("no-folder-circle", circle)),
  ];
}

function isBackReference({ to, types }: Import): boolean {
  return types?.every((name) => BACK_REFERENCES[to]?.includes(name)) ?? false;
}

function violation(rule: string, circle: readonly string[]): Violation {
  const message = `Circular imports: ${[...circle, circle[0]].join(" → ")}`;
  return { rule, path: circle[0]!, line: 0, message };
}

/** Relative imports and re-exports of other source files. */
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

/** Finds at least one circle in each group of nodes that can reach each other. */
function circlesOf(graph: Graph): string[][] {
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
