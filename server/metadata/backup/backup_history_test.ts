import assert from "node:assert/strict";
import {
  creation,
  registration,
  sealing,
  stateAfter,
} from "../../../tests/helpers/metadata/mod.ts";
import { backupPrefixOf, CLAIMS_MAX } from "./backup_history.ts";
import { type Command, decodeCommand, encodeCommand } from "../command.ts";
import { decodeSnapshot, encodeSnapshot } from "../snapshot.ts";

const MOVE: Command = { kind: "moveBackup", suffix: "", newSuffix: ".a" };

function setUp() {
  const state = stateAfter([
    registration(1),
    creation([1]),
    sealing(1, 1, { expectedNodeEpoch: "r1", nextReplicas: [1] }),
  ]);
  const apply = (command: Command) => state.apply(decodeCommand(encodeCommand(command)), []).ok;
  const claim = (number: number, token = `t${number}`, suffix = "") =>
    apply({ kind: "claimBackup", suffix, number, token });
  return { apply, claim, state };
}

Deno.test("claimBackup accepts only the next number, and retains the newest tokens", () => {
  const { claim, state } = setUp();
  assert.deepEqual([claim(1), claim(1), claim(1, "other"), claim(3)], [true, true, false, false]);
  for (let number = 2; number <= CLAIMS_MAX + 1; number++) assert.ok(claim(number));
  const { claimCount, tokens } = state.backup;
  assert.deepEqual([claimCount, tokens.length, tokens[0]], [CLAIMS_MAX + 1, CLAIMS_MAX, "t2"]);
});

Deno.test("A conflict survives snapshots, and blocks claims until the backup moves", () => {
  const { apply, claim, state } = setUp();
  claim(1);
  apply({ kind: "reportBackupConflict", suffix: "", conflict: "a clone" });
  apply({ kind: "reportBackupCorruption", suffix: "", damage: "a gap", missing: ["x"] });
  assert.deepEqual(decodeSnapshot(encodeSnapshot(state)).backup, state.backup);
  assert.equal(claim(2), false);
  assert.deepEqual([apply(MOVE), apply(MOVE), state.backup.unclosed], [true, true, [""]]);
  assert.deepEqual([backupPrefixOf(state, "c"), claim(1, "t", ".a")], ["c.a", true]);
});

Deno.test("After a move, late commands for the old prefix are rejected", () => {
  const { apply, claim, state } = setUp();
  apply(MOVE);
  const segments = [{ partition: "t", segment: 1, generation: 0, sha256: "ab".repeat(32) }];
  assert.equal(claim(1), false);
  assert.equal(apply({ kind: "reportBackupConflict", suffix: "", conflict: "late" }), false);
  assert.equal(apply({ kind: "storeSegments", prefix: "c", segments }), false);
  assert.equal(apply({ kind: "storeSegments", prefix: "c.a", segments }), true);
  assert.equal(state.partitions.get("t")!.segments[0]!.stored, "c.a");
});
