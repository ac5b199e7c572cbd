import assert from "node:assert/strict";
import suggestedCommands from "./suggested_commands.ts";

/** Code, and whether it breaks the rule. */
const CASES = {
  "say(`run walrus cli groups describe ${name}`);": true,
  "say(`run walrus dump '${name}' --json`);": true,
  'say("run walrus cli " + "topics create " + name);': true,
  "say(`run walrus restore --from-dir=${path}`);": true,
  "say(`run ${deps.prefix}users add ${name}`);": true,
  'say(`run ${suggestCommand("walrus cli state", [name])} on ${host}`);': false,
  "say(suggestCommand(`walrus cli ${verb}`, [name]));": false,
  "say(`run walrus cli check. See ${page}`);": false,
};

Deno.test("The plugin of deno lint reports a value that is inserted into a command by hand", () => {
  for (const [code, isWrong] of Object.entries(CASES)) {
    const found = Deno.lint.runPlugin(suggestedCommands, "server/x.ts", code);
    assert.equal(found.length, Number(isWrong), code);
  }
});
