/**
 * Tests the rotation of the cluster secret in simulated clusters.
 *
 * @module
 */

import assert from "node:assert/strict";
import {
  ClusterKeys,
  CONFIRM_TIMEOUT_MS,
  makeJoinToken,
} from "../../../server/cluster/membership/mod.ts";
import { type Identity, readIdentity } from "../../../server/cluster/membership/identity.ts";
import { openRotation } from "../../../server/cluster/membership/sealed_secret.ts";
import { DEFAULT_TIMEOUTS, Passwords } from "../../../server/common/mod.ts";
import { NO_CLUSTER, type NodeIdentity } from "../../../server/rpc/mod.ts";
import { FRAME_HEADER_BYTES } from "../../../server/rpc/frame.ts";
import { decodeHello, initiateHandshake } from "../../../server/rpc/handshake.ts";
import { NO_PAST_NODE_EPOCHS } from "../../../server/rpc/node_epochs.ts";
import { RpcConnection } from "../../../server/rpc/rpc_connection.ts";
import { sleep } from "../../../world/mod.ts";
import { type DirectedClusterOptions, startedCluster, STEP_MS_MAX } from "../directed_cluster.ts";
import { type Machine, RAFT_PORT } from "../machine.ts";
import { SeededRandom } from "../world/mod.ts";

async function setUp(seed: string, options: DirectedClusterOptions = {}) {
  const cluster = await startedCluster(seed, options);
  const { administer, clock, machines, network } = cluster;
  const random = new SeededRandom(`${seed} thief`);
  const until = (isDone: () => boolean) =>
    assert.doesNotReject(clock.runUntil(isDone, { maxMs: STEP_MS_MAX }));
  const wait = (ms: number) => clock.settle(sleep(clock, ms));
  const generationAt = ({ node }: Machine) => node?.inspect().metadata.secret.generation;
  return {
    ...cluster,
    until,
    wait,
    generationAt,
    rotate: (host?: string) => administer((broker) => broker.rotateSecret(), host),
    /** Kills the node, and returns the credentials on its disk. */
    stealDisk: async (machine: Machine): Promise<Identity> => {
      await wait(500);
      machine.kill();
      const identity = await clock.settle(readIdentity(machine.drive.mount()));
      machine.drive.kill();
      return identity!;
    },
    untilAllHave: (generation: number, some = machines) =>
      until(() => some.every((machine) => generationAt(machine) === generation)),
    /**
     * Connects to node 1 as an unknown member, or as a new node with a token. Rejects if node 1
     * denies access.
     */
    intrude: async (
      { clusterId, secret }: Identity,
      how: "secret" | "token",
      onClosed = () => {},
    ) => {
      const host = network.host("thief", { hasTls: true });
      const address = { host: "thief", port: 1 };
      const self: NodeIdentity = {
        nodeId: 9,
        clusterId: how === "secret" ? clusterId! : NO_CLUSTER,
        incarnation: random.uuid(),
        nodeEpoch: random.uuid(),
        raftAddress: address,
        clientAddress: address,
        pastNodeEpochs: NO_PAST_NODE_EPOCHS,
        rollbackCounter: 0,
      };
      const keys = new ClusterKeys({
        clock,
        passwords: new Passwords(),
        identity: () => how === "secret" ? { secret: secret! } : {},
        joinToken: makeJoinToken(secret!, clock.wallMs() + STEP_MS_MAX),
      });
      const connection = await clock.settle(
        host.connect({ host: "n1", port: RAFT_PORT }, { timeoutMs: 1000 }),
      );
      const session = await clock.settle(initiateHandshake(connection, {
        clock,
        random,
        keys,
        network: { isEncrypted: true },
        self: () => self,
        admit: () => ({ ok: true }),
        timeoutMs: 1000,
        purpose: how === "secret" ? "stream" : "visit",
        forNode: 1,
      }));
      const rpc = new RpcConnection(session.connection, session.reader, {
        connectionTimeoutMs: DEFAULT_TIMEOUTS.connectionMs,
        clock,
        onContact: () => {},
        onClosed,
      });
      rpc.start();
      return rpc;
    },
  };
}

function canRead(rotation: Uint8Array, disk: Identity, generation = 0): boolean {
  const { current, previous } = disk.nodeKey;
  const privateKeys = [current, previous ?? current];
  return openRotation(rotation, { generation, secret: disk.secret!, privateKeys }) !== null;
}

Deno.test("Neither the disk nor the tokens of a removed node grant access", async () => {
  const { finish, intrude, machines, removeNode, stealDisk, until, untilAllHave } = await setUp(
    "removed",
  );
  const [first, second, third] = machines as [Machine, Machine, Machine];
  const disk = await stealDisk(third);
  for (const how of ["secret", "token"] as const) (await intrude(disk, how)).close("It works.");
  await removeNode(3);
  await untilAllHave(1, [first, second]);
  await assert.rejects(intrude(disk, "secret"), /has an outdated cluster secret/);
  await assert.rejects(intrude(disk, "token"), /an earlier cluster secret/);
  assert.equal(canRead(first.node!.inspect().metadata.secret.rotation, disk), false);

  third.start();
  await until(() => third.state === "refused");
  assert.match(third.refusal, /removed/);
  third.wipe("n2");
  third.start();
  await until(() => third.node?.inspect().voters.length === 3);
  finish();
});

Deno.test("A rotation closes the connections that use the old secret, but no main connection of a member", async () => {
  let handshakes = 0;
  const onBytes = (_: Machine, remote: string, bytes: Uint8Array) => {
    const body = bytes.subarray(FRAME_HEADER_BYTES);
    const isHello = remote.startsWith("n") && new TextDecoder().decode(body).startsWith("WALN");
    if (isHello && decodeHello(body).purpose !== "control") handshakes++;
    return bytes;
  };
  const { finish, intrude, machines, rotate, stealDisk, until, wait } = await setUp("open", {
    onBytes,
  });
  const disk = await stealDisk(machines[2]!);
  machines[2]!.start();
  await until(() => machines[2]!.state === "up");
  await wait(5000);
  let isClosed = false;
  await intrude(disk, "secret", () => {
    isClosed = true;
  });
  await wait(2 * CONFIRM_TIMEOUT_MS);
  assert.equal(isClosed, false);

  assert.ok(handshakes > 0);
  handshakes = 0;
  assert.deepEqual(await rotate("n2"), { generation: 1, unreachableNodes: [] });
  await wait(2 * CONFIRM_TIMEOUT_MS);
  assert.deepEqual({ isClosed, handshakes }, { isClosed: true, handshakes: 0 });
  // The disk is an old copy from a member that has since generated a new key pair.
  assert.equal(canRead(machines[0]!.node!.inspect().metadata.secret.rotation, disk), false);
  finish();
});

Deno.test("A node that was down during rotations gets the secret from the only remaining node", async () => {
  const { connect, finish, machines, rotate, until, untilAllHave, wait } = await setUp("down");
  const [first, second, third] = machines as [Machine, Machine, Machine];
  await wait(500);
  third.crash();
  await wait(3000);
  await rotate();
  assert.deepEqual(await rotate(), { generation: 2, unreachableNodes: [3] });
  await wait(500);
  first.crash();
  second.crash();
  // Each start without a quorum must keep the key for which the rotations are encrypted.
  for (let starts = 0; starts < 3; starts++) {
    third.start();
    await wait(1000);
    third.crash();
  }
  for (const machine of [second, third]) machine.start();
  await untilAllHave(2, [second, third]);
  await until(() => third.state === "up");
  assert.equal(await (await connect("n3"))("REGISTER t replication.factor=2"), "OK");
  finish();
});

Deno.test("A cluster survives a power loss at any point during a rotation", async () => {
  const { clock, finish, machines, rotate, until, wait } = await setUp("crashes", {
    diskLatencyMs: { min: 0.5, max: 1 },
  });
  const outcomes = new Set<number>();
  for (const ms of [0, 1, 2, 3, 4, 6, 8, 12, 20]) {
    const { generation } = await rotate();
    machines[1]!.node!.broker.rotateSecret().catch(() => {});
    await wait(ms);
    for (const machine of machines) machine.crash();
    for (const machine of machines) machine.start();
    await until(() => machines.every(({ state }) => state === "up"));
    await clock.settle(machines[0]!.node!.broker.expectNodes(3));
    outcomes.add(machines[0]!.node!.inspect().metadata.secret.generation - generation);
  }
  assert.deepEqual([...outcomes].sort(), [0, 1]);
  finish();
});

Deno.test("No node sends the secret during a join or a rotation", async () => {
  let sent = "";
  const onBytes = (_: Machine, _remote: string, bytes: Uint8Array) => {
    sent += new TextDecoder("latin1").decode(bytes);
    return bytes;
  };
  const { finish, machines, rotate, stealDisk } = await setUp("wire", { onBytes });
  const first = await stealDisk(machines[2]!);
  await rotate();
  const second = await stealDisk(machines[1]!);
  assert.notEqual(first.secret, second.secret);
  assert.ok(sent.includes(first.clusterId!));
  assert.deepEqual([first, second].filter(({ secret }) => sent.includes(secret!)), []);
  finish();
});
