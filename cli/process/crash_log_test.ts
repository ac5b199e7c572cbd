import assert from "node:assert/strict";

/** Runs a process that catches the error of a failed assertion. */
async function catchInProcess(assertion: "assert" | "assertLocal") {
  const code = `
    import { logCrashes } from "${import.meta.resolve("./crash_log.ts")}";
    import { ${assertion} } from "${import.meta.resolve("../../world/assert.ts")}";
    logCrashes({ log: (_level, message) => console.log(message) });
    setTimeout(() => {
      try { ${assertion}(false, "planted"); } catch { console.log("continued"); }
    });`;
  const output = await new Deno.Command(Deno.execPath(), { args: ["eval", code] }).output();
  return [output.code, new TextDecoder().decode(output.stdout).trim()];
}

Deno.test("logCrashes() terminates the process on a failed assertion, before a handler catches it", async () => {
  const logged = "unhandled error; the process is exiting";
  assert.deepEqual(await catchInProcess("assert"), [1, logged]);
  assert.deepEqual(await catchInProcess("assertLocal"), [0, "continued"]);
});
