import assert from "node:assert/strict";
import { Converter } from "./mod.ts";
import type { SchemaSource } from "./types.ts";
import { avroRecord } from "../../../tests/helpers/test_registry.ts";

function codecOf(
  format: SchemaSource["format"],
  source: unknown,
  references: Record<string, unknown> = {},
) {
  const textOf = (value: unknown) => typeof value === "string" ? value : JSON.stringify(value);
  const schema = {
    format,
    text: textOf(source),
    references: Object.entries(references).map(([name, each]) => ({ name, text: textOf(each) })),
  };
  const converter = new Converter(() => 0);
  const convert = (operation: "decode" | "encode", bytes: Uint8Array, messageName?: string) => {
    const outcome = converter.convert({
      operation,
      schema,
      messageName,
      bytes: bytes.toBase64(),
      lengths: [bytes.length],
    })[0]!;
    if (typeof outcome === "string") return outcome;
    throw new Error(outcome.error);
  };
  const encode = (json: string, name?: string) =>
    Uint8Array.fromBase64(convert("encode", new TextEncoder().encode(json), name)).toHex();
  return { encode, decode: (hex: string) => convert("decode", Uint8Array.fromHex(hex)) };
}

Deno.test("Avro's scalars are exact in both directions", () => {
  const cases: [unknown, string, string][] = [
    ["long", "9223372036854775807", "feffffffffffffffff01"],
    [{ type: "long" }, "-9223372036854775808", "ffffffffffffffffff01"],
    ["float", "0.1", "cdcccc3d"],
    ["double", '"-Infinity"', "000000000000f0ff"],
    ["bytes", '"AP8="', "0400ff"],
    [{ type: "bytes", logicalType: "big-decimal" }, "1.50", "0804009604"],
    [
      { type: "fixed", name: "D", size: 12, logicalType: "duration" },
      '{"months":1,"days":2,"millis":256}',
      "010000000200000000010000",
    ],
    [{ type: "bytes", logicalType: "decimal", precision: 4, scale: 2 }, "-1.30", "04ff7e"],
    [
      { type: "fixed", name: "F", size: 3, logicalType: "decimal", precision: 4, scale: 3 },
      "0.001",
      "000001",
    ],
    [{ type: "long", logicalType: "timestamp-micros" }, '"1969-12-31T23:59:59.999999Z"', "01"],
    [
      { type: "long", logicalType: "local-timestamp-nanos" },
      '"1970-01-01T00:00:00.000000001"',
      "02",
    ],
    [
      { type: "long", logicalType: "timestamp-millis" },
      "9223372036854775807",
      "feffffffffffffffff01",
    ],
    [{ type: "int", logicalType: "date" }, '"1970-01-03"', "04"],
    [{ type: "int", logicalType: "time-millis" }, '"00:00:00.003"', "06"],
    [["null", "int", "long"], "2147483648", "048080808010"],
    [
      { type: "map", values: ["null", { type: "enum", name: "E", symbols: ["A", "B"] }] },
      '{"k":"B"}',
      "02026b020200",
    ],
  ];
  for (const [type, value, hex] of cases) {
    const { decode, encode } = codecOf("AVRO", avroRecord("R", { a: type }));
    const json = `{"a":${value}}`;
    assert.deepEqual([decode(hex), encode(json)], [json, hex]);
  }
});

Deno.test("Avro has references, recursion and defaults, and an error names the field", () => {
  const fields = [
    { name: "prices", type: { type: "array", items: "shop.Money" } },
    { name: "next", type: ["Order", "null"], default: null },
  ];
  const amount = { type: "bytes", logicalType: "decimal", precision: 4, scale: 2 };
  const { decode, encode } = codecOf(
    "AVRO",
    { type: "record", name: "Order", fields },
    { "shop.Money": avroRecord("shop.Money", { amount }) },
  );
  assert.equal(
    decode(encode('{"prices":[{"amount":0}],"next":{"Order":{"prices":[]}}}')),
    '{"prices":[{"amount":0.00}],"next":{"prices":[],"next":null}}',
  );
  for (const amount of ["0.001", "100", '"1"']) {
    assert.throws(
      () => encode(`{"prices":[],"next":{"prices":[{"amount":${amount}}]}}`),
      /\$.next.prices.0.amount: expected a number/,
    );
  }
  assert.throws(() => encode("{}"), /\$.prices: expected a value/);
  assert.throws(() => encode('{"price":1}'), /\$.price: expected one of the fields/);
  assert.throws(() => decode("000200"), /trailing/);
});

Deno.test("Protobuf has imports, message indexes, zero values and exact numbers", () => {
  const { decode, encode } = codecOf(
    "PROTOBUF",
    `syntax = "proto3"; package shop;
    import "money.proto"; import "confluent/meta.proto"; import "google/protobuf/timestamp.proto";
    import "google/protobuf/descriptor.proto"; import "google/type/date.proto";
    extend google.protobuf.FieldOptions { bool secret = 5000; }
    enum State { NEW = 0; }
    message Key { int64 id = 1 [(secret) = true]; }
    message Outer { map<string, int32> m = 1; message Order {
      uint64 order_id = 1; State state = 2; map<string, Money> prices = 3; google.protobuf.Timestamp at = 4;
      repeated float sizes = 5; optional string note = 6; bytes data = 7; google.type.Date day = 8; } }`,
    {
      "money.proto":
        'syntax = "proto3"; package shop; import "confluent/type/decimal.proto"; message Money { confluent.type.Decimal amount = 1; }',
    },
  );
  assert.deepEqual([encode('{"id":1}'), decode("00")], ["000801", '{"id":0}']);
  const json = '{"order_id":18446744073709551615,"state":"NEW","prices":{"a":{"amount":-1.30}},' +
    '"at":"2026-01-01T00:00:00.000000001Z","sizes":[0.1],"data":"AP8=","day":{"year":1,"month":0,"day":0}}';
  assert.match(encode(json, "shop.Outer.Order"), /^040200/);
  assert.equal(decode(encode(json, "Order")), json);
  assert.throws(() => encode('{"id":"x"}'), /Key.id/);
  assert.throws(() => encode('{"di":1}'), /di/);
  assert.throws(() => decode("0208"), /select no message/);
});

Deno.test("JSON Schema validates with references, and keeps the text", () => {
  const schema = {
    properties: { price: { $ref: "money.json" }, far: { $ref: "https://evil.test/x" } },
    additionalProperties: false,
  };
  const { decode, encode } = codecOf("JSON", schema, {
    "money.json": { properties: { amount: { type: "number" } }, required: ["amount"] },
  });
  assert.equal(decode(encode('{"price": {"amount": 1.10}}')), '{"price": {"amount": 1.10}}');
  assert.throws(() => encode('{"price":{"amount":"1"}}'), /\$.price.amount: .*number/);
  assert.throws(() => encode('{"price":{}}'), /\$.price: .*required.*amount/);
  assert.throws(() => encode('{"prize":1}'), /\$.prize: .*allow/);
  assert.throws(() => encode('{"far":1}'), /Unresolved/);
});

Deno.test("Avro accepts the names that other implementations accept", () => {
  const value = avroRecord("Value", { größe: { type: "enum", name: "E", symbols: ["S", "GROß"] } });
  const { decode, encode } = codecOf(
    "AVRO",
    avroRecord("db-1.2024.Envelope", { before: ["null", value], after: ["null", "Value"] }),
  );
  assert.equal(decode("000202"), '{"before":null,"after":{"größe":"GROß"}}');
  assert.equal(encode('{"before":null,"after":{"db-1.2024.Value":{"größe":"GROß"}}}'), "000202");
  assert.throws(() => encode('{"before":{"größe":"toString"},"after":null}'), /one of S, GROß/);
});

Deno.test("Avro's references may repeat a definition, but not change it", () => {
  const decode = (type: string) =>
    codecOf("AVRO", ["s.A", "s.B"], {
      "s.A": avroRecord("s.A", { a: avroRecord("M", { n: "int" }) }),
      "s.B": avroRecord("s.B", { b: avroRecord("s.M", { n: type }) }),
    }).decode("0202");
  assert.equal(decode("int"), '{"s.B":{"b":{"n":1}}}');
  assert.throws(() => decode("long"), /duplicate type name/);
});

Deno.test("Avro keeps a value or refuses it", () => {
  const roundTrip = (type: unknown, json: string) => {
    const { decode, encode } = codecOf("AVRO", JSON.stringify(type));
    return decode(encode(json));
  };
  const cases: [unknown, string][] = [
    [["double", "long"], "9007199254740993"],
    [["float", "double"], "0.123456789012"],
    [["bytes", "string"], '"ab c"'],
    ["double", "-0.0"],
    [{ type: "bytes", logicalType: "decimal", precision: 5, scale: "2" }, "1.50"],
  ];
  for (const [type, json] of cases) assert.equal(roundTrip(type, json), json);
  assert.equal(roundTrip(["null", "float"], "0.123456789012"), "0.12345679");
  assert.throws(() => roundTrip("float", "1e300"), /expected a number/);
  assert.throws(() => roundTrip("string", '"\\ud800"'), /expected string/);
});

Deno.test("Protobuf shows an Any of an unknown type as bytes", () => {
  const { decode, encode } = codecOf(
    "PROTOBUF",
    'syntax = "proto3"; import "google/protobuf/any.proto"; message M { google.protobuf.Any a = 1; int32 b = 2; }',
  );
  const hex = "000a090a03742f5a120208011005";
  const json = '{"a":{"@type":"t/Z","value":"CAE="},"b":5}';
  assert.deepEqual([decode(hex), encode(json)], [json, hex]);
  assert.throws(() => encode('{"a":{"@type":"t/Z","id":1}}'), /no type t\/Z/);
});

Deno.test("Protobuf's wrappers and Any have the same JSON as other fields", () => {
  const { decode, encode } = codecOf(
    "PROTOBUF",
    `syntax = "proto3"; import "google/protobuf/any.proto"; import "google/protobuf/wrappers.proto";
    import "confluent/type/decimal.proto";
    message M { google.protobuf.Int64Value a = 1; google.protobuf.FloatValue b = 2; google.protobuf.Any c = 3; }
    message N { int64 order_id = 1; confluent.type.Decimal sum = 2; }`,
  );
  const json =
    '{"a":9007199254740993,"b":0.1,"c":{"@type":"t/N","order_id":9007199254740993,"sum":1.50}}';
  assert.equal(decode(encode(json)), json);
});

Deno.test("Protobuf requires required fields, and takes exact numbers in extensions", () => {
  const { decode, encode } = codecOf(
    "PROTOBUF",
    'syntax = "proto2"; message M { required string a = 1; extensions 9; } extend M { optional int64 e = 9; }',
  );
  for (const json of ["{}", '{"a":null}', '{"a":1.10}']) {
    assert.throws(() => encode(json), /M.a: expected/);
  }
  const json = '{"a":"","[e]":9007199254740993}';
  assert.equal(decode(encode(json)), json);
});

Deno.test("Protobuf accepts an import of options that names a field type", () => {
  const { decode } = codecOf(
    "PROTOBUF",
    'import "rules.proto"; message M { optional int32 a = 1; }',
    {
      "rules.proto":
        'import "google/protobuf/descriptor.proto"; message Path { optional google.protobuf.FieldDescriptorProto.Type type = 1; }',
    },
  );
  assert.equal(decode("000801"), '{"a":1}');
});

Deno.test("JSON Schema finds a reference by its name or its $id", () => {
  const number = { type: "number" };
  const $id = "https://shop.test/money";
  const cases: [object, Record<string, object>][] = [
    [{ $ref: $id }, { money: { $id, ...number } }],
    [{ $id: "a/b.json", $ref: "m#/$defs/number" }, { m: { $defs: { number } } }],
    [{ $ref: "a/m" }, { n: number, "a/m": { $ref: "n" } }],
    [{ $ref: "m" }, { m: { $id, $defs: { number }, $ref: `${$id}#/$defs/number` } }],
    [{ $id, $ref: "./m" }, { m: { $id: "https://other.test/", ...number } }],
    [{ $id, $ref: "m" }, { m: { $id, $defs: { number }, $ref: "#/$defs/number" } }],
  ];
  for (const [schema, references] of cases) {
    const { encode } = codecOf("JSON", schema, references);
    assert.equal(encode("1"), "31");
    assert.throws(() => encode("true"), /Expected "number"/);
  }
});

Deno.test("JSON Schema applies a reference of a newer draft", () => {
  const $schema = "https://json-schema.org/draft/2020-12/schema";
  const { encode } = codecOf(
    "JSON",
    { $ref: "tuple" },
    { tuple: { $schema, prefixItems: [{ type: "number" }] } },
  );
  assert.equal(encode("[1]"), "5b315d");
  assert.throws(() => encode("[true]"), /Expected "number"/);
});

Deno.test("Protobuf knows all of google.type, and shows a time that is out of range", () => {
  const files =
    "calendar_period color date datetime dayofweek decimal expr fraction interval latlng localized_text money month phone_number postal_address quaternion timeofday";
  const imports = files.split(" ").map((name) => `import "google/type/${name}.proto";`).join("");
  const { decode } = codecOf(
    "PROTOBUF",
    `syntax = "proto3"; ${imports} message A { google.type.Month month = 1; google.protobuf.Timestamp at = 2; }`,
  );
  assert.equal(
    decode("00080c120708808080808020"),
    '{"month":"DECEMBER","at":{"seconds":1099511627776,"nanos":0}}',
  );
  assert.equal(decode("00080c1200"), '{"month":"DECEMBER","at":"1970-01-01T00:00:00Z"}');
});

Deno.test("Avro names the record of a union, and accepts the schemas that Java does", () => {
  const event = (name: string) => ({ ...avroRecord(name, { id: "int" }), namespace: "a$b" });
  const events = codecOf("AVRO", ["null", event("Opened"), event("Closed")]);
  assert.equal(events.decode("040e"), '{"a$b.Closed":{"id":7}}');
  assert.deepEqual(
    [events.encode(events.decode("040e")), events.encode('{"id":7}')],
    ["040e", "020e"],
  );
  const id = { type: "fixed", name: "Id", namespace: "", size: 16, logicalType: "uuid" };
  const fields = [id, "Id", { type: "Id" }]
    .map((type, at) => ({ name: `f${at}`, type, order: "IGNORE" }));
  const ids = codecOf("AVRO", { type: "record", name: "shop.Order", fields });
  const hex = "123e4567e89b12d3a456426614174000".repeat(3);
  assert.equal(JSON.parse(ids.decode(hex)).f2, "123e4567-e89b-12d3-a456-426614174000");
  assert.equal(ids.encode(ids.decode(hex)), hex);
});

Deno.test("Protobuf shows a list of map entries as a map, and knows Google's own files", () => {
  const imports = ["api", "descriptor"].map((name) => `import "google/protobuf/${name}.proto";`);
  const { decode, encode } = codecOf(
    "PROTOBUF",
    `syntax = "proto3"; ${imports.join(" ")} message Order {
      repeated Entry labels = 1; google.protobuf.Api api = 2; float most = 3; double zero = 4;
      google.protobuf.DescriptorProto type = 5;
      message Entry { option map_entry = true; string key = 1; Order value = 2; }
    }`,
  );
  const json = '{"labels":{"a":{"labels":{},"most":0,"zero":0}},"api":{"name":"b"},' +
    '"most":3.4028234663852886e+38,"zero":0,"type":{"name":"c"}}';
  assert.equal(decode(encode(json)), json);
});

Deno.test("JSON Schema accepts the patterns of other validators", () => {
  const cases = { "^\\d{3}\\-\\d$": "123-4", "^[\\w-.]+$": "a-b.c", "(?i)^a\\_\\\\w$": "A_\\w" };
  for (const [pattern, value] of Object.entries(cases)) {
    const { decode, encode } = codecOf("JSON", { type: "string", pattern });
    assert.equal(JSON.parse(decode(encode(JSON.stringify(value)))), value);
    assert.throws(() => encode('"?"'), /does not match/);
  }
});

Deno.test("Protobuf keeps negative zero in a field with presence", () => {
  const { decode, encode } = codecOf(
    "PROTOBUF",
    'syntax = "proto3"; message M { optional double d = 1; }',
  );
  assert.equal(decode("00090000000000000080"), '{"d":-0.0}');
  assert.equal(encode('{"d":-0.0}'), "00090000000000000080");
});
