import assert from "node:assert/strict";
import { ClaimKind, type Hello, NO_CLUSTER, RejectionCode } from "../../rpc/mod.ts";
import type { NodeInfo } from "../../metadata/mod.ts";
import { type AcceptanceView, admit, RejectionTracker } from "./peer_acceptance.ts";

const view = {
  hasContactedMajority: false,
  isServing: false,
  nowMs: 0,
};
const refusalWith = (code: number) => ({ reason: "no", code, isAuthenticated: false });
/** A rejection by an authenticated cluster member. */
const provenRefusal = (code: number) => ({ ...refusalWith(code), isAuthenticated: true });

Deno.test("RejectionTracker.record() treats a rejection by an authenticated peer as final", () => {
  for (const code of [RejectionCode.removed, RejectionCode.rolledBackCopy]) {
    const refusal = provenRefusal(code);
    assert.equal(new RejectionTracker(2000).record(2, refusal, { ...view, isServing: true }), "no");
  }
});

Deno.test("RejectionTracker.record() ignores rejections by unauthenticated peers", () => {
  for (const code of Object.values(RejectionCode)) {
    const refusals = new RejectionTracker(2000);
    for (let nowMs = 0; nowMs < 60_000; nowMs += 1000) {
      for (const from of [1, 2]) {
        assert.equal(refusals.record(from, refusalWith(code), { ...view, nowMs }), null);
      }
    }
  }
});

Deno.test("RejectionTracker.record() treats `otherCluster` as final during startup", () => {
  const refusal = provenRefusal(RejectionCode.otherCluster);
  assert.match(new RejectionTracker(2000).record(1, refusal, view)!, /correct data directory/);
});

Deno.test("RejectionTracker.record() ignores `otherCluster` once the node serves clients or has reached a majority", () => {
  const foreign = provenRefusal(RejectionCode.otherCluster);
  for (const member of [{ ...view, hasContactedMajority: true }, { ...view, isServing: true }]) {
    const refusals = new RejectionTracker(2000);
    for (const from of [1, 2, 1]) assert.equal(refusals.record(from, foreign, member), null);
  }
});

Deno.test("RejectionTracker.record() never treats `otherDisk` as final, because the peer may be stale", () => {
  for (const code of [RejectionCode.otherDisk, RejectionCode.notNow, 99]) {
    assert.equal(new RejectionTracker(2000).record(1, provenRefusal(code), view), null);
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
  isAuthenticated: true,
  nodeId: 2,
  clusterId: CLUSTER,
  incarnation: registered.incarnation,
  nodeEpoch: runOf(1),
  raftAddress: { host: "n2", port: 7002 },
  clientAddress: { host: "n2", port: 9082 },
  pastNodeEpochs: { confirmed: runOf(1), pending: [] },
  rollbackCounter: 7,
};
const node1: AcceptanceView = {
  nodeId: 1,
  incarnation: "own",
  clusterId: CLUSTER,
  metadata: { format: 3, nodes: new Map([[registered.id, registered]]), removed: new Set() },
  isConnected: () => false,
  needsPassword: false,
  isOpen: false,
  isRolledBack: () => false,
};

/** Node 1's response to a process of node 2, in the registered node epoch or a later one. */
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

/** Node 1's response to a node that presents a claim. */
function replyTo(
  claim: keyof typeof ClaimKind,
  hello: Partial<Hello>,
  view: Partial<AcceptanceView> = {},
): string {
  const given = { ...member, isAuthenticated: false, claim: { kind: ClaimKind[claim], endS: 0 } };
  const acceptance = admit({ ...node1, ...view }, { ...given, ...hello }, "incoming");
  return "ok" in acceptance ? "ok" : `${acceptance.code ?? 0} ${acceptance.reject}`;
}

Deno.test("admit() trusts nothing in the hello of an unauthenticated node", () => {
  const past = { confirmed: runOf(7), pending: [] };
  const lies: Partial<Hello>[] = [{}, { nodeId: 77 }, { pastNodeEpochs: past }, { nodeId: 1 }];
  for (const purpose of ["stream", "visit", "control"] as const) {
    for (const isOpen of [false, true]) {
      for (const claim of ["nothing", "secret", "token"] as const) {
        for (const lie of lies) {
          const response = replyTo(claim, { purpose, ...lie }, { isOpen });
          assert.match(response, /^0 node \d+ failed to authenticate as a cluster member$/);
        }
      }
    }
  }
  // Nor can it make a member appear rolled back by listening at that member's address.
  const result = { ...member, isAuthenticated: false };
  assert.match(
    JSON.stringify(admit(node1, result, "outgoing")),
    /at this address failed to authenticate/,
  );
});

Deno.test("admit() requires a join token unless the cluster is open", () => {
  const visitor = { purpose: "visit", clusterId: NO_CLUSTER, nodeId: 3 } as const;
  assert.equal(replyTo("nothing", visitor, { isOpen: true }), "ok");
  assert.match(replyTo("nothing", visitor), /^8 this cluster requires logins.*join-token/);
  assert.match(replyTo("token", visitor), /^8 the join token of node 3 has expired/);
  assert.match(
    replyTo("token", visitor, { isOpen: true }),
    /^8 the join token of node 3 has expired/,
  );
  assert.equal(replyTo("token", { ...visitor, isAuthenticated: true }), "ok");
  // A token is valid only for joining.
  for (const more of [{ purpose: "stream" }, { clusterId: CLUSTER }] as const) {
    assert.notEqual(replyTo("token", { ...visitor, ...more, isAuthenticated: true }), "ok");
  }
});

Deno.test("admit() detects a node that has connected to itself", () => {
  const itself = {
    nodeId: 1,
    incarnation: "own",
    clusterId: NO_CLUSTER,
    purpose: "visit",
  } as const;
  const response = replyTo("nothing", itself, { clusterId: null });
  assert.match(response, /^6 the address belongs to this node: .*omit --join/);
});

Deno.test("admit() accepts no substitute for the password, and includes advice in the rejection", () => {
  const needsPassword = true;
  const visitor = { purpose: "visit", clusterId: NO_CLUSTER, nodeId: 3 } as const;
  for (const hello of [{}, visitor]) {
    for (const claim of ["nothing", "secret", "token"] as const) {
      const response = replyTo(claim, hello, { needsPassword });
      assert.match(response, /^0 the cluster has a password, and node \d has none: give both/);
    }
    assert.match(
      replyTo("password", hello, { needsPassword }),
      /^0 .* has a different one: give both/,
    );
    assert.match(replyTo("password", hello, { isOpen: true }), /^0 .* its peer has none/);
    assert.equal(replyTo("password", { ...hello, isAuthenticated: true }, { needsPassword }), "ok");
  }
});

Deno.test("admit() rejects a second process of a node while the registered one is connected", () => {
  const acceptance = admitRun(runOf(2), true);
  assert.ok("reject" in acceptance);
  assert.equal(acceptance.code, RejectionCode.alreadyRunning);
  assert.match(acceptance.reject, /directory of node 2 is running at n2:6002/);
});

Deno.test("admit() rejects a directory with a lower rollback counter than the node has reported", () => {
  const acceptance = admitRun(runOf(2), false, { isRolledBack: true });
  assert.ok("reject" in acceptance);
  assert.equal(acceptance.code, RejectionCode.rolledBackCopy);
  assert.match(
    acceptance.reject,
    /node 2 was rolled back: .* Move the data directory aside and keep it/,
  );
});

Deno.test("admit() distinguishes a node of another cluster from a joining node", () => {
  const texts = [runOf(3), NO_CLUSTER].map((clusterId) => {
    const acceptance = admitRun(runOf(1), false, { clusterId });
    return "reject" in acceptance ? acceptance.reject : "";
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

Deno.test("admit() permanently rejects a node that does not support the metadata version", () => {
  const acceptance = admitRun(runOf(1), false, { metadataFormat: 4 });
  assert.ok("reject" in acceptance);
  assert.match(acceptance.reject, /node 2 supports metadata up to .* upgrade node 2$/);
  const inContact = { reason: acceptance.reject, code: acceptance.code!, isAuthenticated: true };
  assert.equal(
    new RejectionTracker(2000).record(1, inContact, { ...view, isServing: true }),
    acceptance.reject,
  );
});

Deno.test("RejectionTracker.record() treats `alreadyRunning` as final only after a delay", () => {
  const refusals = new RejectionTracker(2000);
  const running = provenRefusal(RejectionCode.alreadyRunning);
  for (const nowMs of [100, 2000, 4000, 6099]) {
    assert.equal(refusals.record(1, running, { ...view, nowMs }), null);
  }
  assert.equal(refusals.record(1, running, { ...view, nowMs: 6100 }), "no");
  // An earlier rejection with a different code does not count.
  assert.equal(refusals.record(1, running, { ...view, nowMs: 60_000 }), null);
});
