import { blocksOfPages, runBlocks, whyNoDocs } from "./doc_run.ts";
import { GUIDE_SESSIONS } from "./sessions.ts";

/** Returns the output of a program, or `null` if it isn't installed. */
async function outputOf(program: string, ...args: string[]): Promise<string | null> {
  try {
    const { stdout, success } = await new Deno.Command(program, { args }).output();
    return success ? new TextDecoder().decode(stdout).trim() : null;
  } catch {
    return null;
  }
}

const found: Record<string, string | null> = {
  curl: await outputOf("curl", "--version"),
  python3: await outputOf("python3", "--version"),
};
const noDocs = await whyNoDocs();

for (const { pages, needs = [] } of GUIDE_SESSIONS) {
  const name = pages.join(", ");
  const lacking = needs.find((program) => found[program] === null);
  const missing = noDocs ?? (lacking === undefined ? null : `${lacking} is not installed`);
  Deno.test({
    name: missing === null ? `All commands in ${name} work` : `${name} (skipped: ${missing})`,
    ignore: missing !== null,
    fn: async () => await runBlocks(await blocksOfPages(pages), { executable: null }),
  });
}
