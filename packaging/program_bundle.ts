/**
 * Bundles the program into self-contained JavaScript files.
 *
 * @module
 */

import type { BuildInfo } from "../cli/common/version.ts";
import { type WorkerName, WORKERS } from "../cli/workers/mod.ts";
import { loadConsole } from "../console/mod.ts";
import { BuildError, DIST, firstLine, run } from "./tools.ts";

const BUNDLE_TIMEOUT_MS = 120_000;
/** File in the build directory that holds the console's assets. */
const CONSOLE = "console.json";
const WORKER_NAMES = Object.keys(WORKERS) as readonly WorkerName[];

/** One file of the bundled program. */
export interface ProgramFile {
  name: string;
  text: string;
}

/**
 * Bundles the program. The first file is the entry point, and loads the others on demand, so
 * `walrus cli --help` doesn't load the server.
 *
 * @param build Build information for `walrus version`.
 * @param options `shimBeside` is the file name of the io_uring shim in the program's directory.
 */
export async function bundleProgram(
  build: BuildInfo,
  options: { shimBeside?: string } = {},
): Promise<ProgramFile[]> {
  const folder = `${DIST}/build`;
  const output = `${folder}/bundle`;
  await Deno.mkdir(folder, { recursive: true });
  await Deno.remove(output, { recursive: true }).catch(() => {});
  await writeConsole(`${folder}/${CONSOLE}`);
  await Deno.writeTextFile(`${folder}/walrus.ts`, entryText(build, options.shimBeside));
  for (const name of WORKER_NAMES) await writeWorker(folder, name);
  await bundle(["--code-splitting", "--outdir", output, `${folder}/walrus.ts`]);
  return await readProgram(output);
}

async function bundle(args: readonly string[]): Promise<void> {
  const bundled = await run(Deno.execPath(), {
    args: ["bundle", "-q", "--frozen", "--platform=deno", ...args],
    timeoutMs: BUNDLE_TIMEOUT_MS,
  });
  if (!bundled.success) {
    throw new BuildError(`Failed to bundle the program: ${firstLine(bundled.stderr)}`);
  }
}

/** Writes a worker's bundled source as a JSON string, so that the main bundle can embed it. */
async function writeWorker(folder: string, name: WorkerName): Promise<void> {
  await bundle(["-o", `${folder}/worker.js`, WORKERS[name].href]);
  // CommonJS packages need `require` for Node's modules. It can't be created for a worker's `blob:`
  // URL.
  const text = withoutPaths(await Deno.readTextFile(`${folder}/worker.js`))
    .replace("createRequire(import.meta.url)", 'createRequire("/")');
  mustBeSelfContained(text);
  await Deno.writeTextFile(`${folder}/${name}.json`, JSON.stringify({ text }));
}

function withoutPaths(text: string): string {
  return text.replaceAll(/(?:\.\.\/)+[^"\n]*?\/npm\/[^/"\n]+\//g, "npm/");
}

function entryText(build: BuildInfo, shimBeside: string | undefined): string {
  const lines = [
    `import { start } from "../../cli/mod.ts";`,
    `const decode = ([name, text]) => [name, Uint8Array.fromBase64(text)];`,
    `const loadConsole = async () => {`,
    `  const { default: texts } = await import("./${CONSOLE}", { with: { type: "json" } });`,
    `  return Object.fromEntries(Object.entries(texts).map(decode));`,
    `};`,
    `const workers = {`,
    ...WORKER_NAMES.map((name) =>
      `  ${name}: () => import("./${name}.json", { with: { type: "json" } }),`
    ),
    `};`,
    `const addresses = {};`,
    `const worker = async (name) => {`,
    `  const { default: { text } } = await workers[name]();`,
    `  return addresses[name] ??= URL.createObjectURL(new Blob([text], { type: "text/javascript" }));`,
    `};`,
  ];
  if (shimBeside !== undefined) {
    // Without a copy in memory, the runtime tries one in `TMPDIR`. If that fails too, a node warns.
    lines.push(
      `import { copyLibraryToMemory } from "../../ffi/memory_library.ts";`,
      `const shim = import.meta.dirname + ${JSON.stringify(`/${shimBeside}`)};`,
      `Deno.env.set("WALRUS_SHIM", copyLibraryToMemory(shim) ?? shim);`,
    );
  }
  lines.push(
    `const build = ${JSON.stringify(build)};`,
    `Deno.exit(await start(Deno.args, { build, loadConsole, worker }));`,
  );
  return lines.map((line) => `${line}\n`).join("");
}

/** Writes the console's files as Base64 strings, so that the bundle can embed them. */
async function writeConsole(path: string): Promise<void> {
  const files = Object.entries(await loadConsole());
  const texts = Object.fromEntries(files.map(([name, bytes]) => [name, bytes.toBase64()]));
  await Deno.writeTextFile(path, JSON.stringify(texts));
}

/**
 * Reads the bundler's output. The bundler puts hashes into file names and local paths into
 * comments. Both are normalized here, so that the build is reproducible.
 */
async function readProgram(folder: string): Promise<ProgramFile[]> {
  const names = new Map([["walrus.js", "walrus.js"]]);
  const files: ProgramFile[] = [];
  for (const [path, name] of names) {
    const text = withoutPaths(await Deno.readTextFile(`${folder}/${path}`))
      .replaceAll(
        /\b(from |import |import\()"\.\/([^"]+-[0-9A-Z]{8}\.js)"/g,
        (_, start: string, next: string) => {
          if (!names.has(next)) names.set(next, `part${names.size}.js`);
          return `${start}"./${names.get(next)}"`;
        },
      );
    mustBeSelfContained(text);
    files.push({ name, text });
  }
  return files;
}

/**
 * Checks that the bundle loads no external file, since the executable has none.
 * @throws {BuildError}
 */
function mustBeSelfContained(text: string): void {
  const code = text.replaceAll(/^\s*\*.*$/gm, ""); // ignore examples in comments
  const inside = String.raw`(?:node:|\.\/part\d+\.js")`;
  const outside = new RegExp(
    String
      .raw`\bimport\(\s*["'](?!${inside})[^"']+["']|\bnew Worker\((?!address\b)|\bfrom "(?!${inside})[./]|\b__require\("(?!node:)[^"]+"`,
  ).exec(code);
  if (outside !== null) {
    throw new BuildError(`The bundle is incomplete. It loads an external file: ${outside[0]}`);
  }
}
