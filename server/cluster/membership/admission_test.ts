import assert from "node:assert/strict";
import { ClaimKind, type Hello, NO_CLUSTER, RejectionCode } from "../../rpc/mod.ts";
import type { NodeInfo } from "../../metadata/mod.ts";
import { type AdmissionView, admit, Refusals } from "./admission.ts";

const view = {
  hasContactedMajority: false,
  isServing: false,
  nowMs: 0,
};
const refusalWith = (code: number) => ({ reason: "no", code, isProved: false });
/** A refusal by a node that has proved that it belongs to the cluster. */
const provenRefusal = (code: number) => ({ ...refusalWith(code), isProved: true });

Deno.test("Refusals.note() accepts a final refusal from a peer that proves its identity", () => {
  for (const code of [RejectionCode.removed, RejectionCode.rolledBackCopy]) {
    const refusal = provenRefusal(code);
    assert.equal(new Refusals().note(2, refusal, { ...view, isServing: true }), "no");
  }
});

Deno.test("Refusals.note() ignores refusals of other programs at the peers' addresses", () => {
  for (const code of Object.values(RejectionCode)) {
    const refusals = new Refusals();
    for (let nowMs = 0; nowMs < 60_000; nowMs += 1000) {
      for (const from of [1, 2]) {
        assert.equal(refusals.note(from, refusalWith(code), { ...view, nowMs }), null);
      }
    }
  }
});

Deno.test("Refusals.note() accepts `otherCluster` while a node starts", () => {
  const refusal = provenRefusal(RejectionCode.otherCluster);
  assert.match(new Refusals().note(1, refusal, view)!, /right data directory/);
});

Deno.test("Refusals.note() ignores `otherCluster` if the node serves clients or has heard a majority", () => {
  const foreign = provenRefusal(RejectionCode.otherCluster);
  for (const member of [{ ...view, hasContactedMajority: true }, { ...view, isServing: true }]) {
    const refusals = new Refusals();
    for (const from of [1, 2, 1]) assert.equal(refusals.note(from, foreign, member), null);
  }
});

Deno.test("Refusals.note() never accepts `otherDisk`, since the other side may be behind", () => {
  for (const code of [RejectionCode.otherDisk, RejectionCode.notNow, 99]) {
    assert.equal(new Refusals().note(1, provenRefusal(code), view), null);
  }
});

const CLUSTER = "11111111-2222-4333-8444-555555555555";
const runOf = (n: number) => `0000000${n}-7654-8210-9edc-ba9876543210`;
const registered: NodeInfo = {
  id: 2,
  incarnation: "01234567-89ab-4def-8123-456789abcdef",
  raftHost: "n2",
  raftPort: 6002,
  clientHost: "n2",
  clientPort: 8082,
  nodeEpoch: runOf(1),
};

const member: Hello = {
  version: 3,
  purpose: "stream",
  forNode: 1,
  hasPacketMac: true,
  claim: { kind: ClaimKind.secret, endS: 0 },
  isProved: true,
  nodeId: 2,
  clusterId: CLUSTER,
  incarnation: registered.incarnation,
  nodeEpoch: runOf(1),
  raftAddress: { host: "n2", port: 7002 },
  clientAddress: { host: "n2", port: 9082 },
  pastNodeEpochs: { confirmed: runOf(1), pending: [] },
  rollbackCounter: 7,
};
const node1: AdmissionView = {
  nodeId: 1,
  incarnation: "own",
  clusterId: CLUSTER,
  metadata: { format: 3, nodes: new Map([[registered.id, registered]]), removed: new Set() },
  isConnected: () => false,
  needsPassword: false,
  isOpen: false,
  isRolledBack: () => false,
};

/** The reply of node 1 to a start of node 2's directory: a later one than the registered one, or that one itself. */
function admitRun(
  nodeEpoch: string,
  isConnected: boolean,
  { clusterId = CLUSTER, metadataFormat = 3, isRolledBack = false } = {},
) {
  return admit(
    {
      ...node1,
      metadata: { ...node1.metadata, format: metadataFormat },
      isConnected: ({ nodeEpoch }) => isConnected && nodeEpoch === registered.nodeEpoch,
      isRolledBack: () => isRolledBack,
    },
    { ...member, clusterId, nodeEpoch },
    "incoming",
  );
}

/** What node 1 replies to a node that claims to have something. */
function replyTo(
  claim: keyof typeof ClaimKind,
  hello: Partial<Hello>,
  view: Partial<AdmissionView> = {},
): string {
  const given = { ...member, isProved: false, claim: { kind: ClaimKind[claim], endS: 0 } };
  const admission = admit({ ...node1, ...view }, { ...given, ...hello }, "incoming");
  return "ok" in admission ? "ok" : `${admission.code ?? 0} ${admission.refuse}`;
}

Deno.test("admit() believes nothing that a node says of itself before it has proved something", () => {
  const past = { confirmed: runOf(7), pending: [] };
  const lies: Partial<Hello>[] = [{}, { nodeId: 77 }, { pastNodeEpochs: past }, { nodeId: 1 }];
  for (const purpose of ["stream", "visit"] as const) {
    for (const isOpen of [false, true]) {
      for (const claim of ["nothing", "secret", "token"] as const) {
        for (const lie of lies) {
          const reply = replyTo(claim, { purpose, ...lie }, { isOpen });
          assert.match(reply, /^0 node \d+ can't prove that it belongs to this cluster$/);
        }
      }
    }
  }
  // It can't say that a node of the cluster is old either, by answering at its address.
  const answer = { ...member, isProved: false };
  assert.match(JSON.stringify(admit(node1, answer, "outgoing")), /there can't prove/);
});

Deno.test("admit() lets a new node ask to join an open cluster, and else only with a token", () => {
  const visitor = { purpose: "visit", clusterId: NO_CLUSTER, nodeId: 3 } as const;
  assert.equal(replyTo("nothing", visitor, { isOpen: true }), "ok");
  assert.match(replyTo("nothing", visitor), /^8 this cluster has users.*join-token/);
  assert.match(replyTo("token", visitor), /^8 the token of node 3 has ended/);
  assert.match(replyTo("token", visitor, { isOpen: true }), /^8 the token of node 3 has ended/);
  assert.equal(replyTo("token", { ...visitor, isProved: true }), "ok");
  // A token is for that only.
  for (const more of [{ purpose: "stream" }, { clusterId: CLUSTER }] as const) {
    assert.notEqual(replyTo("token", { ...visitor, ...more, isProved: true }), "ok");
  }
});

Deno.test("admit() tells a node that it has called itself", () => {
  const itself = {
    nodeId: 1,
    incarnation: "own",
    clusterId: NO_CLUSTER,
    purpose: "visit",
  } as const;
  const reply = replyTo("nothing", itself, { clusterId: null });
  assert.match(reply, /^6 this is the node itself: .*leave --join out/);
});

Deno.test("admit() takes nothing for the password, and tells nodes without it what to do", () => {
  const needsPassword = true;
  const visitor = { purpose: "visit", clusterId: NO_CLUSTER, nodeId: 3 } as const;
  for (const hello of [{}, visitor]) {
    for (const claim of ["nothing", "secret", "token"] as const) {
      const reply = replyTo(claim, hello, { needsPassword });
      assert.match(reply, /^0 the cluster has a password, and node \d has none: give both/);
    }
    assert.match(replyTo("password", hello, { needsPassword }), /^0 .* has another one: give both/);
    assert.match(replyTo("password", hello, { isOpen: true }), /^0 .* the other side has none/);
    assert.equal(replyTo("password", { ...hello, isProved: true }, { needsPassword }), "ok");
  }
});

Deno.test("admit() refuses a second process of a node while the registered one is connected", () => {
  const admission = admitRun(runOf(2), true);
  assert.ok("refuse" in admission);
  assert.equal(admission.code, RejectionCode.alreadyRunning);
  assert.match(admission.refuse, /disk of node 2 is running, at n2:6002/);
});

Deno.test("admit() refuses a directory with a lower rollback counter than the node has reported", () => {
  const admission = admitRun(runOf(2), false, { isRolledBack: true });
  assert.ok("refuse" in admission);
  assert.equal(admission.code, RejectionCode.rolledBackCopy);
  assert.match(
    admission.refuse,
    /node 2 is an older copy: .* Move the data directory aside and keep it/,
  );
});

Deno.test("admit() tells a node of another cluster from one that is about to join", () => {
  const texts = [runOf(3), NO_CLUSTER].map((clusterId) => {
    const admission = admitRun(runOf(1), false, { clusterId });
    return "refuse" in admission ? admission.refuse : "";
  });
  assert.deepEqual(texts, [
    `node 2 belongs to cluster ${runOf(3)}, node 1 to ${CLUSTER}`,
    "node 2 has not joined a cluster yet",
  ]);
});

Deno.test("admit() accepts a restarted node, and a reconnect in the registered epoch", () => {
  assert.deepEqual(admitRun(runOf(2), false), { ok: true });
  assert.deepEqual(admitRun(runOf(1), true), { ok: true });
});

Deno.test("admit() refuses a program that can't read the cluster's metadata, with a final code", () => {
  const admission = admitRun(runOf(1), false, { metadataFormat: 4 });
  assert.ok("refuse" in admission);
  assert.match(admission.refuse, /node 2 runs an older program, .* upgrade node 2$/);
  const heard = { reason: admission.refuse, code: admission.code!, isProved: true };
  assert.equal(new Refusals().note(1, heard, { ...view, isServing: true }), admission.refuse);
});

Deno.test("Refusals.note() accepts `alreadyRunning` only after some time", () => {
  const refusals = new Refusals();
  const running = provenRefusal(RejectionCode.alreadyRunning);
  for (const nowMs of [100, 2000, 4000, 6099]) {
    assert.equal(refusals.note(1, running, { ...view, nowMs }), null);
  }
  assert.equal(refusals.note(1, running, { ...view, nowMs: 6100 }), "no");
  // An old refusal with another code doesn't count.
  assert.equal(refusals.note(1, running, { ...view, nowMs: 60_000 }), null);
});
