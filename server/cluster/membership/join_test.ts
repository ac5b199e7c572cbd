import assert from "node:assert/strict";
import type { Command } from "../../metadata/mod.ts";
import { fake } from "../../../tests/helpers/fake.ts";
import { type RaftNode, RaftTimeoutError } from "../../../raft/mod.ts";
import { RejectedError, UnavailableError } from "../../common/mod.ts";
import {
  HandshakeRejectedError,
  PeerUnavailableError,
  RejectionCode,
  RemoteError,
} from "../../rpc/mod.ts";
import type { Metadata, NodeInfo } from "../../metadata/mod.ts";
import { type Logger, silentLogger } from "../../../world/mod.ts";
import { SeededRandom, SimClock } from "../../../tests/sim/world/mod.ts";
import { FounderElection } from "./founder_election.ts";
import { admitNewNode, isClusterAt, requestJoin, serveJoin } from "./join.ts";
import { publicKeyOf } from "./sealed_secret.ts";

const address = () => ({ host: "self", port: 6000 });

function nodeOf(incarnation: string): NodeInfo {
  return {
    id: 3,
    incarnation,
    raftHost: "n3",
    raftPort: 6000,
    clientHost: "n3",
    clientPort: 8080,
    nodeEpoch: "nodeEpoch",
    publicKey: publicKeyOf("ab".repeat(32)),
  };
}

/** Results of the reachability check against a joining node, and against the leader itself. */
function refusal(code: keyof typeof RejectionCode) {
  return new HandshakeRejectedError("no", {
    reason: "node 2 says no",
    code: RejectionCode[code],
    isAuthenticated: false,
  });
}

/** The Raft leader's side. The test sets the members and the registered nodes. */
function setUp(members: number[], registered: NodeInfo[], visit: Error = refusal("notNow")) {
  const done: string[] = [];
  const nodes = new Map(registered.map((node) => [node.id, node]));
  const raft = fake<RaftNode>({
    status: { config: { voters: members, learners: [] } },
    addLearner: (id: number) => {
      done.push(`add learner ${id}`);
      return Promise.resolve();
    },
  });
  const metadata = fake<Metadata>({
    state: { nodes },
    refresh: () => Promise.resolve(),
    propose: (command) => {
      const { kind, ...node } = command as Command & NodeInfo;
      done.push(kind);
      nodes.set(node.id, node);
      return Promise.resolve();
    },
  });
  const visited = { then: () => {} };
  const peers = {
    callAddress: () => {
      visited.then();
      return Promise.reject(visit);
    },
  };
  const secret = { secret: "s", generation: 0, rotation: new Uint8Array(0) };
  const cluster = { clusterId: "c", secret, random: new SeededRandom("join") };
  const parts = { raft, metadata, peers, cluster };
  return { done, admitNewNode: (node: NodeInfo) => admitNewNode(parts, node), raft, visited };
}

Deno.test("admitNewNode() registers a node and makes it a learner, once", async () => {
  const { done, admitNewNode } = setUp([1, 2], []);
  await admitNewNode(nodeOf("a"));
  assert.deepEqual(done, ["registerNode", "add learner 3"]);
});

Deno.test("admitNewNode() responds to a retried join only after the membership is committed", async () => {
  const { admitNewNode, raft } = setUp([1, 2, 3], [nodeOf("a")]);
  await admitNewNode(nodeOf("a"));
  raft.addLearner = () => Promise.reject(new RaftTimeoutError("not committed yet"));
  await assert.rejects(admitNewNode(nodeOf("a")), /not committed yet/);
});

Deno.test("admitNewNode() rejects a new directory while its id is still a Raft member", async () => {
  const { done, admitNewNode } = setUp([1, 2, 3], []);
  await assert.rejects(admitNewNode(nodeOf("b")), UnavailableError);
  assert.deepEqual(done, []);
});

Deno.test("admitNewNode() rejects a new directory whose id became a Raft member during the address check", async () => {
  const members = [1, 2];
  const { done, admitNewNode, visited } = setUp(members, []);
  visited.then = () => {
    members.push(3);
  };
  await assert.rejects(admitNewNode(nodeOf("b")), UnavailableError);
  assert.deepEqual(done, []);
});

Deno.test("admitNewNode() rejects a new directory with the id of a member", async () => {
  const { done, admitNewNode } = setUp([1, 2, 3], [nodeOf("a")]);
  await assert.rejects(admitNewNode(nodeOf("b")), (error) => {
    return error instanceof RejectedError && /different data directory/.test(error.message);
  });
  assert.deepEqual(done, []);
});

Deno.test("admitNewNode() rejects a node that is unreachable at its advertised address", async () => {
  for (const visit of [refusal("sameId"), new PeerUnavailableError("refused")]) {
    const { done, admitNewNode } = setUp([1], [], visit);
    await assert.rejects(
      admitNewNode(nodeOf("a")),
      /advertises the address n3:6000.*--raft-advertise-host/,
    );
    assert.deepEqual(done, []);
  }
});

Deno.test("requestJoin() warns after a few seconds of rejections, and keeps retrying", async () => {
  const clock = new SimClock();
  const end = new AbortController();
  const lines: string[] = [];
  const log: Logger["log"] = (level, _message, fields) => {
    lines.push(`${level} ${fields?.reason}`);
  };
  const parts = {
    clock,
    signal: end.signal,
    election: new FounderElection({ nodeId: 2, isCandidate: false, address }, { addresses: [] }),
    peers: { callAddress: () => Promise.reject(refusal("needsToken")) },
    logger: { ...silentLogger, log },
  };
  const asking = requestJoin(parts, [{ host: "n3", port: 6000 }], nodeOf("a"));
  clock.after(9000, () => end.abort(new Error("enough")));
  await assert.rejects(clock.settle(asking), /enough/);
  assert.deepEqual(lines, ["info no", "warn no"]);
});

Deno.test("requestJoin() logs the error from each address", async () => {
  const clock = new SimClock();
  const end = new AbortController();
  const lines: string[] = [];
  const log: Logger["log"] = (level, _message, fields) => {
    lines.push(`${level} ${fields?.reason}`);
  };
  const callAddress = ({ host }: { host: string }) => Promise.reject(new Error(host));
  const parts = {
    clock,
    peers: { callAddress },
    signal: end.signal,
    election: new FounderElection({ nodeId: 2, isCandidate: false, address }, { addresses: [] }),
    logger: { ...silentLogger, log },
  };
  const addresses = ["n1", "n2"].map((host) => ({ host, port: 6000 }));
  clock.after(5400, () => end.abort(new Error("enough")));
  await assert.rejects(clock.settle(requestJoin(parts, addresses, nodeOf("a"))), /enough/);
  assert.deepEqual(lines, ["info n1", "info n2", "warn n1", "warn n2"]);
});

Deno.test("isClusterAt() returns false only when all nodes report no cluster", async () => {
  const member = new RemoteError(16, "not now", new Uint8Array(0));
  const unknown = new PeerUnavailableError("nobody is there");
  const result = async (...results: Error[]) => {
    const clock = new SimClock();
    const end = new AbortController();
    const callAddress = ({ port }: { port: number }) => Promise.reject(results[port]!);
    const parts = { clock, logger: silentLogger, peers: { callAddress }, signal: end.signal };
    clock.after(60_000, () => end.abort("waits"));
    const addresses = results.map((_, port) => ({ host: "n", port }));
    const election = new FounderElection({ nodeId: 1, isCandidate: true, address }, { addresses });
    return await clock.settle(
      isClusterAt({ ...parts, election }, addresses).catch((reason) => reason),
    );
  };
  assert.equal(await result(), false);
  assert.equal(await result(unknown, refusal("noCluster")), "waits");
  assert.equal(await result(refusal("noCluster"), refusal("noCluster")), false);
  assert.equal(await result(refusal("noCluster"), member), true);
  assert.equal(await result(refusal("noCluster"), refusal("needsToken")), true);
  assert.equal(await result(unknown, unknown), "waits");
  assert.equal(await result(unknown), "waits");
  // A node that rejects the password or the version may still be a member.
  assert.equal(await result(refusal("notNow"), refusal("notNow")), "waits");
});

Deno.test("join rejects a node that does not support the metadata version", async () => {
  const parts = { metadata: { state: { format: 4 } } } as Parameters<typeof serveJoin>[0];
  const caller = {
    nodeId: 5,
    incarnation: "disk",
    nodeEpoch: "",
    claim: { kind: 0, endS: 0 },
    isAuthenticated: true,
    version: 3,
  };
  await assert.rejects(
    async () => await serveJoin(parts).join!.dispatch(new Uint8Array(0), caller),
    {
      name: "RejectedError",
      message: /^node 5 supports metadata up to .*: upgrade node 5$/,
    },
  );
});
