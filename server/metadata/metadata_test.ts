import assert from "node:assert/strict";
import { fake } from "../../tests/helpers/fake.ts";
import { type RaftNode, RaftTimeoutError } from "../../raft/mod.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { RejectedError, UnavailableError } from "../common/mod.ts";
import type { Peers } from "../rpc/mod.ts";
import type { Command } from "./command.ts";
import { MetadataMachine } from "./machine.ts";
import { Metadata, METADATA_RPC } from "./metadata.ts";
import type { TopicIds } from "./topic_id.ts";

Deno.test("Metadata.stop() fails proposals that are waiting for a leader", async () => {
  const clock = new SimClock();
  const metadata = new Metadata({
    machine: new MetadataMachine(),
    raft: { isLeader: false, status: { id: 1, leader: null } } as RaftNode,
    peers: {} as Peers,
    topicIds: {} as TopicIds,
    clock,
  });
  const seal: Command = { kind: "beginSeal", partition: "t", segment: 1 };
  const proposed = metadata.propose(seal, { timeoutMs: 5000 });
  await clock.runFor(1000);
  metadata.stop();
  const refused = assert.rejects(proposed, UnavailableError);
  await clock.settle(refused, { maxMs: 50 });
});

Deno.test("Metadata.refresh() fails with a retriable error if no quorum responds", async () => {
  const raft = { readIndex: () => Promise.reject(new RaftTimeoutError("No leader.")) };
  const metadata = new Metadata({
    machine: new MetadataMachine(),
    raft: fake<RaftNode>(raft),
    peers: {} as Peers,
    topicIds: {} as TopicIds,
    clock: new SimClock(),
  });
  await assert.rejects(metadata.refresh({ timeoutMs: 1 }), UnavailableError);
});

Deno.test("Metadata.propose() rejects a command that no node could decode", async () => {
  const machine = new MetadataMachine();
  const proposed: Uint8Array[] = [];
  const metadata = new Metadata({
    machine,
    raft: fake<RaftNode>({
      isLeader: true,
      propose: (command: Uint8Array) => {
        proposed.push(command);
        return Promise.resolve({ index: 2, result: { ok: true } });
      },
    }),
    peers: {} as Peers,
    topicIds: {} as TopicIds,
    clock: new SimClock(),
  });
  const grant = (resources: number, letters: number) => {
    const acl = { operation: "read", resource: "topic", isPrefix: false } as const;
    const add = Array.from({ length: resources }, () => ({ ...acl, name: "x".repeat(letters) }));
    return metadata.propose({ kind: "alterAcls", user: "u", add, remove: [] }, { timeoutMs: 1 });
  };
  await assert.rejects(grant(1, 70_000), RejectedError);
  await assert.rejects(grant(5000, 250), RejectedError, "too long for Raft");
  assert.equal(proposed.length, 0, "once it is in the log, every node stops there at each start");
  await grant(1, 250);
  assert.equal(proposed.length, 1);
});

Deno.test("Another node can decode a rejection reason, for any client input", () => {
  const rejection = `there is no user ${"x".repeat(65_530)}`;
  const { decode, encode } = METADATA_RPC.propose.response;
  const response = decode(encode({ index: 7, rejection }) as Uint8Array);
  assert.match(response!.rejection!, /^there is no user x+$/);
});
