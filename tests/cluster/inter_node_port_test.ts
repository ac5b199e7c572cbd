import assert from "node:assert/strict";
import { DEFAULT_TIMEOUTS } from "../../server/common/mod.ts";
import { readOwnerToken } from "../../cli/common/mod.ts";
import { newJoinToken } from "../../cli/serve/join_token.ts";
import { WalrusClient } from "../../client/mod.ts";
import { DISCOVERY_RPC, JOIN_RPC } from "../../server/cluster/membership/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { encodeCommand, METADATA_FORMAT } from "../../server/metadata/mod.ts";
import {
  type ConnectionPurpose,
  initiateHandshake,
  type NodeIdentity,
} from "../../server/rpc/handshake.ts";
import { NO_CLUSTER, type NodeKeys } from "../../server/rpc/mod.ts";
import { RpcConnection } from "../../server/rpc/rpc_connection.ts";
import { keysOf, NO_KEYS } from "../helpers/rpc/mod.ts";
import { RealClock, RealNetwork, RealRandom } from "../../world/real/mod.ts";
import { TAPPED_METHODS } from "../sim/rpc_tap.ts";
import { joinCluster, until, withCluster, withExtraNode } from "./mod.ts";
import { usersBy } from "../helpers/users.ts";

const timeoutMs = 60_000;
const clock = new RealClock();
/** A metadata command that would make the attacker a superuser. */
const GRANT = encodeCommand({
  kind: "alterAcls",
  user: "anonymous",
  add: [{ operation: "alter", resource: "cluster", name: "", isPrefix: false }],
  remove: [],
}, METADATA_FORMAT);

/** A non-member that has the cluster id and the node list, but not the cluster secret. */
interface NonMember {
  as: Pick<NodeIdentity, "clusterId" | "incarnation" | "nodeId">;
  keys: NodeKeys;
  purpose: ConnectionPurpose;
}

/** Sends an RPC to a node's inter-node port, and returns the result. */
async function call(port: number, method: number, { as, keys, purpose }: NonMember) {
  const here = { host: "127.0.0.1", port: 1 };
  const connection = await new RealNetwork().connect({ ...here, port }, { timeoutMs });
  try {
    const session = await initiateHandshake(connection, {
      clock,
      keys,
      purpose,
      timeoutMs,
      random: new RealRandom(),
      forNode: 0,
      network: {},
      admit: () => ({ ok: true }),
      self: () => ({
        ...as,
        nodeEpoch: crypto.randomUUID(),
        raftAddress: here,
        clientAddress: here,
        // A stranger's claim must not convince a single node that its directory was rolled back.
        pastNodeEpochs: { confirmed: null, pending: [] },
        rollbackCounter: 2 ** 40,
      }),
    });
    const rpc = new RpcConnection(session.connection, session.reader, {
      connectionTimeoutMs: DEFAULT_TIMEOUTS.connectionMs,
      clock,
      onContact: () => {},
      onClosed: () => {},
    });
    rpc.start();
    await rpc.call(method, GRANT, { timeoutMs });
    return "done";
  } catch (error) {
    return (error as Error).message;
  } finally {
    connection.close();
  }
}

Deno.test("Once users exist, RPCs from non-members are rejected, members keep working, and new nodes need a join token", async () => {
  await withCluster({}, async (running) => {
    const [first, , third] = running.nodes;
    const { clientPort, dataDir } = first!.options;
    await third!.kill();
    // Create the first user while a member is down.
    const password = readOwnerToken(dataDir);
    await using owner = await WalrusClient.connect(first!.clientAddress, {
      ...LONG_TIMEOUT,
      password,
    });
    const seeCluster = { operation: "describe", resource: "cluster", name: "" } as const;
    await usersBy(owner).grant("anonymous", [seeCluster]);
    await usersBy(owner).setPassword("carol", "a good password");
    const before = JSON.stringify(await usersBy(owner).list());

    const { clusterId } = await owner.http<{ clusterId: string }>("GET /v1/node");
    const member = { clusterId, incarnation: crypto.randomUUID(), nodeId: 3 };
    const unknown = { ...member, incarnation: crypto.randomUUID(), nodeId: 77 };
    for (const as of [member, unknown, { ...unknown, clusterId: NO_CLUSTER }]) {
      for (const keys of [NO_KEYS, keysOf("guess")]) {
        for (const purpose of ["stream", "visit"] as const) {
          for (
            const [name, { id: method }] of Object.entries({
              ...TAPPED_METHODS,
              ...JOIN_RPC,
              ...DISCOVERY_RPC,
            })
          ) {
            for (const { options: { raftPort } } of running.nodes.slice(0, 2)) {
              const reply = await call(raftPort, method, { as, keys, purpose });
              assert.match(reply, /rejected this node: /, `${name} as ${JSON.stringify(as)}`);
            }
          }
        }
      }
    }
    assert.equal(JSON.stringify(await usersBy(owner).list()), before);
    assert.ok(running.nodes.slice(0, 2).every(({ isRunning }) => isRunning));

    // The member that was down has no users in its metadata yet. It must serve no non-member while
    // it is alone.
    for (const node of running.nodes) await node.kill();
    third!.start();
    const isServing = /no contact with the quorum.*only authenticated clients/;
    await until("it serves", () => running.logOf(3).some((line) => isServing.test(line)));
    await assert.rejects(
      WalrusClient.connect(third!.clientAddress, LONG_TIMEOUT).then((client) =>
        client.http("GET /v1/topics").finally(() => client.close())
      ),
      // The error must be retriable: Kafka clients of an open cluster would drop their messages on
      // an auth error.
      /unavailable: user metadata is not loaded yet/,
    );

    await running.restart();
    const environment = first!.options.environment!;
    await withExtraNode(running, { nodeId: 4 }, async ({ node, lines }) => {
      node.start();
      const reason = /waiting to join the cluster.*needs a join token: run walrus join-token/;
      await until("it is refused", () => lines.some((line) => reason.test(line)));
    });
    const WALRUS_JOIN_TOKEN = await newJoinToken(dataDir);
    const changes = { nodeId: 5, environment: { ...environment, WALRUS_JOIN_TOKEN } };
    await withExtraNode(running, changes, ({ node }) => joinCluster(node, clientPort));
  });
});
