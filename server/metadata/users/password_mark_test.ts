import assert from "node:assert/strict";
import { registration, stateAfter } from "../../../tests/helpers/metadata/mod.ts";
import { recordsPassword } from "./password_mark.ts";

Deno.test("recordsPassword() is true only if all nodes run 0.7.0 or later", () => {
  const records = (...versions: string[]) =>
    recordsPassword(
      stateAfter(
        versions.map((version, at) =>
          registration(at + 1, { build: { version, commit: "", formatMax: 6 } })
        ),
      ),
    );
  assert.deepEqual(
    [records("0.6.2"), records("0.7.0", "0.6.2"), records("0.7.0", "0.10.0"), records("1.0.0")],
    [false, false, true, true],
  );
});
