/**
 * Regenerates the pages in `docs/reference/`: `deno task reference`. `tools/reference/` renders the
 * sections.
 *
 * @module
 */

import { EXIT_STATUS } from "../../packaging/man_page.ts";
import { fillSections, renderSections } from "../../tools/reference/mod.ts";
import { allMetrics } from "../helpers/all_metrics.ts";
import { table } from "../../tools/reference/markdown.ts";
import { INTENDED } from "../conformance/differential/intended.ts";
import { callWithTools } from "../tools/mod.ts";

const ROOT = new URL("../../", import.meta.url);
const DIRECTORY = "docs/reference/";

/**
 * Returns the up-to-date text of each stale page, by path.
 * @throws {Error} if no page includes a section.
 */
export async function stalePages(): Promise<Map<string, string>> {
  const sections = {
    ...renderSections({ ...await allMetrics(), exitStatuses: EXIT_STATUS }),
    "client": apiReference("client/mod.ts", "WalrusClient"),
    "testing": apiReference("client/testing.ts", "startWalrus"),
    "library": apiReference("mod.ts", "Walrus"),
    "kafka-responses": table(
      ["Case", "Kafka", "Walrus", "Reason"],
      INTENDED.filter(({ isNoticeable }) => isNoticeable)
        .map(({ kafka, reason, request, walrus }) => [request, kafka, walrus, reason]),
    ),
  };
  const unused = new Set(Object.keys(sections));
  const stale = new Map<string, string>();
  for await (const { name } of Deno.readDir(new URL(DIRECTORY, ROOT))) {
    const page = await Deno.readTextFile(new URL(DIRECTORY + name, ROOT));
    if (!page.includes("<!-- Generated")) continue;
    for (const one of unused) if (page.includes(`<!-- Generated: ${one}.`)) unused.delete(one);
    const current = await formatted(fillSections(page, sections));
    if (current !== page) stale.set(DIRECTORY + name, current);
  }
  if (unused.size > 0) throw new Error(`No page includes these sections: ${[...unused]}.`);
  return stale;
}

function apiReference(...args: [path: string, main: string]): string {
  return callWithTools(new URL("./api_reference.ts", import.meta.url), {
    name: "apiReference",
    args,
  });
}

async function formatted(markdown: string): Promise<string> {
  const child = new Deno.Command(Deno.execPath(), {
    args: ["fmt", "--ext", "md", "-"],
    cwd: ROOT,
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  const [{ stdout, success }] = await Promise.all([
    child.output(),
    new Blob([markdown]).stream().pipeTo(child.stdin),
  ]);
  if (!success) throw new Error("deno fmt failed.");
  return new TextDecoder().decode(stdout);
}

if (import.meta.main) {
  for (const [path, text] of await stalePages()) {
    await Deno.writeTextFile(new URL(path, ROOT), text);
    await Deno.stdout.write(new TextEncoder().encode(`Updated ${path}\n`));
  }
}
