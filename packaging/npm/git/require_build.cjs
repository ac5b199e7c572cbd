// This directory has the entry points of an install from Git. They load what `prepare` has built.
// A package manager can skip that script and still succeed, so they explain a missing build.

if (!require("node:fs").existsSync(`${__dirname}/../../../dist/git/package.json`)) {
  throw new Error(
    "Walrus is not built, because it was installed from Git with scripts disabled. " +
      "Remove it, and install it again with --ignore-scripts=false (Bun: --trust). " +
      "Or install the npm packages, which need no scripts: see docs/operating/install.md.",
  );
}
