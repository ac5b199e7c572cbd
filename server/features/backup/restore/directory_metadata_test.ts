import assert from "node:assert/strict";
import { registration } from "../../../../tests/helpers/metadata/mod.ts";
import { ANONYMOUS, BASIC_OPERATIONS, EVERYONE, type Operation } from "../../../common/mod.ts";
import { encodeCommand } from "../../../metadata/command.ts";
import { type Command, MetadataState, raiseRestoredFormat } from "../../../metadata/mod.ts";
import { fillGaps, replayRemains } from "./directory_metadata.ts";

const FINALIZE: Command = { kind: "raiseFormat", format: 3 };
const GRANT = alter(EVERYONE, "add", ["read"]);

function start(id: number, formatMax: number): Command {
  return registration(id, { build: { version: "x", commit: "y", formatMax } });
}

function alter(user: string, side: "add" | "remove", operations: readonly Operation[]): Command {
  const acls = operations.map((operation) => ({
    operation,
    resource: "topic",
    isPrefix: false,
    name: "t",
  }));
  return { kind: "alterAcls", user, add: [], remove: [], [side]: acls };
}

/** Returns the principals that have ACLs after a restore without the command `lost`. */
function restoredPrincipals(commands: Command[], lost?: Command): string[] {
  const original = new MetadataState();
  original.format = 1;
  const entries = commands.flatMap((command, at) => {
    const data = encodeCommand(command, original.format);
    original.apply(command, []);
    return command === lost ? [] : [{ kind: "command" as const, index: at + 1, term: 1, data }];
  });
  const { state } = replayRemains({ entries, snapshot: null }, null);
  raiseRestoredFormat(state);
  return [...state.users.acls.keys()];
}

Deno.test("replayRemains() applies a revocation that follows a rejected finalization", () => {
  const older = start(2, 2);
  const log = [
    start(1, 2),
    older,
    GRANT,
    start(1, 3),
    FINALIZE,
    alter(EVERYONE, "remove", ["read"]),
  ];
  assert.deepEqual(restoredPrincipals(log, older), []);
});

Deno.test("replayRemains() applies a revocation that follows a lost finalization", () => {
  const before = [start(1, 2), alter("bob", "add", BASIC_OPERATIONS), start(1, 3)];
  const log = [...before, FINALIZE, alter("bob", "remove", ["all"]), GRANT];
  assert.deepEqual(restoredPrincipals(log, FINALIZE), [EVERYONE]);
});

Deno.test("replayRemains() keeps the version of an old log that doesn't begin with a registration", () => {
  assert.deepEqual(restoredPrincipals([GRANT, start(1, 2)]), [EVERYONE, ANONYMOUS]);
});

Deno.test("fillGaps() takes entries only up to one that both logs have", () => {
  const logOf = (...terms: (number | null)[]) => ({
    snapshot: null,
    isEndLost: false,
    entries: terms.flatMap((term, at) =>
      term === null ? [] : { index: at + 1, term, kind: "command" as const, data: new Uint8Array() }
    ),
  });
  assert.deepEqual(
    fillGaps(logOf(1, null, 1, null, 3), logOf(1, 1, 1, 2, 2)),
    logOf(1, 1, 1, null, 3),
  );
});
