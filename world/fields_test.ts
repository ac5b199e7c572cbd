import assert from "node:assert/strict";
import { MalformedError } from "./bytes.ts";
import {
  bool,
  bytes,
  decodeField,
  dictionaryList,
  encodeField,
  list,
  mapped,
  oneOf,
  orNull,
  string,
  struct,
  u32,
  u64,
  u8,
} from "./fields.ts";

const PLACE = struct({
  name: string,
  at: orNull(u64),
  tags: list(oneOf(["old", "new"])),
  isOpen: bool,
  digest: bytes,
  counts: mapped(list(u32), { from: (all: Set<number>) => [...all], to: (all) => new Set(all) }),
  last: u8,
});
const VALUE = {
  name: "a",
  at: null,
  tags: ["new" as const, "old" as const],
  isOpen: true,
  digest: Uint8Array.of(1, 2),
  counts: new Set([7]),
  last: 9,
};

Deno.test("struct() encodes its fields in declaration order, and round-trips", () => {
  const encoded = encodeField(PLACE, VALUE);
  assert.deepEqual(
    [...encoded],
    [1, 0, 0, 0, 97, 0, 2, 0, 0, 0, 1, 0, 1, 2, 0, 0, 0, 1, 2, 1, 0, 0, 0, 7, 0, 0, 0, 9],
  );
  assert.deepEqual(decodeField(PLACE, encoded), VALUE);
  for (let end = 0; end < encoded.length; end++) {
    assert.throws(() => decodeField(PLACE, encoded.subarray(0, end)), MalformedError, `${end}`);
  }
});

Deno.test("oneOf() rejects an unknown value from a later version", () => {
  assert.throws(() => decodeField(oneOf(["a"]), Uint8Array.of(1)), /upgrade this node/);
});

Deno.test("dictionaryList() encodes a repeated object once, and preserves its identity", () => {
  const field = dictionaryList(PLACE);
  const values = [VALUE, { ...VALUE, name: "b" }, ...Array(1000).fill(VALUE)];
  const encoded = encodeField(field, values);
  assert.ok(encoded.length < 5 * values.length);
  const decoded = decodeField(field, encoded);
  assert.deepEqual(decoded, values);
  assert.equal(new Set(decoded).size, 2);
  encoded[encoded.length - 4] = 2;
  assert.throws(() => decodeField(field, encoded), MalformedError);
});
