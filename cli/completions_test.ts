import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { Command } from "commander";
import { skippable, whyNotInstalled } from "../tests/helpers/world/mod.ts";
import { completionsFor } from "./completions.ts";

function program(): Command {
  const program = new Command("walrus").option("--verbose", "");
  const serve = new Command("serve").option("--node-id <n>", "").option("--audit-log <path>", "");
  program.addCommand(serve);
  const shell = new Command("cli").option("--addr <a>", "");
  shell.command("put").option("--raw", "");
  return program.addCommand(shell);
}

/** Returns bash's completions for a command line. The cursor is at the last word. */
async function completeInBash(...words: string[]): Promise<string[]> {
  const script = `${completionsFor("bash", program())}
COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _walrus; printf '%s\\n' "\${COMPREPLY[@]}"`;
  const { stdout } = await new Deno.Command("bash", { args: ["-c", script, "bash", ...words] })
    .output();
  return new TextDecoder().decode(stdout).split("\n").filter((line) => line !== "");
}

Deno.test({
  ...skippable(
    "completionsFor() generates a bash script that completes the next word",
    whyNotInstalled("bash"),
  ),
  fn: async () => {
    deepStrictEqual(await completeInBash("walrus", ""), ["serve", "cli", "--verbose", "--help"]);
    deepStrictEqual(await completeInBash("walrus", "se"), ["serve"]);
    deepStrictEqual(await completeInBash("walrus", "serve", "--n"), ["--node-id"]);
    deepStrictEqual(await completeInBash("walrus", "serve", "--audit-log", "/dev/nul"), [
      "/dev/null",
    ]);
    deepStrictEqual(await completeInBash("walrus", "cli", "--addr", "a:1", "p"), ["put"]);
    deepStrictEqual(await completeInBash("walrus", "cli", "put", "--"), ["--raw", "--help"]);
  },
});

Deno.test("completionsFor() generates a zsh script with every command", () => {
  const script = completionsFor("zsh", program());
  strictEqual(script.split("\n")[0], "#compdef walrus");
  for (const path of ["serve", "cli", "cli put"]) match(script, new RegExp(`"${path}"\\) offers=`));
});
