import assert from "node:assert/strict";
import { testThatNeeds } from "../../tests/helpers/world/mod.ts";

testThatNeeds("prlimit")(
  "raiseOpenFileLimit() raises the soft limit to the hard limit",
  async () => {
    // Deno raises the limit when it starts, so lower it afterwards.
    const program = `
    import { raiseOpenFileLimit } from "./open_file_limit.ts";
    new Deno.Command("prlimit", { args: ["--pid=" + Deno.pid, "--nofile=100:200"] }).outputSync();
    raiseOpenFileLimit();
    console.log(Deno.readTextFileSync("/proc/self/limits"));`;
    const { stdout } = await new Deno.Command(Deno.execPath(), {
      args: ["eval", "-q", program],
      cwd: import.meta.dirname!,
    }).output();
    assert.match(new TextDecoder().decode(stdout), /^Max open files +200 +200 /m);
  },
);
