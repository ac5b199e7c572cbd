/**
 * Adds a CommonJS build to the library's package. On Node.js, `import` and `require` both load it,
 * so `instanceof` holds across the two. Bundlers, and `import` on Deno, load the ES modules.
 *
 * @module
 */

import { cpSync, statSync } from "node:fs";
import { basename } from "node:path";
import { pathToFileURL } from "node:url";
import config from "../../deno.json" with { type: "json" };
import { mustRun, ROOT } from "../tools.ts";

const TIMEOUT_MS = 120_000;

/** Writes `cjs/` beside the ES modules in `folder`. Returns the fields for `package.json`. */
export async function addCommonJs(folder: string): Promise<object> {
  const filter = (path: string) => path.endsWith(".d.ts") || statSync(path).isDirectory();
  for (const { name } of [...Deno.readDirSync(folder)]) {
    cpSync(`${folder}/${name}`, `${folder}/cjs/${name}`, { filter, recursive: true });
  }
  const exports: Record<string, unknown> = {};
  for (const [entry, source] of Object.entries(config.exports)) {
    const path = source.slice("./".length, -".ts".length);
    await writeEntry(folder, path);
    exports[entry] = {
      deno: `./${path}.js`,
      module: `./${path}.js`,
      import: `./cjs/${path}.mjs`,
      default: `./cjs/${path}.js`,
    };
  }
  await Deno.writeTextFile(`${folder}/cjs/package.json`, '{ "type": "commonjs" }\n');
  return {
    exports,
    main: "./cjs/mod.js",
    types: "./cjs/mod.d.ts",
    // With `"module": "commonjs"`, TypeScript 5 ignores `exports`.
    typesVersions: {
      "*": { client: ["cjs/client/mod.d.ts"], testing: ["cjs/client/testing.d.ts"] },
    },
  };
}

/** Writes an entry point's bundle, and the ES module that re-exports it. */
async function writeEntry(folder: string, path: string): Promise<void> {
  const target = `${folder}/cjs/${path}`;
  await mustRun(Deno.execPath(), {
    args: [
      "bundle",
      "-q",
      "--no-config",
      "--format=cjs",
      "--keep-names",
      "-o",
      `${target}.js`,
      `${path}.js`,
    ],
    cwd: folder,
    timeoutMs: TIMEOUT_MS,
  });
  await Deno.writeTextFile(
    `${target}.js`,
    `"use strict";\n${await Deno.readTextFile(`${target}.js`)}`,
  );
  const bundle = JSON.stringify(`./${basename(path)}.js`);
  const names = Object.keys(await import(pathToFileURL(`${ROOT}${path}.ts`).href)).join(", ");
  await Deno.writeTextFile(
    `${target}.mjs`,
    `import all from ${bundle};\nexport const { ${names} } = all;\n`,
  );
  await Deno.writeTextFile(`${target}.d.mts`, `export * from ${bundle};\n`);
}
