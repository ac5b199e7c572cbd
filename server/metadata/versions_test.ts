import assert from "node:assert/strict";
import { registration } from "../../tests/helpers/metadata/mod.ts";
import {
  type Command,
  decodeCommand,
  encodeCommand,
  METADATA_FORMAT,
  METADATA_FORMAT_MIN,
} from "./command.ts";
import { MetadataMachine } from "./machine.ts";
import { FIRST_COPY_CODE } from "./mirror/mirror_info.ts";
import { MetadataState } from "./state.ts";
import { requireFormat } from "./versions.ts";

const NEXT = METADATA_FORMAT + 1;
const RAISE: Command = { kind: "raiseFormat", format: NEXT };

/** Two nodes that run this build. */
function setUp() {
  const state = new MetadataState();
  const apply = (command: Command) => state.apply(decodeCommand(encodeCommand(command)), []);
  const start = (id: number, formatMax: number) =>
    apply(registration(id, { build: { version: "x", commit: "y", formatMax } }));
  for (const id of [1, 2]) start(id, METADATA_FORMAT);
  return { apply, start, state };
}

Deno.test("Upgrading all nodes doesn't raise the metadata version", () => {
  const { start, state } = setUp();
  for (const id of [1, 2]) assert.ok(start(id, NEXT).ok);
  assert.equal(state.format, METADATA_FORMAT);
});

Deno.test("raiseFormat is rejected after a rollback, and the older build can still apply it", () => {
  const { apply, start, state } = setUp();
  for (const id of [1, 2]) start(id, NEXT);
  start(2, METADATA_FORMAT);
  assert.match(JSON.stringify(apply(RAISE)), /not supported by node 2: upgrade/);
  assert.equal(state.format, METADATA_FORMAT);
});

Deno.test("An accepted raiseFormat stops a build that doesn't support the version", () => {
  const { apply, start, state } = setUp();
  for (const id of [1, 2]) start(id, NEXT);
  assert.throws(() => apply(RAISE), /upgrade this node/);
  assert.equal(state.format, METADATA_FORMAT);
});

Deno.test("A node that doesn't support the cluster's metadata version can't register", () => {
  const { start, state } = setUp();
  state.format = NEXT;
  assert.match(JSON.stringify(start(3, METADATA_FORMAT)), /upgrade node 3/);
  assert.ok(!state.nodes.has(3));
});

Deno.test("requireFormat() names the feature and the command that enables it", () => {
  const feature = { name: "mirroring", format: 2 };
  assert.throws(() => requireFormat({ format: 1 }, feature), /mirroring needs.*upgrade finalize/);
  requireFormat({ format: 2 }, feature);
});

Deno.test("MetadataMachine takes no snapshot of an old log until it has replayed the finalization", () => {
  const machine = new MetadataMachine();
  const commands: Command[] = [
    ...[METADATA_FORMAT_MIN - 1, METADATA_FORMAT_MIN].map((formatMax) =>
      registration(1, { build: { version: "x", commit: "y", formatMax } })
    ),
    { kind: "raiseFormat", format: METADATA_FORMAT_MIN },
  ];
  const allowed = commands.map((command, index) => {
    machine.apply(index + 1, encodeCommand(command));
    return machine.canSnapshot;
  });
  assert.deepEqual(allowed, [false, false, true]);
});

Deno.test("The code of a first copy is the one that released versions have stored", () => {
  assert.equal(FIRST_COPY_CODE, "the first copy has not caught up");
});
