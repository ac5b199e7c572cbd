/**
 * Stages the npm packages and packs them. `npm pack` fixes the order, owners and times, so the
 * tarballs are reproducible.
 *
 * @module
 */

import { readdirSync } from "node:fs";
import { cp, rm } from "node:fs/promises";
import { resolve } from "node:path";
import { commitOfSource, VERSION } from "../../cli/common/version.ts";
import config from "../../deno.json" with { type: "json" };
import repositoryManifest from "../../package.json" with { type: "json" };
import { exclusively } from "../executable.ts";
import { makeNotice } from "../notice.ts";
import { bundleProgram } from "../program_bundle.ts";
import { DENO_PINNED, DIST, mustRun, ROOT } from "../tools.ts";
import { addCommonJs } from "./common_js.ts";
import { transpileLibrary } from "./transpile.ts";

/** Name of the package with the client and the embedded log. */
export const LIBRARY_PACKAGE: string = config.name;
/** Name of the package with the `walrus` command. */
export const SERVER_PACKAGE: string = config.name.replace(/[^/]+$/, "server");

const TIMEOUT_MS = 120_000;
const FILES = `${ROOT}packaging/npm/files`;
const STAGING = `${DIST}/build/npm`;

/** Paths of prebuilt shims for Linux. On other platforms, the server uses the file backend. */
type Shims = Partial<Record<"x86_64" | "aarch64", string>>;

/**
 * Returns the paths of the tarballs: the library, then the server.
 * @throws {BuildError} if npm is missing.
 */
export async function buildNpmPackages(
  { outputDir, shims }: { outputDir: string; shims: Shims },
): Promise<string[]> {
  const library = await buildLibraryPackage(outputDir);
  return [library, await exclusively(() => pack(() => stageServer(shims), outputDir))];
}

/** Builds only the library, and returns the path of its tarball. */
export function buildLibraryPackage(outputDir: string): Promise<string> {
  return exclusively(() => pack(stageLibrary, outputDir));
}

/**
 * Builds both packages into `dist/git`, where the repository's `package.json` expects them. The
 * server lies where the library's `startWalrus` finds it. That file lists `deno` as optional,
 * because Deno would otherwise download that package for each clone.
 */
export function buildForGitInstall(shims: Shims): Promise<void> {
  return exclusively(async () => {
    // npm and pnpm ask for this build twice in one install.
    const stamp = `${DIST}/git/COMMIT`;
    const commit = await commitOfSource();
    const built = await Deno.readTextFile(stamp).catch(() => null);
    if (built === commit && !commit.endsWith("+changes")) return;
    await rm(`${DIST}/git`, { recursive: true, force: true });
    await stageWith(stageLibrary);
    await cp(STAGING, `${DIST}/git`, { recursive: true });
    await stageWith(() => stageServer(shims));
    await cp(STAGING, `${DIST}/git/walrus_server`, { recursive: true });
    await Deno.writeTextFile(stamp, commit);
  });
}

/** Writes a package's files to {@link STAGING}, and returns its own fields of `package.json`. */
type Stage = () => Promise<{ name: string }>;

async function pack(stage: Stage, outputDir: string): Promise<string> {
  await stageWith(stage);
  await Deno.mkdir(outputDir, { recursive: true });
  const name = await inStaging("npm", ["pack", "--pack-destination", resolve(outputDir)]);
  return resolve(outputDir, name.trim());
}

async function stageWith(stage: Stage): Promise<void> {
  await rm(STAGING, { recursive: true, force: true });
  await Deno.mkdir(STAGING, { recursive: true });
  const common = {
    version: VERSION,
    license: config.license,
    type: "module",
    ...repositoryField(),
  };
  const manifest = { ...await stage(), ...common, engines: { node: ">=20.5" } };
  await Deno.writeTextFile(`${STAGING}/package.json`, `${JSON.stringify(manifest, null, 2)}\n`);
  for (const name of ["LICENSE", "README.md"]) {
    await Deno.copyFile(ROOT + name, `${STAGING}/${name}`);
  }
  // npm keeps the modes, which depend on the umask.
  await inStaging("chmod", ["-R", "u=rwX,go=rX", "."]);
}

/**
 * Returns the `repository` field in a GitHub workflow. npm's trusted publishing rejects a package
 * that doesn't name the repository whose workflow publishes it.
 */
function repositoryField(): { repository?: { type: string; url: string } } {
  const server = Deno.env.get("GITHUB_SERVER_URL");
  const name = Deno.env.get("GITHUB_REPOSITORY");
  return server && name ? { repository: { type: "git", url: `git+${server}/${name}.git` } } : {};
}

async function stageLibrary() {
  await transpileLibrary(STAGING);
  const shimSources = readdirSync(`${ROOT}ffi`).filter((name) => name.endsWith(".c"));
  for (const path of ["CHANGELOG.md", ...shimSources.map((name) => `ffi/${name}`)]) {
    await Deno.copyFile(ROOT + path, `${STAGING}/${path}`);
  }
  await Deno.copyFile(`${FILES}/polyfills.js`, `${STAGING}/polyfills.js`);
  const entry = `${STAGING}/mod.js`;
  await Deno.writeTextFile(entry, `import "./polyfills.js";\n${await Deno.readTextFile(entry)}`);
  return {
    name: LIBRARY_PACKAGE,
    description: "The Walrus client and embedded log, for Node.js and Deno",
    ...await addCommonJs(STAGING),
    // See `world/real/node_ffi.ts`.
    optionalDependencies: { koffi: repositoryManifest.optionalDependencies.koffi },
  };
}

async function stageServer(shims: Shims) {
  const program = await bundleProgram({ form: "npm", commit: await commitOfSource() });
  for (const { name, text } of [...program, { name: "NOTICE", text: await makeNotice() }]) {
    await Deno.writeTextFile(`${STAGING}/${name}`, text);
  }
  for (const name of ["launcher.js", "deno_entry.js"]) {
    await Deno.copyFile(`${FILES}/${name}`, `${STAGING}/${name}`);
  }
  for (const [arch, path] of Object.entries(shims)) {
    await Deno.copyFile(path, `${STAGING}/walrus_shim_linux_${arch}.so`);
  }
  return {
    name: SERVER_PACKAGE,
    description: "The Walrus server, a Kafka-compatible log, for development and tests",
    bin: { walrus: "launcher.js" },
    // Yarn would keep the package in a ZIP file, which Deno can't read.
    preferUnplugged: true,
    dependencies: { deno: DENO_PINNED },
  };
}

function inStaging(command: string, args: string[]): Promise<string> {
  return mustRun(command, { args, cwd: STAGING, timeoutMs: TIMEOUT_MS });
}
