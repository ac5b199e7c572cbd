import assert from "node:assert/strict";
import { inFolder, skippable, whyNotInstalled } from "../../tests/helpers/world/mod.ts";

const urlOf = (file: string) => JSON.stringify(import.meta.resolve(file));

Deno.test({
  ...skippable("A thread without descriptors fails only its calls", whyNotInstalled("prlimit")),
  fn: () =>
    inFolder(async (folder) => {
      const program = `
        import * as fs from "node:fs";
        import { openBucket } from ${urlOf("./bucket_thread.ts")};
        import { startCleanerThread } from ${urlOf("./cleaner_thread.ts")};
        import { workerInSource } from ${urlOf("./mod.ts")};
        // Otherwise Deno may open its signal descriptor later, and panics if none is available.
        Deno.addSignalListener("SIGHUP", () => {});
        const bucket = openBucket(${JSON.stringify(`file://${folder}`)});
        const open = [];
        try { for (;;) open.push(fs.openSync("/dev/null")); } catch {}
        for (let left = 0; left < 8; left++) {
          const calls = [bucket.head("a"), startCleanerThread(workerInSource).begin({})];
          for (const { reason } of await Promise.allSettled(calls)) console.log(reason?.message);
          fs.closeSync(open.pop());
        }
        for (const fd of open) fs.closeSync(fd);
        console.log(await bucket.head("a"));
        bucket.close();`;
      const args = ["--nofile=256:256", Deno.execPath(), "eval", program];
      const env = { NO_COLOR: "1" };
      const { stderr, stdout } = await new Deno.Command("prlimit", { args, env }).output();
      const text = new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
      assert.match(text, /^(.*too many open files to start a thread.*\n){16}null\n/);
    }),
});
