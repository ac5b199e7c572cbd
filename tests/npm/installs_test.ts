/**
 * Follows the installation page with the newest version of each package manager, outside the
 * checkout, and without Deno or a compiler on the PATH.
 */

import assert from "node:assert/strict";
import process from "node:process";
import { buildNpmPackages } from "../../packaging/npm/mod.ts";
import { ROOT } from "../../packaging/tools.ts";
import { blocksIn, Project } from "./project.ts";

const PAGE = "docs/operating/install.md";
const PROGRAMS = "node git bash sh env mkdir chmod tar gzip basename dirname sed uname";
const NEWEST = `node-linux-${process.arch}@24 npm@12 pnpm@latest @yarnpkg/cli-dist@4 bun@latest`;
/** `row` is the manager's row in the page's table, and `tools` the directory that contains it. */
const MANAGERS = [
  { name: "npm 11", row: "npm", tools: "npm11", walrus: "npx --no walrus", node: "node" },
  { name: "npm 12", row: "npm", tools: "newest", walrus: "npx --no walrus", node: "node" },
  { name: "pnpm", row: "pnpm", tools: "newest", walrus: "pnpm walrus", node: "node" },
  { name: "Yarn 4", row: "Yarn 4", tools: "newest", walrus: "yarn walrus", node: "yarn node" },
  { name: "Bun", row: "Bun", tools: "newest", walrus: "bun run walrus", node: "bun" },
] as const;
const READY = /Ready in .* clients=(\S+)/;
const APP = `
  import { Walrus } from "@walrus/walrus";
  import { WalrusClient } from "@walrus/walrus/client";
  import { startWalrus } from "@walrus/walrus/testing";
  const node = await startWalrus();
  const client = await WalrusClient.connect(node.address);
  const log = await Walrus.open({ dataDir: "log" });
  await client.put("t", "hello");
  await log.appendForTopic("t", await client.get("t"));
  console.log(new TextDecoder().decode(await log.readNext("t", { checkpoint: true })));
  for (const each of [log, client]) await each.close();
  await node.stop();`;

const root: Readonly<Project> = new Project(Deno.makeTempDirSync({ prefix: "walrus_npm_" }));
const FILES = `${root.folder}/packages/*.tgz`;
const FILE_URL = `git+file://${root.folder}/walrus`;

Deno.test.beforeAll(async () => {
  await root.run(`mkdir bin walrus npm11 newest
    for name in ${PROGRAMS}; do ln -s "$(command -v $name)" bin; done
    echo '{ "allowScripts": { "bun": true, "pnpm": true } }' >newest/package.json
    npm install --prefix npm11 npm@11; npm install --prefix newest ${NEWEST}
    (cd "${ROOT}"; git ls-files -co --exclude-standard | tar -cT -) | tar -xC walrus
    cd walrus; git init -q; git add .; git -c user.name=a -c user.email=a@example.com commit -qm a`);
  await buildNpmPackages({ outputDir: `${root.folder}/packages`, shims: {} });
  Deno.env.set("YARN_NPM_REGISTRY_SERVER", await root.run("npm config get registry"));
  Deno.env.set("YARN_ENABLE_TELEMETRY", "0");
});
Deno.test.afterAll(() => Deno.remove(root.folder, { recursive: true }));

function makeProject(tools: string): Project {
  const path = `${root.folder}/${tools}/node_modules/.bin:${root.folder}/bin`;
  const project = new Project(Deno.makeTempDirSync({ dir: root.folder }), path);
  project.write("package.json", '{ "name": "shop" }');
  project.write("app.mjs", APP);
  return project;
}

/** Applies the setting in a row of the page's table, and returns the row's two commands. */
function followRow(
  project: Project,
  { row, url }: { row: string; url: string },
): { fromGit: string; fromFiles: string } {
  const line = Deno.readTextFileSync(ROOT + PAGE).split("\n").find((each) =>
    each.startsWith(`| ${row} `)
  )!;
  const [fromGit, fromFiles, file, setting] = line.match(/(?<=[ |]`)[^`]+/g)!
    .map((code) => code.replace("URL", url).replace("FILES", FILES));
  if (file !== undefined) project.write(file, `${setting}\n`);
  return { fromGit: fromGit!, fromFiles: fromFiles! };
}

/** Returns the page's command that starts with `start`. */
function commandOf(start: string): string {
  return blocksIn(PAGE).flatMap(({ text }) => text.split("\n"))
    .find((line) => line.startsWith(start))!.replace(/git\+[^\s"]+/, FILE_URL);
}

/** Starts a node, stores a message and reads it, and stops the process that started the node. */
async function assertServes(project: Project, walrus: string): Promise<void> {
  await project.run(`${walrus} version`);
  await using node = project.start(`${walrus} serve --dev --client-port 0`);
  const cli = `${walrus} cli --addr ${await node.waitFor(READY)}`;
  assert.match(await project.run(`${cli} put t hello; ${cli} get t`), /^hello$/m);
  Deno.kill(node.pid, "SIGTERM");
  await node.ended();
  assert.match(node.output, /Stopping \(SIGTERM/);
}

for (const { name, node, row, tools, walrus } of MANAGERS) {
  const assertWorks = async (project: Project) => {
    await assertServes(project, walrus);
    assert.equal(await project.run(`${node} app.mjs`), "hello");
  };

  Deno.test(`${name} installs the npm packages`, async () => {
    const project = makeProject(tools);
    await project.run(followRow(project, { row, url: FILE_URL }).fromFiles);
    await assertWorks(project);
  });

  Deno.test(`${name} installs from Git, or Walrus says that scripts are disabled`, async () => {
    const project = makeProject(tools);
    if (name === "Yarn 4") {
      // Yarn accepts no file URL. It builds a package from Git although scripts are disabled.
      const probe = Deno.listen({ hostname: "127.0.0.1", port: 0 });
      probe.close();
      await using daemon = root.start(
        `git daemon --verbose --export-all --base-path=. --listen=127.0.0.1 --port=${probe.addr.port}`,
      );
      await daemon.waitFor(/Ready/);
      const url = `git://127.0.0.1:${probe.addr.port}/walrus`;
      await project.run(followRow(project, { row, url }).fromGit);
    } else {
      const { fromGit } = followRow(project, { row, url: FILE_URL });
      await project.run(`${fromGit.replace(" --trust", "")} --ignore-scripts`);
      for (const command of [`${walrus} version`, `${node} app.mjs`]) {
        await assert.rejects(project.run(command), /^\w+: Walrus is not built.*--trust/m);
      }
      await project.run(`${row.toLowerCase()} remove @walrus/walrus; ${fromGit}`);
    }
    await assertWorks(project);
  });
}

Deno.test("npx 12 starts a node from Git", async () => {
  await assertServes(makeProject("newest"), commandOf("npx").replace(/ serve$/, ""));
});

Deno.test("Without the runtime, the command and startWalrus() name the remedy", async () => {
  const project = makeProject("newest");
  await project.run(`npm install --omit=optional ${FILES}`);
  const remedy = /^walrus: The Deno runtime is missing .*: npm install --include=optional$/m;
  assert.equal((await project.run("! walrus version 2>&1")).replace(remedy, ""), "");
  await assert.rejects(project.run("node app.mjs"), remedy);
  await project.run("npm install --include=optional");
  assert.equal(await project.run("node app.mjs"), "hello");
});

Deno.test("deno install makes a command that starts a node", async () => {
  await root.run(`cd walrus; DENO_INSTALL_ROOT=../deno ${commandOf("deno install")}`);
  await assertServes(new Project(root.folder), "deno/bin/walrus");
});
