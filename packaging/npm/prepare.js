// The `prepare` script of package.json. Yarn runs it as `prepack`. It builds `dist/git`.

import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import process from "node:process";

function build(cwd) {
  execFileSync("deno", ["run", "-A", "packaging/npm/main.ts", "--git"], { cwd, stdio: "inherit" });
}

// Bun runs this script in the installed package, and Deno refuses TypeScript under `node_modules`.
if (process.cwd().includes("/node_modules/")) {
  const copy = mkdtempSync(`${tmpdir()}/walrus-build-`);
  try {
    cpSync(".", copy, { recursive: true });
    build(copy);
    cpSync(`${copy}/dist/git`, "dist/git", { recursive: true });
  } finally {
    rmSync(copy, { recursive: true });
  }
} else build(".");
