import assert from "node:assert/strict";
import { fake } from "../../tests/helpers/fake.ts";
import type { RaftStatus } from "../../raft/mod.ts";
import { nodesReport } from "./nodes_report.ts";
import { registration, stateAfter } from "../../tests/helpers/metadata/mod.ts";

Deno.test("nodesReport() shows which nodes are draining, and which were declared lost", () => {
  const state = stateAfter([1, 2, 3].map((id) => registration(id)));
  state.apply({ kind: "drainNode", id: 2 }, []);
  state.apply({ kind: "declareNodeLost", id: 3 }, []);
  const raft = fake<RaftStatus>({ leader: 1, config: { voters: [1, 2, 3], learners: [] } });
  const nodes = nodesReport(state, raft, { isLive: (id) => id !== 3, listener: 0 });
  const flags = nodes.map((node) => [node.isDraining, node.isDeclaredLost, node.isLive]);
  assert.deepEqual(flags, [[false, false, true], [true, false, true], [true, true, false]]);
});

Deno.test("nodesReport() lists nodes by id, in whatever order they joined", () => {
  const state = stateAfter([1, 3, 2].map((id) => registration(id)));
  const raft = fake<RaftStatus>({ leader: 1, config: { voters: [1], learners: [] } });
  assert.deepEqual(
    nodesReport(state, raft, { isLive: () => true, listener: 0 }).map(({ id }) => id),
    [1, 2, 3],
  );
});
