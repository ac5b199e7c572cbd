import assert from "node:assert/strict";
import { V8_FLAGS, withV8Flags } from "./v8_flags.ts";

Deno.test("withV8Flags() adds the flags once, and keeps those of the user", () => {
  const words = withV8Flags(["deno", "run", "-A", "--v8-flags=--trace-gc", "main.ts", ""])!;
  assert.deepEqual(words, ["deno", "run", `${V8_FLAGS},--trace-gc`, "-A", "main.ts", ""]);
  assert.equal(withV8Flags(words), null);
  assert.equal(withV8Flags(["walrus", "serve"]), null);
  assert.equal(withV8Flags(["deno", "run", "-A", "-", "serve"]), null);
});

Deno.test("The launchers pass the V8 flags", async () => {
  for (const path of ["launcher/launcher.c", "npm/files/launcher.js"]) {
    const text = await Deno.readTextFile(new URL(`../../packaging/${path}`, import.meta.url));
    assert.ok(text.includes(`"${V8_FLAGS}"`), path);
  }
});
