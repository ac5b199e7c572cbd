import assert from "node:assert/strict";
import plainStatements from "./plain_statements.ts";

/** Code, and the rule that it breaks. */
const CASES = {
  "const a = 1, b = 2;": "one-declaration",
  "run(() => void list.push(1));": "no-void-value",
  "if ((a += 1) > 2) run();": "no-nested-assignment",
  "for (; a = next();) run();": "no-nested-assignment",
  "run(a = 1);": "no-nested-assignment",
  "function f() {\nreturn a = 1;\n}": "no-nested-assignment",
  "a = b = 1;": "no-nested-assignment",
  "if (a) { for (const b of a) run(b); }": "no-squeezed-block",
  "if (a) run();\nelse {reject(\n  a,\n);}": "no-squeezed-block",
  "run(`a ${\n  b\n} c`);": "no-split-placeholder",
  "run(`a ${b(\n  c,\n)}`);": "no-split-placeholder",
  "run(`a\n${b}\n`, () => {});": null,
  "void run();": null,
  "run(a ??= 1);": null,
  "for (let a = 0, b = 0; a < 9; a += 1, b += 2) run();": null,
};

Deno.test("The plugin of deno lint reports statements with several steps, and mangled lines", () => {
  for (const [code, rule] of Object.entries(CASES)) {
    const found = Deno.lint.runPlugin(plainStatements, "x.ts", code).map(({ id }) => id);
    assert.deepEqual(found, rule === null ? [] : [`plain-statements/${rule}`], code);
  }
});
