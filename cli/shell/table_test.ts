import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { alignedTable } from "./table.ts";

Deno.test("alignedTable() wraps long cells, and continues in a block that repeats the key", () => {
  const rows = [["a", "one two three four five six seven", "1,000"]];
  deepStrictEqual(alignedTable(["id", "text", "lag"], rows, { columns: 30, right: ["lag"] }), [
    "id  text",
    "a   one two three four five",
    "    six seven",
    "",
    "id    lag",
    "a   1,000",
  ]);
});

Deno.test("alignedTable() fits the terminal and loses no text", () => {
  const rows = [["k".repeat(70), "x".repeat(90), "xx ".repeat(30), "x"]];
  for (let columns = 20; columns < 270; columns++) {
    const lines = alignedTable(["a", "b", "c", "d"], rows, { columns });
    ok(lines.every(({ length }) => length <= columns), `${columns} columns`);
    strictEqual(lines.join("").match(/x/g)!.length, 151);
  }
});

Deno.test("alignedTable() accepts more rows than the engine's argument limit", () => {
  const rows = Array.from({ length: 150_000 }, () => ["logs"]);
  strictEqual(alignedTable(["topic"], rows, { right: [] }).length, rows.length + 1);
});

Deno.test("alignedTable() keeps a suggested command on one line", () => {
  const command = "walrus cli grant weak describe group 'a b c d e f g h i j k l m n o p q r s t'";
  const lines = alignedTable(["client", "error"], [["a", `no access: run ${command}`]], {
    columns: 40,
  });
  ok(lines.at(-1)!.endsWith(`no access: run ${command}`), lines.join("\n"));
});
