/**
 * Follows README and the application guide as typed, without Deno, Git or a compiler on the PATH.
 */

import assert from "node:assert/strict";
import { ROOT } from "../../packaging/tools.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { blocksIn, Project } from "./project.ts";

const PROGRAMS = "node npm npx bash sh env mkdir chmod tar gzip";
const README = blocksIn("README.md");
const GUIDE = blocksIn("docs/guides/application.md");
/** Each program, what it prints, and whether it then needs Ctrl-C. */
const STEPS = [
  ["send.mjs", /offset/, false],
  ["mail.mjs", /ada.*web/, true],
  ["checkout.mjs", /(accepted[^]*){3}/, true],
  ["charge.mjs", /rejected/, true],
  ["dead.mjs", /negative amount/, false],
  ["remind.mjs", /^delayed \d+\n\[ .done. \]/, false],
  ["status.mjs", /accepted/, false],
] as const;

for (
  const [run, test] of [["node", "node --test"], ["npx deno -A", "npx deno test -A --no-check"]]
) {
  Deno.test(`README's node and the application guide's steps run with ${run}`, () =>
    inFolder(async (folder) => {
      await new Project(folder).run(`mkdir bin walrus
        for name in ${PROGRAMS}; do ln -s "$(command -v $name)" bin; done
        (cd "${ROOT}"; git ls-files -co --exclude-standard | tar -cT -) | tar -xC walrus`);
      const clone = new Project(`${folder}/walrus`, `${folder}/bin`);
      const shop = new Project(`${folder}/shop`, `${folder}/bin`);
      await using node = clone.start(README[0]!.text);
      await node.waitFor(/Ready in/);
      const install = GUIDE.find(({ text }) => text.includes("npm install"))!.text;
      await clone.run(install);
      for (const { detail, kind, text } of GUIDE) {
        if (kind === "file") shop.write(detail, text);
      }
      for (const [file, output, isLoop] of STEPS) {
        await using program = shop.start(`${run} ${file}`);
        await program.waitFor(output);
        if (isLoop) Deno.kill(-program.pid, "SIGINT");
        const status = await program.ended();
        // npx ends with the signal, whatever its program does.
        if (!isLoop || run === "node") assert.equal(status, 0, program.output);
        assert.doesNotMatch(program.output, /Error/);
      }
      assert.match(await shop.run(`${test} shop.test.mjs`), /pass 1|1 passed/);
      Deno.kill(-node.pid, "SIGINT");
      await node.ended();
      assert.doesNotMatch(node.output, /Forced exit|Download/);
    }));
}
