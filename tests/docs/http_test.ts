import { fileURLToPath } from "node:url";
import { blocksOf } from "./doc_blocks.ts";
import { runBlocks, whyNoDocs } from "./doc_run.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/** What a program prints; `null`: it isn't installed. */
async function outputOf(program: string, ...args: string[]): Promise<string | null> {
  try {
    const { stdout, success } = await new Deno.Command(program, { args }).output();
    return success ? new TextDecoder().decode(stdout).trim() : null;
  } catch {
    return null;
  }
}

const found = {
  curl: await outputOf("curl", "--version"),
  python3: await outputOf("python3", "--version"),
  // The script has another home folder. Without this cache Go would compile its whole library.
  go: await outputOf("go", "env", "GOCACHE"),
};
const noDocs = await whyNoDocs();
const NEEDS = {
  "HTTP.md": ["curl"],
  "QUEUES.md": ["curl"],
  "WORKERS.md": ["curl", "python3", "go"],
} as const;

for (const [name, programs] of Object.entries(NEEDS)) {
  const text = await Deno.readTextFile(`${ROOT}spec/${name}`);
  const lacking = programs.find((program) => found[program] === null);
  const missing = noDocs ?? (lacking === undefined ? null : `${lacking} is not installed`);
  const environment = { GOCACHE: found.go ?? "" };
  Deno.test({
    name: missing === null ? `All commands in ${name} work` : `${name} (skipped: ${missing})`,
    ignore: missing !== null,
    fn: () => runBlocks(blocksOf(text), { executable: null, environment }),
  });
}
