import assert from "node:assert/strict";
import { cpSync, existsSync } from "node:fs";
import { buildLibraryPackage, LIBRARY_PACKAGE } from "../../packaging/npm/mod.ts";
import { startTestNode } from "../helpers/test_node.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { Project } from "./project.ts";

const LOG = `node log.js ${LIBRARY_PACKAGE}`;

Deno.test("The log and the client run on Node, and only the log requires koffi", () =>
  inFolder(async (folder) => {
    const project = new Project(folder);
    project.write("package.json", '{ "type": "module" }');
    cpSync(`${import.meta.dirname}/programs`, folder, { recursive: true });
    assert.equal(await project.run("node -p 'typeof Deno'"), "undefined", "node is not Deno");
    await buildLibraryPackage(folder);
    await project.run("npm install --ignore-scripts --no-audit --prefer-offline ./*.tgz");
    assert.equal(await project.run(`${LOG} 10 >/dev/null; ${LOG} 0`), "found 10");

    await project.run("rm -r log node_modules/koffi");
    await assert.rejects(project.run(`${LOG} 1`), /^Error: .* koffi\. Run: .*=optional$/m);
    assert(!existsSync(`${folder}/log`));
    await using node = await startTestNode();
    const output = await project.run(`node client.js ${LIBRARY_PACKAGE} ${node.address}`);
    assert.equal(output, "orders: 3 apples");
  }));
