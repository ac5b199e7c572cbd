import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { inFolder } from "../tests/helpers/world/mod.ts";
import { BENCHMARKS } from "./benchmarks.ts";

async function run(
  args: string[],
  env: Record<string, string> = {},
): Promise<{ code: number; text: string }> {
  const main = fileURLToPath(new URL("main.ts", import.meta.url));
  const { code, stderr, stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-q", "-A", main, ...args],
    env,
  }).output();
  return { code, text: new TextDecoder().decode(code === 0 ? stdout : stderr) };
}

Deno.test("deno task benchmarks prints a benchmark's help, and lists all benchmarks for an unknown name", async () => {
  const help = await run(["groups", "--help"]);
  assert.equal(help.code, 0);
  assert.match(help.text, /^`deno task benchmarks groups[ `]/);
  const unknown = await run(["nothing"]);
  assert.equal(unknown.code, 2);
  for (const name of Object.keys(BENCHMARKS)) assert.ok(unknown.text.includes(`  ${name} `), name);
});

Deno.test({
  name: "A benchmark says what to install if a program is missing or too old",
  ignore: Deno.build.os === "windows",
  fn: () =>
    inFolder(async (folder) => {
      const failureOf = async (...args: string[]) => {
        const { code, text } = await run(args, { PATH: folder });
        assert.equal(code, 1);
        assert.match(text, /^Can't run the benchmark .*\n$/);
        return text;
      };
      const installNats = (version: string) => {
        const script = `#!/bin/sh\necho nats-server: v${version}\n`;
        return Deno.writeTextFile(`${folder}/nats-server`, script, { mode: 0o755 });
      };
      assert.match(await failureOf("compare-original"), /cargo.*librocksdb-dev/);
      assert.match(await failureOf("storage", "--disk", "cloud-xfs"), /xfsprogs/);
      await installNats("2.9.10");
      assert.match(await failureOf("application"), /nats-server 2\.10 or later/);
      await installNats("2.10.0");
      assert.doesNotMatch(await failureOf("application"), /nats-server/);
    }),
});

Deno.test("The module comment of each benchmark contains its command", () => {
  for (const [name, { program }] of Object.entries(BENCHMARKS)) {
    const [comment] = Deno.readTextFileSync(program).split("@module");
    assert.match(comment!, new RegExp(`deno task benchmarks ${name}[ \`]`));
  }
});
