import assert from "node:assert/strict";
import { inFolder } from "../../helpers/world/mod.ts";
import { SeedProcess } from "./seed_process.ts";

/** A stand-in for the simulation. Its digest identifies the process. */
const PROGRAM = `
  import { createInterface } from "node:readline";
  for await (const line of createInterface({ input: process.stdin })) {
    const { seed } = JSON.parse(line);
    while (seed === 1);
    if (seed === 2) await new Promise(() => {});
    if (seed === 3) throw new Error("out of luck");
    console.log(JSON.stringify({ digest: Deno.pid, problems: seed === 4 ? ["lost"] : [] }));
  }`;

function writeProgram(folder: string): string {
  Deno.writeTextFileSync(`${folder}/program.js`, PROGRAM);
  return `${folder}/program.js`;
}

Deno.test("SeedProcess names a seed that loops or waits forever", () =>
  inFolder(async (folder) => {
    await using process = new SeedProcess({ program: writeProgram(folder), secondsMax: 1 });
    for (const seed of [1, 2]) {
      const expected = new RegExp(`--seed=${seed} --scenario aging --trace\ndid not end`);
      await assert.rejects(process.mustPass({ seed, scenario: "aging" }), expected);
    }
  }));

Deno.test("SeedProcess names a seed that fails, and replaces its process only if it has died", () =>
  inFolder(async (folder) => {
    await using process = new SeedProcess({ program: writeProgram(folder) });
    const run = (seed: number) => process.mustPass({ seed, scenario: null });
    const { digest } = await run(0);
    await assert.rejects(run(4), /--seed=4 --trace\nlost/);
    assert.equal((await run(0)).digest, digest);
    await assert.rejects(run(3), /--seed=3 --trace\nits process ended with 1: .*out of luck/s);
    assert.notEqual((await run(0)).digest, digest);
  }));
