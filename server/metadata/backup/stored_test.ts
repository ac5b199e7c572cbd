import assert from "node:assert/strict";
import {
  creation,
  registration,
  sealing,
  stateAfter,
} from "../../../tests/helpers/metadata/mod.ts";
import { type Command, type CommandOf, decodeCommand, encodeCommand } from "../command.ts";
import { decodeSnapshot, encodeSnapshot } from "../snapshot.ts";
import { isOffloaded } from "./stored.ts";

const SETTINGS = { "cleanup.policy": "compact", "local.retention.bytes": "0" };

function logs(generation = 0, sha256: string | null = "ab".repeat(32)) {
  return [1, 2, 3, 4, 5].map((segment) => ({ partition: "t", segment, generation, sha256 }));
}

function store(prefix: string | null = "a", generation = 0): Command {
  return { kind: "storeSegments", prefix, segments: logs(generation) };
}

function release(prefix = "a", generation = 0): Command {
  return { kind: "offloadSegments", prefix, segments: logs(generation) };
}

/** Four sealed segments of ten offsets. `seals` overrides fields of each seal. */
function setUp(seals: Partial<CommandOf<"sealSegment">>[] = []) {
  const seal = { expectedNodeEpoch: "r1", nextReplicas: [1, 2, 3] };
  const state = stateAfter([
    ...[1, 2, 3].map((id) => registration(id)),
    creation([1, 2, 3], { settings: SETTINGS }),
    ...[1, 2, 3, 4].map((number) => sealing(number, 10, { ...seal, ...seals[number - 1] })),
  ]);
  const { segments } = state.partitions.get("t")!;
  /** Returns the numbers of the offloaded segments. */
  const apply = (...commands: Command[]) => {
    for (const command of commands) state.apply(decodeCommand(encodeCommand(command)), []);
    assert.deepEqual(decodeSnapshot(encodeSnapshot(state)).partitions, state.partitions);
    return segments.filter(isOffloaded).map(({ number }) => number);
  };
  return { apply, stored: () => segments.map(({ stored }) => stored) };
}

Deno.test("offloadSegments offloads only segments uploaded to that prefix, including the last sealed one", () => {
  const { apply, stored } = setUp();
  assert.deepEqual(apply(release()), []);
  assert.deepEqual(apply(store("a", 1), release()), []);
  assert.deepEqual(apply(store("old"), release()), []);
  assert.deepEqual(apply(store(), store(null), release()), []);
  assert.deepEqual(apply(store(), release()), [1, 2, 3, 4]);
  assert.deepEqual(stored(), ["a", "a", "a", "a", null]);
  apply(store(null));
  assert.deepEqual(stored(), ["a", "a", "a", "a", null]);
});

Deno.test("offloadSegments retains segments with producer state, open transactions or queue state locally", () => {
  const releasedWith = (seal: Partial<CommandOf<"sealSegment">>) =>
    setUp([{}, seal]).apply(store(), release());
  assert.deepEqual(releasedWith({ hasProducers: true }), [1, 3, 4]);
  assert.deepEqual(releasedWith({ hasQueues: true }), [1, 3, 4]);
  assert.deepEqual(releasedWith({ hasProducers: true, firstUnstableOffset: 10 }), [1]);
  assert.deepEqual(releasedWith({ hasProducers: true, firstUnstableOffset: 9 }), []);
});

Deno.test("offloadSegments does nothing after local retention or the backup is disabled", () => {
  for (const settings of [{}, { ...SETTINGS, "remote.storage.enable": "false" }]) {
    const change = { topic: "t", topicEpoch: 1, before: SETTINGS, settings };
    assert.deepEqual(setUp().apply(store(), { kind: "changeSettings", ...change }, release()), []);
  }
});

Deno.test("offloadSegments invalidates a repair that started before it", () => {
  const { apply } = setUp();
  const copy = { kind: "addReplica", partition: "t", segment: 1, node: 1 } as const;
  assert.deepEqual(apply(store(), release(), { ...copy, expectedChanges: 0 }), [1, 2, 3, 4]);
  assert.deepEqual(apply({ ...copy, expectedChanges: 1 }), [2, 3, 4]);
});

Deno.test("A compacted segment doesn't inherit the uploaded state of its source segments", () => {
  const { apply, stored } = setUp();
  const names = { partition: "t", topicEpoch: 1, generation: 1 };
  apply(store(), release(), {
    kind: "beginRewrite",
    ...names,
    segment: 1,
    node: 1,
    nodeEpoch: "r1",
  }, {
    kind: "replaceSegments",
    ...names,
    count: 20,
    bytes: 5,
    timestampMsMax: 7,
    segments: [1, 2].map((number) => ({ number, generation: 0 })),
    replicas: [1, 2],
    carriedOver: 0,
    keepsMessages: false,
    object: null,
  });
  assert.deepEqual(apply(store(), release(), release("a", 1)), [3, 4]);
  assert.deepEqual(stored(), [null, "a", "a", null]);
  assert.deepEqual(apply(store("a", 1), release("a", 1)), [1, 3, 4]);
});

Deno.test("storeSegments requires a digest, and copies and offloads must match it", () => {
  const { apply, stored } = setUp();
  const other = logs(0, "cd".repeat(32));
  apply({ kind: "storeSegments", prefix: "a", segments: logs(0, null) });
  assert.equal(stored()[0], null);
  apply(store("a"), { kind: "storeSegments", prefix: "b", segments: other });
  assert.equal(stored()[0], "a");
  assert.deepEqual(apply({ kind: "offloadSegments", prefix: "a", segments: other }), []);
  apply(store(null), { kind: "storeSegments", prefix: "b", segments: other });
  assert.equal(stored()[0], "b");
});
