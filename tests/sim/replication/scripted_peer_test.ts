import assert from "node:assert/strict";
import {
  keysOf,
  makeSimWorld,
  startNode as startPeer,
  type TestNode,
} from "../../helpers/rpc/mod.ts";
import { RaftNode } from "../../../raft/mod.ts";
import { openLogStore } from "../../../storage/mod.ts";
import {
  type Command,
  encodeCommand,
  METADATA_FORMAT,
  METADATA_RPC,
} from "../../../server/metadata/mod.ts";
import type { Identity } from "../../../server/cluster/membership/identity.ts";
import { RejectionCode } from "../../../server/rpc/mod.ts";
import { type Node, type NodeConfig, startNode } from "../../../server/mod.ts";
import type { SegmentEvent } from "../../../server/replication/segment/mod.ts";
import { silentLogger } from "../../../world/mod.ts";
import { SimDrive } from "../world/mod.ts";
import { SimClient } from "../clients/client.ts";
import { CLIENT_PORT, RAFT_PORT } from "../machine.ts";

const DISK_LATENCY_MS = { min: 300, max: 300 };
const HOST = "n1";

const config: NodeConfig = {
  nodeId: 1,
  raft: { host: HOST, port: RAFT_PORT },
  raftAdvertiseHost: HOST,
  clients: [{ listen: { host: HOST, port: CLIENT_PORT } }],
  join: null,
  replicationFactor: 1,
  durability: "each",
  maxSegmentEntries: 1000,
  maxSegmentBytes: 1_000_000,
  monitorCheckMs: 10_000,
  failureTimeoutMs: 1000,
  repairAfterMs: 60_000,
  maxFrameBytes: 1_000_000,
  version: "test",
};

/** Starts a single-node cluster on a slow disk, and collects its trace events. */
async function startSingleNode() {
  const world = makeSimWorld();
  const { simClock: clock, simNetwork: network, random } = world;
  const drive = new SimDrive({ clock, random, latencyMs: DISK_LATENCY_MS });
  const events: SegmentEvent[] = [];
  let disk = drive.mount();
  const start = (): Promise<Node> =>
    clock.settle(startNode(config, {
      clock,
      random,
      network: network.host(HOST),
      disk,
      logger: silentLogger,
      segmentEvents: { emit: (event) => events.push(event) },
    }));
  const restart = () => {
    drive.kill(); // kills the old process
    disk = drive.mount();
    return start();
  };
  /** The membership data that another node would have. */
  const membership = async () => {
    const bytes = await clock.settle(disk.readSmall("node.json"));
    const { clusterId, secret } = JSON.parse(new TextDecoder().decode(bytes!)) as Identity;
    return { clusterId: clusterId!, keys: keysOf(secret!) };
  };
  const node = await start();
  /** Stops the node, and appends a command to its Raft log. */
  const addCommand = async (command: Uint8Array) => {
    await clock.settle(node.stop());
    drive.kill(); // kills the old process
    const store = await clock.settle(openLogStore({ disk: drive.mount(), clock, random }));
    const raft = await clock.settle(RaftNode.open({
      id: 1,
      store,
      clock,
      random,
      logger: silentLogger,
      stateMachine: { apply: () => {}, snapshot: () => new Uint8Array(0), restore: () => {} },
      send: () => {},
    }));
    await clock.runUntil(() => raft.status.role === "leader", { maxMs: 60_000 });
    await clock.settle(raft.propose(command, { timeoutMs: 5000 }));
    await raft.stop();
    await clock.settle(store.close());
  };
  return { world, clock, network, events, node, restart, membership, addCommand };
}

Deno.test("A restarted node serves replica RPCs only after the cluster has registered its start", async () => {
  const { clock, node, events, restart } = await startSingleNode();
  await clock.settle(node.stop());
  events.length = 0;
  const again = await restart();
  await clock.runUntil(() => events.some(({ kind }) => kind === "ready"), { maxMs: 60_000 });
  const began = events.find((event) => event.kind === "restart");
  const registered = events.findIndex((event) =>
    event.kind === "learn" && event.command.kind === "registerNode" &&
    event.command.nodeEpoch === began?.run
  );
  const ready = events.findIndex(({ kind }) => kind === "ready");
  assert.ok(registered >= 0 && registered < ready, `registered ${registered}, ready ${ready}`);
  await clock.settle(again.stop());
});

function registrationOf({ identity }: TestNode): Command {
  const { clientAddress, incarnation, nodeId: id, raftAddress, nodeEpoch } = identity;
  const raft = { raftHost: raftAddress.host, raftPort: raftAddress.port };
  const client = { clientHost: clientAddress.host, clientPort: clientAddress.port };
  const build = { version: "test", commit: "", formatMax: METADATA_FORMAT };
  return { kind: "registerNode", id, incarnation, nodeEpoch, build, ...raft, ...client };
}

Deno.test("A removed node disconnects from its peers before it responds to its clients", async () => {
  const { world, clock, network, membership, addCommand, restart } = await startSingleNode();
  let code: RejectionCode = RejectionCode.notNow;
  const refuser = await startPeer(world, 9, {
    ...await membership(),
    admit: (_hello, side) => side === "incoming" ? { reject: "removed", code } : { ok: true },
  });
  // Only a registered node can notify another node of its removal.
  await addCommand(encodeCommand(registrationOf(refuser), METADATA_FORMAT));
  const node = await restart();
  const client = await clock.settle(SimClient.connect({ clock, network }, "client", HOST));
  await clock.settle(client.ask((out) => out.addTextFrame("REGISTER t")));
  refuser.peers.setAddress(1, { host: HOST, port: RAFT_PORT });
  await clock.runUntil(() => refuser.peers.isConnected(1), { maxMs: 1000 });
  code = RejectionCode.removed;
  const seen: string[] = [];
  const put = client.ask((out) => out.addTextFrame("PUT t value")).then(
    () => seen.push("client"),
    () => seen.push("client"),
  );
  await clock.runUntil(() => !refuser.peers.isConnected(1), { maxMs: 60_000 });
  seen.push("peer");
  await clock.settle(put);
  assert.deepEqual(seen, ["peer", "client"]);
  assert.match((await clock.settle(node.stopped))!.message, /removed/);
  refuser.close();
  client.close();
});

/** A command from a newer version. */
const NEWER_COMMAND = new Uint8Array([METADATA_FORMAT + 1]);

Deno.test("A node that cannot decode the metadata exits and requests an upgrade", async () => {
  const { addCommand, restart } = await startSingleNode();
  await addCommand(NEWER_COMMAND);
  await assert.rejects(restart(), /this build supports .*: upgrade this node/);
});

Deno.test("A metadata command that cannot be decoded is rejected before it enters the Raft log", async () => {
  const { world, clock, network, membership, addCommand, restart } = await startSingleNode();
  const other = await startPeer(world, 9, await membership());
  await addCommand(encodeCommand(registrationOf(other), METADATA_FORMAT));
  const node = await restart();
  other.peers.setAddress(1, { host: HOST, port: RAFT_PORT });
  await clock.runUntil(() => other.peers.isConnected(1), { maxMs: 1000 });
  const proposal = METADATA_RPC.propose.call(other.peers, 1, NEWER_COMMAND, { timeoutMs: 1000 });
  await assert.rejects(clock.settle(proposal), /metadata command has version/);
  const client = await clock.settle(SimClient.connect({ clock, network }, "client", HOST));
  assert.equal(await clock.settle(client.ask((out) => out.addTextFrame("REGISTER t"))), "OK");
  client.close();
  other.close();
  await clock.settle(node.stop());
});
