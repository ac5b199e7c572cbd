import assert from "node:assert/strict";
import {
  CONDITION,
  filterOf,
  type FilterQuery,
  isCondition,
  type Verdict,
} from "./message_filter.ts";

const ENCODER = new TextEncoder();

type Data = string | Uint8Array | null;

function fits(
  query: FilterQuery,
  value: Data,
  { headers = {}, key = null }: { headers?: Record<string, Data>; key?: Data } = {},
): Verdict {
  const bytesOf = (data: Data) => typeof data === "string" ? ENCODER.encode(data) : data;
  const steps = filterOf(query)!({
    offset: 0,
    timestampMs: 0,
    key: bytesOf(key),
    value: bytesOf(value),
    headers: Object.entries(headers).map(([name, data]) => ({ name, value: bytesOf(data) })),
  });
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

Deno.test("filterOf() matches a substring of the key or value, ignoring case", () => {
  assert.equal(filterOf({}), null);
  assert.equal(fits({ search: "Time" }, "a TIMEOUT happened"), true);
  assert.equal(fits({ search: "alice" }, null, { key: "user-alice" }), true);
  assert.equal(fits({ search: "bob" }, "alice", { key: "carol" }), false);
});

Deno.test("filterOf() compares the fields of a JSON value", () => {
  const value = JSON.stringify({ user: { id: 42 }, ms: 7.5, at: "2026-12-20", ok: true, no: null });
  const cases: [string, boolean][] = [
    ["user.id=42", true],
    ["user.id=4", false],
    ["user.id!=4", true],
    ["nothing!=4", false],
    ["ms>7", true],
    ["ms>=7.5", true],
    ["ms<7", false],
    ["at>2026-12-01", true],
    ["at<7", false],
    ["ok=true", true],
    ["no=null", true],
    ["constructor=x", false],
  ];
  for (const [condition, expected] of cases) {
    assert.equal(fits({ field: [condition] }, value), expected, condition);
  }
  assert.equal(fits({ field: ["ms>7", "ok=false"] }, value), false);
  for (const other of ["no JSON", "", "{", null]) {
    assert.equal(fits({ field: ["ok=true"] }, other), false);
  }
});

Deno.test("filterOf() skips values that are nested too deeply", () => {
  const deep = `{"a":${"[".repeat(50_000)}${"]".repeat(50_000)}}`;
  assert.equal(fits({ field: ["a=1"] }, deep), false);
});

Deno.test("filterOf() compares 64-bit ids exactly", () => {
  const value = '{"id":1234567890123456789,"in":{"id":1234567890123456789}}';
  assert.equal(fits({ field: ["id=1234567890123456789"] }, value), true);
  assert.equal(fits({ field: ["id=1234567890123456788"] }, value), false);
  assert.equal(fits({ field: ["id>1234567890123"] }, value), true);
  assert.equal(fits({ field: ['in={"id":1234567890123456789}'] }, value), true);
});

Deno.test("filterOf() compares decimals exactly, regardless of notation", () => {
  const value = '{"amount":12345678901234567.89,"price":1.10,"huge":1e400}';
  const cases: [string, boolean][] = [
    ["amount=12345678901234567.89", true],
    ["amount=12345678901234567.88", false],
    ["amount>12345678901234567.88", true],
    ["price=1.10", true],
    ["price=1.1", true],
    ["price!=1.1", false],
    ["price<=1.1", true],
    ["price<1.1", false],
    ["huge=1e400", true],
    ["huge>1e399", true],
    ["huge=Infinity", false],
  ];
  for (const [condition, expected] of cases) {
    assert.equal(fits({ field: [condition] }, value), expected, condition);
  }
});

Deno.test("isCondition() accepts a quoted value that looks like two conditions", () => {
  const value = "name = 'Bob' AND age > 3";
  assert.ok(isCondition(`sql="${value}"`));
  assert.equal(fits({ field: [`sql="${value}"`] }, JSON.stringify({ sql: value })), true);
  for (const text of [`sql=${value}`, `a='x' AND b='y'`, `a="x" or b="y"`]) {
    assert.ok(!isCondition(text), text);
  }
});

Deno.test("filterOf() doesn't parse values that would block the event loop", () => {
  const long = (count: number) => `{"a":1,"b":[${"[],".repeat(count)}0]}`;
  assert.equal(fits({ field: ["a=1"] }, long(40_000)), true);
  assert.equal(fits({ field: ["a=1"] }, long(60_000)), "untested");
  assert.equal(fits({ field: ["a=1"] }, `{"a":1,"b":"${"x".repeat(5_000_000)}"}`), "untested");
});

Deno.test("filterOf() matches a substring that spans two steps, even if a character is split", () => {
  for (let before = 65_520; before <= 65_536; before++) {
    assert.ok(fits({ search: "οδυσσευς 🚢" }, `${"x".repeat(before)}ΟΔΥΣΣΕΥΣ 🚢`), `${before}`);
  }
});

Deno.test("filterOf() matches an entire key as text, integer, UUID or hex", () => {
  const cases: [string, string, boolean][] = [
    ["42", "3432", true],
    ["4", "3432", false],
    ["42", "0000002a", true],
    ["42", "000000000000002a", true],
    ["-2", "fffffffe", true],
    ["4294967338", "0000002a", false],
    ["9223372036854775807", "7fffffffffffffff", true],
    ["123E4567-e89b-12d3-a456-426614174000", "123e4567e89b12d3a456426614174000", true],
    ["0x00ff", "00ff", true],
    ["0x0ff", "00ff", false],
    ["0x", "", true],
  ];
  for (const [key, hex, expected] of cases) {
    assert.equal(fits({ key }, null, { key: Uint8Array.fromHex(hex) }), expected, `${key} ${hex}`);
  }
  assert.equal(fits({ key: "" }, ""), false);
});

Deno.test("filterOf() matches headers by name, value or substring", () => {
  const headers = { trace: "a=b", attempt: Uint8Array.of(0, 0, 0, 3), empty: null };
  const cases: [FilterQuery, boolean][] = [
    [{ header: ["trace=a=b", "attempt=3", "empty"] }, true],
    [{ header: ["trace=a"] }, false],
    [{ header: ["trace=3"] }, false],
    [{ header: ["trace", "other"] }, false],
    [{ header: ["empty="] }, false],
    [{ search: "=B" }, true],
    [{ search: "3" }, true],
    [{ search: "4" }, false],
  ];
  for (const [query, expected] of cases) {
    assert.equal(fits(query, null, { headers }), expected, JSON.stringify(query));
  }
});

Deno.test("filterOf() tests all array elements", () => {
  const value = JSON.stringify({
    items: [{ sku: "S1", length: 5 }, { sku: "S2", tags: ["new"] }],
    ids: Array.from({ length: 10_001 }, (_, id) => id),
  });
  for (
    const field of [
      "items.sku=S2",
      "items.0.sku=S1",
      "items.sku!=S3",
      "items.tags=new",
      "items.length>4",
      "items.length=2",
      "ids=10000",
    ]
  ) {
    assert.equal(fits({ field: [field] }, value), true, field);
  }
  for (const field of ["items.0.sku=S2", "items.2.sku=S2", "items.sku!=S1"]) {
    assert.equal(fits({ field: [field] }, value), false, field);
  }
});

Deno.test("filterOf() finds text as it is shown, also where a step cuts an escape", () => {
  const cases = {
    "Zürich": String.raw`"Z\u00fcrich"`,
    "🚢/a": String.raw`"\ud83d\udea2\/a"`,
    "C:\\temp": String.raw`"C:\\temp"`,
    "C:\\new": String.raw`C:\new`,
    "istanbul": "İstanbul",
    "straße": "STRASSE",
    "strasse": String.raw`Stra\u00dfe`,
    "order-17": String.raw`\u004frder\u002d17`,
  };
  for (const [search, stored] of Object.entries(cases)) {
    for (const before of [0, ...Array.from({ length: 18 }, (_, back) => 65_536 - back)]) {
      assert.equal(fits({ search }, "x".repeat(before) + stored), true, `${search} ${before}`);
    }
  }
  assert.equal(fits({ search: "café" }, "CAFE\u0301"), true);
  assert.equal(fits({ search: "cafe" }, "café"), false);
});

Deno.test("filterOf() reads the usual spellings of a condition, and names with dots", () => {
  const value = '{"status":"paid","amount":"120.50","log.level":"error","a":{"b.c":[{"d":" x"}]}}';
  const matching = ['status="paid"', "status==paid", "status = 'paid'", "amount>100"];
  for (const field of [...matching, "log.level=error", 'a.b.c.d=" x"']) {
    assert.equal(fits({ field: [field] }, value), true, field);
  }
  for (const field of ["status != paid", "amount<=100", "amount=120.5", "status>1", "log=error"]) {
    assert.equal(fits({ field: [field] }, value), false, field);
  }
  for (const field of ["a<>1", "a=~x", "a=>1", "a===1", "a!==1"]) {
    assert.doesNotMatch(field, CONDITION);
  }
});
