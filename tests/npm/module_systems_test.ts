/** The packages load in Jest, from CommonJS and in bundles, and pass the usual package linters. */

import assert from "node:assert/strict";
import { buildNpmPackages, LIBRARY_PACKAGE } from "../../packaging/npm/mod.ts";
import { Project } from "./project.ts";

const TOOLS = "jest@30.5.2 esbuild@0.28.2 publint@0.3.25 @arethetypeswrong/cli@0.18.5";
const IMPORTS = { Walrus: "", WalrusClient: "/client", startWalrus: "/testing" };
const USE = `async function use() {
  const node = await startWalrus();
  const client = await WalrusClient.connect(node.address);
  await client.produce("t", [{ key: Buffer.from("k"), value: { n: 1 } }]);
  const [message] = (await client.fetch("t", 0)).messages;
  await client.close();
  await node.stop();
  const log = await Walrus.open({ dataDir: "log-" + process.pid });
  await log.appendForTopic("t", message.json());
  const entry = await log.readNext("t");
  await log.close();
  return new TextDecoder().decode(entry);
}`;

const project: Readonly<Project> = new Project(Deno.makeTempDirSync({ prefix: "walrus_npm_" }));

function importsAs(line: (name: string, from: string) => string): string {
  return Object.entries(IMPORTS).map(([name, path]) => line(name, LIBRARY_PACKAGE + path)).join(
    ";",
  );
}

Deno.test.beforeAll(async () => {
  project.write("package.json", "{}");
  await buildNpmPackages({ outputDir: project.folder, shims: {} });
  await project.run(`npm install --ignore-scripts --no-audit ./*.tgz ${TOOLS}`);
});
Deno.test.afterAll(() => Deno.remove(project.folder, { recursive: true }));

Deno.test("Default Jest runs a node, the client and the log", async () => {
  const imports = importsAs((name, from) => `const { ${name} } = require("${from}")`);
  const test = `test("runs", () => expect(use()).resolves.toBe('{"n":1}'), 120000)`;
  project.write("a.test.js", `${imports}; ${USE}; ${test}`);
  await project.run("jest");
});

for (const [flags, file] of [["", "bundle.js"], ["--format=esm", "bundle.mjs"]]) {
  Deno.test(`esbuild's ${file} runs a node, the client and the log`, async () => {
    const imports = importsAs((name, from) => `import { ${name} } from "${from}"`);
    project.write("app.js", `${imports}; ${USE}; use().then(console.log)`);
    await project.run(`esbuild app.js --bundle --platform=node ${flags} --outfile=${file}`);
    assert.equal(await project.run(`node ${file}`), '{"n":1}');
  });
}

Deno.test("import and require return the same classes on Node.js", async () => {
  const compare = (_: string, from: string) =>
    `assert.deepEqual({ ...await import("${from}") }, { ...require("${from}") })`;
  project.write(
    "same.cjs",
    `const assert = require("node:assert/strict"); (async () => { ${importsAs(compare)} })()`,
  );
  await project.run("node same.cjs");
});

Deno.test("publint and arethetypeswrong find no problem", async () => {
  await project.run(
    "for each in *.tgz; do publint --strict $each >&2; done; attw walrus-walrus*.tgz >&2",
  );
});
