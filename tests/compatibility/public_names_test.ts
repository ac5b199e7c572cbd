import assert from "node:assert/strict";
import { publicNames } from "./public_names.ts";
import { frozenVersions, readFrozen, requireCompatible, ROOT } from "./releases.ts";

const names = await publicNames();

/**
 * Returns the removed names that no upgrade step quotes. A quote, such as `walrus serve --port`,
 * covers each name that contains it. It doesn't count if a remaining name contains it too.
 */
function withoutStep(removed: readonly string[], changes: string): string[] {
  const steps = changes.split(/^#+ /m).find((section) => section.startsWith("Upgrade steps")) ?? "";
  const quotes = [...steps.matchAll(/`([^`]+)`/g)]
    .map(([, quote]) => new RegExp(`(?<![\\w-])${RegExp.escape(quote!)}(?![\\w-])`))
    .filter((quote) => !names.some((name) => quote.test(name)));
  return removed.filter((name) => !quotes.some((quote) => quote.test(name)));
}

Deno.test("Each stable name of the last release still exists, or has an upgrade step", () => {
  const version = frozenVersions().at(-1)!;
  const [changes] = Deno.readTextFileSync(new URL("CHANGELOG.md", ROOT)).split(`\n## ${version} `);
  const removed = [...new Set(readFrozen(version, "names")).difference(new Set(names))];
  const advice = "Remove a name only if its users gain something. Then quote it under " +
    '"Upgrade steps" in the top section of CHANGELOG.md, and say what to use instead.';
  return requireCompatible(
    { version, advice },
    () => withoutStep(removed, changes!).map((name) => `missing: ${name}`),
  );
});

Deno.test("An upgrade step must quote the removed name itself", () => {
  const removed = ["flag walrus serve --gone"];
  assert.deepEqual(withoutStep(removed, "### Upgrade steps\n`--gone`"), []);
  for (const text of ["`walrus serve`", "`--go`", "### Fixes\n`--gone`"]) {
    assert.deepEqual(withoutStep(removed, `### Upgrade steps\n${text}`), removed);
  }
});

Deno.test("publicNames() lists each kind of name, and omits the unstable ones", () => {
  const kinds = new Set(names.map((name) => name.split(" ")[0]));
  assert.equal(
    [...kinds].join(" "),
    "alert command error exit export flag http kafka metric setting variable",
  );
  const unstable =
    /walrus bench|WALRUS_TRACE|\/v1\/imports|\.lastHour|checkpoint_bytes|NodeNetwork|openIn|WalrusClient\.http$/;
  assert.deepEqual(names.filter((name) => unstable.test(name)), []);
});
