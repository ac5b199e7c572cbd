/**
 * A complete in-process node with an in-memory disk, for tests of clients.
 *
 * @module
 */

import { listenOnOwnerSocket, writeOwnerToken } from "../../cli/common/mod.ts";
import { FAILURE_TIMEOUT_MS_MAX } from "../../server/common/mod.ts";
import { WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "./client/mod.ts";
import { type Node, type NodeConfig, type NodeWorld, startNode } from "../../server/mod.ts";
import { formatAddress, type ObjectStore, silentLogger } from "../../world/mod.ts";
import {
  readConfigFile,
  RealClock,
  RealNetwork,
  RealRandom,
  sendHttpRequest,
} from "../../world/real/mod.ts";
import { SeededRandom, SimDrive } from "../sim/world/mod.ts";

/**
 * Starts a node on ephemeral ports. It stops when the result is disposed. The node creates its
 * owner token and its socket in `dataDir`, for `walrus cli --data-dir`.
 */
export async function startTestNode(
  changes: Partial<NodeConfig> = {},
  { dataDir, logger = silentLogger, network = new RealNetwork(), objectStore, openSchemas }:
    & Pick<NodeWorld, "openSchemas">
    & {
      dataDir?: string;
      logger?: NodeWorld["logger"];
      network?: RealNetwork;
      objectStore?: ObjectStore;
    } = {},
): Promise<
  { readonly node: Node; readonly address: string } & AsyncDisposable
> {
  const clock = new RealClock();
  const listen = { host: "127.0.0.1", port: 0 };
  const ownerListener = dataDir === undefined ? null : await listenOnOwnerSocket(dataDir);
  const node = await startNode({
    nodeId: 1,
    raft: listen,
    raftAdvertiseHost: listen.host,
    clients: [{ listen }],
    join: null,
    replicationFactor: 1,
    durability: "each",
    maxSegmentEntries: 1000,
    maxSegmentBytes: 2 ** 20,
    monitorCheckMs: 1000,
    failureTimeoutMs: FAILURE_TIMEOUT_MS_MAX,
    repairAfterMs: 60_000,
    maxFrameBytes: 2 ** 20,
    version: "test",
    ...(dataDir !== undefined && { localToken: writeOwnerToken(dataDir) }),
    ...changes,
  }, {
    clock,
    random: new RealRandom(),
    network,
    disk: new SimDrive({ clock, random: new SeededRandom("disk") }).mount(),
    logger,
    http: sendHttpRequest,
    openSchemas,
    readConfigFile,
    ...(ownerListener && { ownerListener }),
    ...(objectStore && { objectStore }),
  });
  return {
    node,
    address: formatAddress(node.clientAddress),
    [Symbol.asyncDispose]: async () => {
      await node.stop();
      await ownerListener?.[Symbol.asyncDispose]();
    },
  };
}

/** Creates a topic with these messages, and returns a client of the node. */
export async function clientWithTopic(
  address: string,
  topic: string,
  values: readonly string[],
): Promise<WalrusClient> {
  const client = await WalrusClient.connect(address, LONG_TIMEOUT);
  await client.register(topic);
  await client.produce(topic, values);
  return client;
}
