/**
 * The packed client's heap stays flat. For another version of Node.js, put it first on the PATH.
 */

import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { buildLibraryPackage, LIBRARY_PACKAGE } from "../../packaging/npm/mod.ts";
import { startTestNode } from "../helpers/test_node.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { Project } from "./project.ts";

const STEPS = 16_000;
/** 0.4.0 leaked over 300 bytes for each poll. */
const STEP_BYTES_MAX = 60;
const RUNTIMES = {
  "Node.js": "node --expose-gc",
  Deno: `${Deno.execPath()} run -A --v8-flags=--expose-gc`,
};

for (const [name, runtime] of Object.entries(RUNTIMES)) {
  Deno.test(`Sends, polls and jobs leak no memory on ${name}`, () =>
    inFolder(async (folder) => {
      const project = new Project(folder);
      project.write("package.json", '{ "type": "module" }');
      cpSync(`${import.meta.dirname}/programs`, folder, { recursive: true });
      await buildLibraryPackage(folder);
      await project.run("npm install --ignore-scripts --no-audit --omit=optional ./*.tgz");
      await using node = await startTestNode();
      const output = await project.run(
        `${runtime} heap.js ${LIBRARY_PACKAGE} ${node.address} ${STEPS}`,
      );
      const { jobs, polls, sends } = JSON.parse(output);
      assert.ok(Math.max(jobs, polls, sends) < STEP_BYTES_MAX, output);
    }));
}
