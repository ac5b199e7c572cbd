import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { BENCHMARKS } from "./benchmarks.ts";

async function run(...args: string[]): Promise<{ code: number; text: string }> {
  const main = fileURLToPath(new URL("main.ts", import.meta.url));
  const { code, stderr, stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-q", "-A", main, ...args],
  }).output();
  return { code, text: new TextDecoder().decode(code === 0 ? stdout : stderr) };
}

Deno.test("deno task benchmarks prints a benchmark's help, and lists all benchmarks for an unknown name", async () => {
  const help = await run("groups", "--help");
  assert.equal(help.code, 0);
  assert.match(help.text, /^`deno task benchmarks groups[ `]/);
  const unknown = await run("nothing");
  assert.equal(unknown.code, 2);
  for (const name of Object.keys(BENCHMARKS)) assert.ok(unknown.text.includes(`  ${name} `), name);
});

Deno.test("The module comment of each benchmark contains its command", () => {
  for (const [name, { program }] of Object.entries(BENCHMARKS)) {
    const [comment] = Deno.readTextFileSync(program).split("@module");
    assert.match(comment!, new RegExp(`deno task benchmarks ${name}[ \`]`));
  }
});
