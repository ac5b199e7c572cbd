import { deepEqual, match } from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { inFolder } from "../helpers/world/mod.ts";
import { runProgram } from "../processes.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

Deno.test({
  name: "The `compare` benchmark alternates between two versions, and leaves no data behind",
  fn: () =>
    inFolder(async (dir) => {
      const text = await runProgram(Deno.execPath(), [
        "run",
        "-A",
        "--no-check",
        `${ROOT}bench/peers/main.ts`,
        "--dir",
        dir,
        "--only",
        "load,put",
        "--other",
        ROOT,
        "--servers",
        "other,walrus",
        "--rounds",
        "2",
        "--seconds",
        "0.2",
        "--warm-up",
        "0",
      ]);
      match(text, /^\| load +\| messages\/s +(\| [\d.,]+ \(.*\) +){2}\| ≥ 450,000: (met|MISSED)/m);
      match(text, /256 × 16: messages\/s/);
      match(text, /^Noise: CPU steal, %: [\d.]+ /m);
      deepEqual([...Deno.readDirSync(dir)], []);
    }),
});
