import assert from "node:assert/strict";
import { SeededRandom } from "../../../tests/sim/world/mod.ts";
import {
  encodeRotation,
  isPublicKey,
  newKey,
  openRotation,
  publicKeyOf,
  sealSecret,
} from "./sealed_secret.ts";

const random = new SeededRandom("sealed");
const [member, removed] = [newKey(random), newKey(random)];

function rotationTo(secret: string, earlier: string[]): Uint8Array {
  const sealed = sealSecret(secret, { recipients: [publicKeyOf(member)], random });
  return encodeRotation(secret, {
    generation: earlier.length,
    sealed,
    history: { earlier, exposedPasswords: [] },
  });
}

Deno.test("publicKeyOf() matches the test vector in RFC 7748, section 6.1", () => {
  assert.equal(
    publicKeyOf("77076d0a7318a57d3c16c17251b26645df4c2f87ebc0992ab177fba51db92c2a"),
    "8520f0098930a754748b7ddcb43ef75a0dbf3a0d26381af4eba4a98eaa9b4e6a",
  );
  assert.deepEqual([publicKeyOf(member), "00".repeat(32), "ab", ""].map(isPublicKey), [
    true,
    false,
    false,
    false,
  ]);
});

Deno.test("openRotation() decrypts a newer secret only for its recipients", () => {
  const rotation = rotationTo("s2", ["s1", "s0"]);
  const open = (generation: number, key: string) =>
    openRotation(rotation, { generation, secret: `s${generation}`, privateKeys: [key] });
  assert.deepEqual(
    [open(0, member), open(1, member), open(2, member), open(1, removed)],
    ["s2", "s2", null, null],
  );
});

Deno.test("openRotation() rejects a rotation forged with an earlier secret", () => {
  const own = { generation: 1, secret: "s1", privateKeys: [member] };
  for (const earlier of [["s0", "s0"], ["", "s0"], ["guess", "guess", "s0"]]) {
    assert.equal(openRotation(rotationTo("mine", earlier), own), null);
  }
});

Deno.test("openRotation() rejects a rotation that is modified or truncated at any byte", () => {
  const rotation = rotationTo("s1", ["s0"]);
  const own = { generation: 0, secret: "s0", privateKeys: [member] };
  for (let at = 0; at < rotation.length; at += 3) {
    assert.equal(openRotation(rotation.with(at, rotation[at]! ^ 1), own), null);
    assert.equal(openRotation(rotation.subarray(0, at), own), null);
  }
});
