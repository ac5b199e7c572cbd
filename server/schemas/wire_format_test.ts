import assert from "node:assert/strict";
import { frame, unframe } from "./wire_format.ts";

function messageOf(value: string, header?: string) {
  const headers = header ? [{ name: "__value_schema_id", value: Uint8Array.fromHex(header) }] : [];
  return { key: null, value: Uint8Array.fromHex(value), headers };
}

Deno.test("unframe() finds the id in the payload or in a header, which may have message indexes", () => {
  const payload = Uint8Array.of(0, 0xff);
  const guid = "00112233-4455-6677-8899-aabbccddeeff";
  assert.deepEqual(unframe(messageOf("000000010200ff"), "value"), { id: "258", payload });
  assert.deepEqual(unframe(messageOf("00ff", "0000000007"), "value"), { id: "7", payload });
  assert.deepEqual(unframe(messageOf("ff", `01${guid.replaceAll("-", "")}00`), "value"), {
    id: guid,
    payload,
  });
  for (const value of ["00000001", "0000000000000007", "01".repeat(20)]) {
    assert.equal(unframe(messageOf(value), "value"), null);
  }
});

Deno.test("frame() drops the header of an earlier schema", () => {
  assert.deepEqual(
    frame(messageOf("", "0000000007"), "value", { id: 8, payload: Uint8Array.of(1) }),
    messageOf("000000000801"),
  );
});
