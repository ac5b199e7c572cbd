import assert from "node:assert/strict";
import { cpSync, existsSync } from "node:fs";
import ts from "../tools/typescript.ts";
import { buildShim } from "../../ffi/mod.ts";
import { buildNpmPackages, LIBRARY_PACKAGE } from "../../packaging/npm/mod.ts";
import { ROOT } from "../../packaging/tools.ts";
import { blocksIn, Project } from "./project.ts";
import { withBrowser } from "../console/browser.ts";

const RUNTIMES = { Node: "node", Deno: `${Deno.execPath()} run -q -A` } as const;
const TOOLS = "typescript@7.1.2 @types/node@20.19.43";
const TSC = "tsc --strict --module nodenext --target es2022 --lib esnext --types node";
const SERVE = "walrus serve --dev --client-port 0";
const NPX_SERVE = `npx --no ${SERVE}`;
const READY = /Ready in .* clients=(\S+) /;
const LOG = `log.js ${LIBRARY_PACKAGE}`;

const project: Readonly<Project> = new Project(Deno.makeTempDirSync({ prefix: "walrus_npm_" }));

Deno.test.beforeAll(async () => {
  project.write("package.json", '{ "type": "module" }');
  assert.equal(await project.run("node -p 'typeof Deno'"), "undefined", "node is not Deno");
  await build("first");
  await project.run(`npm install --ignore-scripts --no-audit ./first/*.tgz ${TOOLS}`);
  cpSync(`${import.meta.dirname}/programs`, project.folder, { recursive: true });
});
Deno.test.beforeEach(async () => {
  await project.run("rm -rf log walrus-data");
});
Deno.test.afterAll(() => Deno.remove(project.folder, { recursive: true }));

async function build(folder: string): Promise<void> {
  const shim = await buildShim();
  assert(shim.ok);
  const shims = { [Deno.build.arch]: shim.path };
  await buildNpmPackages({ outputDir: `${project.folder}/${folder}`, shims });
}

/**
 * Returns a page's first program, with imports from the package, and the output that the page shows
 * for it.
 */
function exampleIn(page: string): { source: string; output: string | undefined } {
  const blocks = blocksIn(page);
  const index = blocks.findIndex(({ language }) => language === "ts");
  return {
    source: blocks[index]!.text.replace(/"\.(\/client)?\/mod\.ts"/, `"${LIBRARY_PACKAGE}$1"`),
    output: blocks.slice(index).find(({ kind }) => kind === "output")?.text.trim(),
  };
}

/** Type-checks a program and the package's declarations, and writes `example.js`. */
async function compile(source: string): Promise<void> {
  project.write("example.ts", source);
  await project.run(`${TSC} example.ts`);
}

Deno.test("Two builds of the npm packages are identical, whatever the umask", async () => {
  const umask = Deno.umask(0o077);
  await build("second").finally(() => Deno.umask(umask));
  await project.run("diff -r first second");
});

Deno.test("The library has the shim's source, and no tests or server", async () => {
  const names = await project.run(`cd node_modules/${LIBRARY_PACKAGE}; find .`);
  assert.match(names, /ffi\/shim\.c/);
  assert.doesNotMatch(names, /_test|\/(tests|server)\//);
});

Deno.test("tsc rejects arguments of the wrong type", async () => {
  const source = `import { Walrus } from "${LIBRARY_PACKAGE}";
    import { WalrusClient } from "${LIBRARY_PACKAGE}/client";
    Walrus.open({ dataDir: 1 });
    WalrusClient.connect(true);`;
  await assert.rejects(compile(source), /example\.ts\(3,.*example\.ts\(4,/s);
});

Deno.test("TypeScript 5 finds the declarations from a CommonJS project", () => {
  for (const name of [LIBRARY_PACKAGE, `${LIBRARY_PACKAGE}/client`]) {
    // TypeScript 6 has another default.
    const options = { moduleResolution: ts.ModuleResolutionKind.Node10 };
    const found = ts.resolveModuleName(name, `${project.folder}/example.ts`, options, ts.sys);
    assert.equal(found.resolvedModule?.extension, ".d.ts", name);
  }
});

Deno.test("The polyfills cover the functions that the storage engine uses and Node 20 lacks", async () => {
  const tsc = TSC.replace("esnext", "es2023,es2024.string,esnext.disposable").replace(
    "nodenext",
    "preserve",
  );
  const errors = await project.run(
    `${tsc} --noEmit --allowImportingTsExtensions "${ROOT}mod.ts" || true`,
  );
  const polyfills = Deno.readTextFileSync(`${ROOT}packaging/npm/files/polyfills.js`);
  const namesIn = (text: string, pattern: RegExp) =>
    new Set(text.matchAll(pattern).map((match) => match[1]));
  assert.deepEqual(
    namesIn(errors, /\/storage\/.*Property '(\w+)' does not exist/g),
    namesIn(polyfills, /^provide\(\w+, "(\w+)"/gm),
  );
});

for (const [name, runtime] of Object.entries(RUNTIMES)) {
  const example = `${runtime} ${name === "Deno" ? "--check example.ts" : "example.js"}`;

  Deno.test(`The log example runs on ${name}`, async () => {
    const { output, source } = exampleIn("docs/guides/embedding.md");
    await compile(source);
    assert.equal(await project.run(`${example}; ${example}; rm -r walrus-data`), output);
  });

  Deno.test(`The client example runs on ${name}`, async () => {
    await using node = project.start(SERVE);
    const { output, source } = exampleIn("docs/guides/typescript-client.md");
    await compile(source.replace("127.0.0.1:8080", await node.waitFor(READY)));
    assert.equal(await project.run(example), output);
    await compile(source.replace(":8080", ":1"));
    await assert.rejects(project.run(example), /ConnectError: Can't connect to 127\.0\.0\.1:1/);
  });

  Deno.test(`A log on ${name} excludes both runtimes, and keeps its entries after SIGKILL`, async () => {
    await using writer = project.start(`${runtime} ${LOG} Infinity`);
    await writer.waitFor(/acked 500\n/);
    Deno.kill(writer.pid, "SIGSTOP");
    for (const before of ["true", "rm -f log/LOCK"]) {
      for (const other of Object.values(RUNTIMES)) {
        await assert.rejects(
          project.run(`${before}; ${other} ${LOG} 0`),
          /in use by another process/,
        );
      }
    }
    Deno.kill(writer.pid, "SIGKILL");
    await writer.ended();
    const acked = writer.output.match(/acked/g)!.length;
    for (const other of Object.values(RUNTIMES)) {
      const found = Number((await project.run(`${other} ${LOG} 0`)).replace("found ", ""));
      assert(found === acked || found === acked + 1, `found ${found} of ${acked} entries`);
    }
  });
}

Deno.test("The order example passes its test on both runtimes, and its page is live on Node", async () => {
  cpSync(`${ROOT}examples/orders`, `${project.folder}/orders`, { recursive: true });
  await project.run(`${TSC} --rewriteRelativeImportExtensions orders/*.ts`);
  assert.match(await project.run("node --test orders/orders_test.js"), /pass 1/);
  assert.match(await project.run(`${Deno.execPath()} test -A orders/orders_test.js`), /1 passed/);
  const probe = Deno.listen({ port: 0 });
  probe.close();
  await using shop = project.start(`env PORT=${probe.addr.port} node orders/main.js`);
  const address = await shop.waitFor(/Shop: (\S+)\n/);
  await withBrowser(async (browser) => {
    const page = await browser.open(address);
    for (const [item, state] of [["herring", "paid"], ["iceberg", "failed"]] as const) {
      await page.getByRole("button", { name: item }).click();
      await page.getByText(`${item}: ${state}`).waitFor();
    }
    Deno.kill(-shop.pid, "SIGINT");
    assert.equal(await shop.ended(), 0);
  });
});

Deno.test("A log on Node syncs before each acknowledgement", async () => {
  const trace = await project.run(
    `strace -f -o trace -e fdatasync,pwrite64,write node ${LOG} 5 >/dev/null; cat trace`,
  );
  const appends = trace.split(/write\(1, /).slice(1, -1);
  assert.equal(appends.length, 5);
  for (const calls of appends) assert.match(calls, /pwrite64[^]*fdatasync.*= 0/);
});

Deno.test("A log on Node evicts the page cache when it recovers", async () => {
  await using writer = project.start(`node ${LOG} Infinity`);
  await writer.waitFor(/acked 5\n/);
  Deno.kill(writer.pid, "SIGKILL");
  await writer.ended();
  assert.match(
    await project.run(`strace -f -e /fadvise node ${LOG} 0 2>&1`),
    /POSIX_FADV_DONTNEED/,
  );
});

Deno.test("npx starts nodes on free ports, and the README's commands work", async () => {
  await using node = project.start(NPX_SERVE);
  await using other = project.start(NPX_SERVE);
  const address = await node.waitFor(READY);
  assert.notEqual(await other.waitFor(READY), address);
  assert.doesNotMatch(node.output, /failed to load the shim/);
  const blocks = blocksIn("README.md");
  const index = blocks.findIndex(({ kind }) => kind === "output");
  const commands = blocks[index - 1]!.text.replaceAll(/^npx .* task -q/gm, "walrus");
  const output = await project.run(`export WALRUS_ADDR=${address}\n${commands}`);
  assert.equal(output, blocks[index]!.text.trim());
  assert.match(
    await (await fetch(`http://${address}`, { headers: { accept: "text/html" } })).text(),
    /<html/,
  );
});

Deno.test("npx returns the program's exit code", async () => {
  assert.equal(await project.run("npx --no walrus serve --unknown || echo $?"), "2");
});

Deno.test("The launcher hides the variables of other programs from Deno", async () => {
  const variables = 'NODE_OPTIONS="--require koffi" DENO_V8_FLAGS=--unknown';
  assert.match(await project.run(`${variables} npx --no walrus version`), /^walrus /);
});

Deno.test("SIGUSR1 opens no debugger in the launcher or in the node", async () => {
  await using node = project.start(SERVE);
  const address = await node.waitFor(READY);
  await project.run(`sleep 1; kill -USR1 ${node.pid} $(pgrep -P ${node.pid}); sleep 1`);
  await assert.rejects(fetch("http://127.0.0.1:9229/json"));
  await project.run(`walrus cli --addr ${address} nodes`);
});

// Bash replaces itself with the launcher. Debian's sh does not.
for (const command of [SERVE, NPX_SERVE, `npx --script-shell=bash --no ${SERVE}`]) {
  for (const signal of ["SIGINT", "SIGTERM", "SIGKILL"] as const) {
    Deno.test(`${command} stops gracefully and leaves no orphan after ${signal}`, async () => {
      await using node = project.start(command);
      await node.waitFor(READY);
      // A terminal sends Ctrl-C to the whole process group.
      Deno.kill(signal === "SIGINT" ? -node.pid : node.pid, signal);
      const status = await node.ended();
      if (command === SERVE) assert.equal(status, signal === "SIGKILL" ? signal : 0);
      assert.match(node.output, /Stopping \(SIG/);
      assert.doesNotMatch(node.output, /Forced exit/);
      assert(!existsSync(await node.waitFor(/dataDir=(\S+)/)), `${status}\n${node.output}`);
    });
  }
}

Deno.test("A Kafka client uses only the address that the guide's start_process.js returns", async () => {
  const file = "start_process.js";
  const { text } = blocksIn("docs/guides/frameworks.md").find(({ detail }) => detail === file)!;
  project.write(
    file,
    `${text}
      const { address, stop } = await startWalrus();
      process.once("SIGTERM", stop);
      console.log("started at", address);`,
  );
  await using program = project.start(`node ${file}`);
  const address = await program.waitFor(/started at (\S+)\n/);
  const kcat = `kcat -b ${address}`;
  assert.deepEqual(JSON.parse(await project.run(`${kcat} -LJ`)).brokers, [{
    id: 1,
    name: address,
  }]);
  await project.run(`echo hello | ${kcat} -P -t logs`);
  assert.equal(await project.run(`${kcat} -G tests -o beginning -c 1 logs`), "hello");
  Deno.kill(program.pid, "SIGTERM");
  assert.equal(await program.ended(), 0);
});
