import { fileURLToPath } from "node:url";
import { blocksOf } from "./doc_blocks.ts";
import { runBlocks, whyNoDocs } from "./doc_run.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

const missing = await whyNoDocs() ?? await whyNoCurl();

async function whyNoCurl(): Promise<string | null> {
  try {
    const { success } = await new Deno.Command("curl", { args: ["--version"] }).output();
    if (success) return null;
  } catch {
    // none
  }
  return "curl is not installed";
}

for (const name of ["HTTP.md", "QUEUES.md"]) {
  const text = await Deno.readTextFile(`${ROOT}spec/${name}`);
  Deno.test({
    name: missing === null ? `All commands in ${name} work` : `${name} (skipped: ${missing})`,
    ignore: missing !== null,
    fn: () => runBlocks(blocksOf(text), { executable: null }),
  });
}
