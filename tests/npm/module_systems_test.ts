/** The packages load in Jest, from CommonJS and in bundles, and pass the usual package linters. */

import assert from "node:assert/strict";
import { buildNpmPackages, LIBRARY_PACKAGE } from "../../packaging/npm/mod.ts";
import { makeCertificates } from "../cluster/certificates.ts";
import { Project } from "./project.ts";

const TOOLS =
  "jest@30.5.2 vitest@3.2.4 sinon@21.0.0 esbuild@0.28.2 publint@0.3.25 @arethetypeswrong/cli@0.18.5";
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
  const entry = await log.readNext("t", { checkpoint: true });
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
  await project.run("jest a.test");
});

/**
 * By framework: the file and the command of a test, and how it installs and removes fake timers.
 */
const FAKE_TIMERS = {
  Jest: {
    file: "fake.test.js",
    command: "jest fake",
    setUp: "",
    install: "jest.useFakeTimers()",
    restore: "jest.useRealTimers()",
  },
  Vitest: {
    file: "fake.vitest.test.mjs",
    command: "vitest run fake.vitest",
    setUp: 'import { test, vi } from "vitest"',
    install: "vi.useFakeTimers()",
    restore: "vi.useRealTimers()",
  },
  Sinon: {
    file: "sinon.cjs",
    command: "node sinon.cjs",
    setUp: 'const { test } = require("node:test"), sinon = require("sinon")',
    // Node.js's own sockets hang if `nextTick` is fake.
    install: `sinon.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "setInterval",
      "clearInterval", "setImmediate", "Date", "hrtime", "performance", "queueMicrotask"] })`,
    restore: "sinon.restore()",
  },
  "node:test": {
    file: "mock.cjs",
    command: "node mock.cjs",
    setUp: 'const { mock, test } = require("node:test")',
    install: "mock.timers.enable()",
    restore: "mock.timers.reset()",
  },
};

for (const [name, { command, file, install, restore, setUp }] of Object.entries(FAKE_TIMERS)) {
  Deno.test(`A node, the client and the log run under the fake timers of ${name}`, async () => {
    const imports = importsAs((each, from) =>
      file.endsWith(".mjs")
        ? `import { ${each} } from "${from}"`
        : `const { ${each} } = require("${from}")`
    );
    // The shared log outlives the fake timers. Its large entry needs a new data file.
    const test = `test("runs", ${name === "Jest" ? "" : "{ timeout: 120000 }, "}async () => {
      const log = await Walrus.open({ dataDir: "shared-" + process.pid, fsync: { ms: 5 } });
      const work = async () => {
        await log.appendForTopic("t", new Uint8Array(3e6));
        await log.batchAppendForTopic("t", []);
        for (let i = 0; i < 50; i++) await log.appendForTopic("t", "a").then(() => log.readNext("t", { checkpoint: true }));
      };
      ${install}; await work(); await use(); ${restore}; await work(); await log.close();
    }${name === "Jest" ? ", 120000" : ""})`;
    project.write(file, `${setUp}; ${imports}; ${USE}; ${test}`);
    await project.run(command);
    if (!file.endsWith(".cjs")) return;
    // These two also replace `node:timers`, so the package can't get at the real timers.
    const late = `test("runs", { timeout: 120000 }, use)`;
    project.write(file, `${setUp}; ${install}; ${imports}; ${restore}; ${USE}; ${late}`);
    await project.run(command);
  });
}

for (const [flags, file] of [["", "bundle.js"], ["--format=esm", "bundle.mjs"]]) {
  Deno.test(`esbuild's ${file} runs a node, the client and the log`, async () => {
    const imports = importsAs((name, from) => `import { ${name} } from "${from}"`);
    project.write("app.js", `${imports}; ${USE}; use().then(console.log)`);
    await project.run(`esbuild app.js --bundle --platform=node ${flags} --outfile=${file}`);
    assert.equal(await project.run(`node ${file}`), '{"n":1}');
  });
}

Deno.test("TLS on Node.js survives the fallback to the other IP version", async () => {
  const { authority, certificate, key } = await makeCertificates(project.folder);
  project.write(
    "fallback.cjs",
    `const { NodeNetwork } = require("${LIBRARY_PACKAGE}/client");
    const read = (path) => require("node:fs").readFileSync(path, "utf8");
    const server = require("node:tls").createServer({ cert: read("${certificate}"), key: read("${key}") });
    server.listen(0, "127.0.0.1", async () => {
      const address = { host: "db.invalid", ip: "::1", fallbackIp: "127.0.0.1", port: server.address().port };
      const network = new NodeNetwork({ authority: read("${authority}") });
      await network.connect(address, { timeoutMs: 60000 }).catch((error) => console.log(error.message));
      process.exit();
    });`,
  );
  // The handshake gets as far as the check of the name.
  assert.match(await project.run("node fallback.cjs"), /does not match certificate/);
});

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
