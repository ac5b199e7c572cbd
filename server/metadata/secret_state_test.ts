import assert from "node:assert/strict";
import { decodeSnapshot, encodeSnapshot, MetadataState } from "./mod.ts";

Deno.test("A rotation applies only if it lists exactly the members, and only once per generation", () => {
  const state = new MetadataState();
  const addresses = { raftHost: "h", raftPort: 1, clientHost: "h", clientPort: 2, nodeEpoch: "e" };
  for (const id of [1, 2, 3]) {
    state.apply({
      kind: "registerNode",
      id,
      incarnation: `${id}`,
      publicKey: `k${id}`,
      ...addresses,
    }, []);
  }
  for (const kind of ["drainNode", "removeNode"] as const) state.apply({ kind, id: 3 }, []);
  const rotate = (generation: number, recipients: string[], byte = 1) =>
    state.apply({ kind: "rotateSecret", generation, recipients, rotation: Uint8Array.of(byte) }, [])
      .ok;
  for (const recipients of [["k1"], ["k1", "old"], ["k1", "k2", "k3"]]) {
    assert.equal(rotate(1, recipients), false);
  }
  assert.equal(rotate(2, ["k1", "k2"]), false);
  assert.equal(decodeSnapshot(encodeSnapshot(state)).secret.isDue, true);
  assert.deepEqual([rotate(1, ["k1", "k2"], 7), rotate(1, ["k1", "k2"], 8)], [true, true]);
  const expected = { generation: 1, rotation: Uint8Array.of(7), isDue: false };
  assert.deepEqual(decodeSnapshot(encodeSnapshot(state)).secret, expected);
});
