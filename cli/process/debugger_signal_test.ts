import assert from "node:assert/strict";

const START = `await (await import("${import.meta.resolve("../start.ts")}")).start(["--version"]);`;
/** Waits until the runtime listens for the signal, and then sends it. */
const SIGNAL = `await delay(700); Deno.kill(Deno.pid, "SIGUSR1"); await delay(300);`;
const NO_FFI = `Deno.dlopen = () => { throw new Error("no FFI"); };`;

for (
  const [when, steps] of [
    ["after", START + SIGNAL],
    ["before", SIGNAL + START],
    ["without FFI after", NO_FFI + START + SIGNAL],
  ]
) {
  Deno.test(`SIGUSR1 ${when} start() leaves no debugger open`, async () => {
    const program = `
      import { url } from "node:inspector";
      import { setTimeout as delay } from "node:timers/promises";
      ${steps}
      for (let left = 300; left > 0 && url(); left--) await delay(100); // closing takes time on a busy host
      console.log("debugger: " + url());`;
    const { stdout } = await new Deno.Command(Deno.execPath(), {
      args: ["eval", "-q", program],
      cwd: import.meta.dirname!,
      stderr: "inherit",
    }).output();
    assert.match(new TextDecoder().decode(stdout), /^debugger: undefined$/m);
  });
}
