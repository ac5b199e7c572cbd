import { deepStrictEqual, ok } from "node:assert/strict";
import { painterFor } from "../common/mod.ts";
import { complete, pathsFrom } from "./completion.ts";
import { promptCommands } from "./prompt_commands.ts";
import { inFolder } from "../../tests/helpers/world/mod.ts";

const nothing = () => {};
const COMMANDS = promptCommands(
  {
    output: {
      isTerminal: false,
      out: nothing,
      outBytes: nothing,
      error: nothing,
      paint: painterFor(false),
      paintError: painterFor(false),
    },
    prefix: "",
    standardInput: null,
    hasTimeout: () => true,
    withClient: () => Promise.resolve(),
    interruptible: () => Promise.reject(new Error("not here")),
    confirm: null,
    promptSecret: null,
    warn: nothing,
  },
  { logIn: () => Promise.resolve(), onExit: nothing },
);

const KNOWN = {
  topics: ["web", "logs", "lost"],
  nodes: [12, 3, 1],
  paths: (begun: string) => [`${begun}og `, "other "],
};

function candidates(line: string): string[] {
  return complete(line, COMMANDS, KNOWN)[0];
}

Deno.test("complete() offers commands, then topics or nodes, and then nothing", () => {
  ok(candidates("").includes("nodes "));
  deepStrictEqual(complete("re", COMMANDS, KNOWN), [
    ["register ", "revoke "],
    "re",
  ]);
  deepStrictEqual(candidates("users "), [
    "describe ",
    "add ",
    "delete ",
    "password ",
    "quota ",
    "list ",
  ]);
  deepStrictEqual(candidates("users quota --pr"), ["--producer-byte-rate "]);
  deepStrictEqual(complete("GE", COMMANDS, KNOWN), [["get "], "GE"]);
  deepStrictEqual(candidates("get lo"), ["logs ", "lost "]);
  deepStrictEqual(candidates("get "), ["logs ", "lost ", "web "]);
  deepStrictEqual(candidates("get --all lo"), ["logs ", "lost "]);
  deepStrictEqual(candidates("nodes remove "), ["1 ", "3 ", "12 "]);
  deepStrictEqual(candidates("put logs l"), []);
  deepStrictEqual(candidates("metrics l"), []);
  deepStrictEqual(candidates("nothing l"), []);
  deepStrictEqual(candidates("help st"), ["state "]);
});

Deno.test("complete() offers each flag once, and its values", () => {
  deepStrictEqual(candidates("get logs --r"), ["--raw "]);
  deepStrictEqual(candidates("get logs --raw --r"), []);
  deepStrictEqual(candidates("put logs --file l"), ["log "]);
  deepStrictEqual(candidates("put logs -f l"), ["log "]);
  deepStrictEqual(candidates("put logs --key "), []);
});

Deno.test("pathsFrom() lists the directory of a path", async () => {
  await inFolder(async (folder) => {
    await Deno.writeTextFile(`${folder}/a.log`, "");
    await Deno.mkdir(`${folder}/b`);
    deepStrictEqual(pathsFrom(`${folder}/a`), [`${folder}/a.log `, `${folder}/b/`]);
    deepStrictEqual(pathsFrom(`${folder}/missing/`), []);
  });
});
