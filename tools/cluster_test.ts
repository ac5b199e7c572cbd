import { match, strictEqual } from "node:assert/strict";
import { fileURLToPath } from "node:url";

const CONFIG = fileURLToPath(new URL("../deno.json", import.meta.url));

/** Runs a task's script, and returns its exit code and output. */
async function run(file: string, ...args: string[]): Promise<[number, string]> {
  const script = fileURLToPath(new URL(file, import.meta.url));
  const { code, stderr, stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-q", "-A", "--config", CONFIG, script, ...args],
    env: { DENO_NO_UPDATE_CHECK: "1" },
    stdin: "null",
  }).output();
  return [code, new TextDecoder().decode(code === 0 ? stdout : stderr)];
}

Deno.test("deno task cluster and demo print their usage, and start nothing for an invalid argument", async () => {
  for (const file of ["cluster.ts", "demo.ts"]) {
    const [code, said] = await run(file, "--help");
    strictEqual(code, 0);
    match(said, /^Usage: deno task/);
  }
  const [code, said] = await run("cluster.ts", "--nodes", "5");
  strictEqual(code, 2);
  match(said, /It has no options/);
});
