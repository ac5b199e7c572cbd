/**
 * Startup is fast only if the program loads few modules. Timings vary between hosts, so these tests
 * check which modules are loaded before a command runs.
 */

import { deepStrictEqual, doesNotMatch } from "node:assert/strict";
import { fileURLToPath } from "node:url";

const ROOT = new URL("..", import.meta.url);
/**
 * Allowed packages. Any other would take longer to load than all the Walrus modules that are loaded
 * here.
 */
const PACKAGES = /^(npm:commander@.*|node:(path|url|util))$/;
interface Graph {
  roots: string[];
  redirects: Record<string, string>;
  modules: {
    specifier: string;
    dependencies?: { code?: { specifier: string }; isDynamic?: boolean }[];
  }[];
}

/** Returns the paths of a module's transitive static imports. Dynamic imports are excluded. */
async function loadedWith(path: string): Promise<string[]> {
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["info", "--json", path],
    cwd: fileURLToPath(ROOT),
  }).output();
  const { modules, redirects, roots } = JSON.parse(new TextDecoder().decode(stdout)) as Graph;
  const found = new Set(roots);
  for (const specifier of found) {
    const module = modules.find((one) => one.specifier === (redirects[specifier] ?? specifier));
    for (const { code, isDynamic } of module?.dependencies ?? []) {
      if (code !== undefined && !isDynamic) found.add(code.specifier);
    }
  }
  return [...found].map((specifier) => specifier.replace(ROOT.href, ""));
}

for (
  const { entry, name } of [
    { name: "walrus --version", entry: "main.ts" },
    { name: "walrus --help", entry: "cli/program.ts" },
    { name: "walrus cli --help", entry: "cli/shell/mod.ts" },
  ]
) {
  Deno.test(`${name} loads no slow package`, async () => {
    const loaded = await loadedWith(entry);
    const packages = loaded.filter((specifier) => /^(npm|node):/.test(specifier));
    deepStrictEqual(packages.filter((specifier) => !PACKAGES.test(specifier)), []);
    for (const path of loaded.filter((specifier) => specifier.endsWith(".ts"))) {
      doesNotMatch(await Deno.readTextFile(new URL(path, ROOT)), /^[^ ].*new Intl\./m, path); // 20 ms
    }
  });
}

for (
  const entry of ["mod.ts", "client/mod.ts", "cli/serve/serve.ts", "cli/workers/bucket_worker.ts"]
) {
  Deno.test(`${entry} loads neither the S3 client nor AWS' library`, async () => {
    deepStrictEqual((await loadedWith(entry)).filter((name) => /aws|smithy|\/s3\//.test(name)), []);
  });
}
