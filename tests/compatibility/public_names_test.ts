import assert from "node:assert/strict";
import { publicNames } from "./public_names.ts";
import { frozenVersions, readFrozen, requireCompatible } from "./releases.ts";

/**
 * Names of the last release that this one removes, after the notice that
 * `docs/reference/compatibility.md` requires.
 */
const REMOVED: readonly string[] = [];

const names = await publicNames();

Deno.test("Each stable name of the last release still exists, and is still stable", () => {
  const version = frozenVersions().at(-1)!;
  const known = new Set([...names, ...REMOVED]);
  const advice = "Keep the old name, at least as an alias. If its deprecation period has ended " +
    "(docs/reference/compatibility.md), add it to REMOVED in tests/compatibility/public_names_test.ts.";
  return requireCompatible(
    { version, advice },
    () =>
      readFrozen(version, "names").filter((name) => !known.has(name)).map((name) =>
        `missing: ${name}`
      ),
  );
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
