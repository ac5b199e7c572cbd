import { deepEqual, match } from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { inFolder, skippable } from "../helpers/world/mod.ts";
import { findTools } from "../../bench/peers/wire/tools.ts";
import { runProgram } from "../processes.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const whyNot = (await findTools(new Set(["load"]))).missing.get("load") ?? null;

Deno.test({
  ...skippable(
    "The `compare` benchmark alternates between two versions, and leaves no data behind",
    whyNot,
  ),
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
        "load,partitions",
        "--partitions",
        "100",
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
      match(text, /^\| load +\| batches\/s +(\| [\d.,]+ \(.*\) +){2}\| ≥ 5,000: (met|MISSED)/m);
      match(text, /^\| partitions +\| many ÷ other's one .* ≥ 0.5: (met|MISSED)/m);
      match(text, /^Noise: CPU steal, %: [\d.]+ /m);
      deepEqual([...Deno.readDirSync(dir)], []);
    }),
});
