import assert from "node:assert/strict";
import { fake } from "../../tests/helpers/fake.ts";
import { decodeMessage, encodeMessage, type RaftNode } from "../../raft/mod.ts";
import { PROTOCOL_VERSION } from "../rpc/mod.ts";
import { type Metadata, serveMetadata } from "./metadata.ts";

Deno.test("The raft handler drops only durability claims from another disk with a known id", () => {
  const heard: string[] = [];
  const nodes = new Map([[2, { incarnation: "known disk" }]]);
  const raft = {
    step: (from: number, message: Uint8Array) =>
      heard.push(`${from} ${decodeMessage(message).type}`),
  };
  const endpoints = serveMetadata({
    raft: fake<RaftNode>(raft),
    metadata: fake<Metadata>({ state: { nodes } }),
  });
  const say = (nodeId: number, incarnation: string) => {
    const header = { from: nodeId, to: 1, term: 1 };
    for (
      const message of [
        { type: "VoteReply", ...header, preVote: false, granted: true },
        { type: "HeartbeatReply", ...header, round: 1 },
        { type: "Heartbeat", ...header, committed: 1, round: 1 },
      ] as const
    ) {
      const caller = {
        nodeId,
        incarnation,
        nodeEpoch: "",
        claim: { kind: 0, endS: 0 },
        isAuthenticated: true,
        version: PROTOCOL_VERSION,
      };
      endpoints.raft!.dispatch(encodeMessage(message), caller);
    }
  };
  say(2, "other disk");
  assert.deepEqual(heard.splice(0), ["2 Heartbeat"]);
  say(2, "known disk");
  assert.equal(heard.splice(0).length, 3);
  // The sender's join may not be applied locally yet.
  say(3, "disk");
  assert.equal(heard.length, 3);
});
