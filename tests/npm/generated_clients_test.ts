/** Generates the clients of docs/guides/frameworks.md, and runs its examples. */

import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import { startTestNode } from "../helpers/test_node.ts";
import { inFolder, testThatNeeds } from "../helpers/world/mod.ts";
import { blocksIn, Project } from "./project.ts";

const BLOCKS = blocksIn("docs/guides/frameworks.md");
const DOWNLOAD = BLOCKS.findIndex(({ text }) => text.includes("curl -fsSO"));
/** Imports each generated module, because Python compiles nothing in advance. */
const IMPORT_ALL = `python -c 'import importlib, pkgutil, walrus_client
for each in pkgutil.walk_packages(walrus_client.__path__, "walrus_client."): importlib.import_module(each.name)'`;
const EXAMPLES = [
  { language: "Go", file: "main.go", program: "go", check: "" },
  { language: "Python", file: "main.py", program: "python3", check: IMPORT_ALL },
  { language: "TypeScript", file: "main.mts", program: "npm", check: "" },
] as const;

for (const { check, file, language, program } of EXAMPLES) {
  testThatNeeds(program, "curl")(
    `A generated ${language} client produces and reads, and shows a refusal`,
    () =>
      inFolder(async (folder) => {
        await using node = await startTestNode();
        await using client = await WalrusClient.connect(node.address);
        const textAt = (index: number) =>
          BLOCKS[index]!.text.replaceAll("127.0.0.1:8080", node.address);
        const index = BLOCKS.findIndex(({ detail }) => detail === file);
        const project = new Project(folder);
        project.write(file, textAt(index));
        project.write("package.json", "{}");
        const output = await project.run([textAt(DOWNLOAD), textAt(index + 1), check].join("\n"));
        assert.match(output, new RegExp(`^"?from ${language}"?$`, "m"));
        await client.http("DELETE /v1/topics/logs");
        const lastCommand = textAt(index + 1).trim().split("\n").at(-1)!;
        const again = project.run(`PATH=$PWD/venv/bin:$PATH ${lastCommand}`);
        await assert.rejects(again, /404.*unknownTopic/);
      }),
  );
}
