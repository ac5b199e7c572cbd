/**
 * Starts the nodes that the suites run against.
 *
 * @module
 */

import { allSettings } from "../../../cli/serve/all_settings.ts";
import { readOwnerToken, readPem } from "../../../cli/common/mod.ts";
import { findFreePorts, LocalCluster, LocalNode } from "../../../tools/local/mod.ts";
import { WalrusClient } from "../../../client/mod.ts";
import type { AclBinding } from "../../../server/protocols/http/api.ts";
import { inFolder } from "../../helpers/world/mod.ts";
import { makeCertificates } from "../../cluster/certificates.ts";
import { LONG_FAILURE_TIMEOUT } from "../../cluster/running_cluster.ts";
import { usersBy } from "../../helpers/users.ts";

/**
 * Initial rebalance delay. Shorter than the default, but consumers that start together still share
 * one rebalance.
 */
const GROUP_DELAY_MS = 100;
/**
 * A short monitor interval, because some tests wait several intervals for a topic to be compacted.
 */
const CHECK_MS = 1000;
/**
 * `clients/zones.py` fills one segment of each partition before its consumer starts, and one while
 * it reads.
 */
const ZONE_SEGMENT_ENTRIES = 250;
/** A generous timeout, because other tests run concurrently. */
const READY_TIMEOUT_MS = 120_000;
const STOP_TIMEOUT_MS = 20_000;

/** The user that `logins.sh` expects, with only the ACLs that its programs need. */
const USER = {
  name: "orders-app",
  password: "sesame",
  acls: [
    { operation: "create", resource: "topic", name: "orders*" },
    { operation: "write", resource: "topic", name: "orders*" },
    { operation: "read", resource: "topic", name: "orders*" },
    { operation: "read", resource: "group", name: "billing*" },
  ] satisfies readonly AclBinding[],
} as const;

/** A running server under test. */
export interface Server {
  readonly address: string;
  /** Environment variables for the suite's script. */
  readonly environment: Readonly<Record<string, string>>;
  /** Whether all nodes are still running. */
  isRunning(): boolean;
}

/** Options for new nodes: log output and topic auto-creation. */
export interface ServerOptions {
  readonly onLine: (line: string) => void;
  /** Partition count of auto-created topics. 0 disables auto-creation. */
  readonly partitions: number;
  /** Further environment variables of the nodes. */
  readonly environment?: Readonly<Record<string, string>>;
}

/** Calls `use` with a single node without authentication. */
export async function withOpenNode<T>(
  options: ServerOptions,
  use: (server: Server) => Promise<T>,
): Promise<T> {
  return await inFolder(async (folder) => {
    const [raftPort, clientPort] = findFreePorts(2) as [number, number];
    const node = new LocalNode({
      nodeId: 1,
      dataDir: `${folder}/node`,
      raftPort,
      clientPort,
      environment: settingsOf(options),
      onLine: options.onLine,
    });
    node.start();
    try {
      await node.ready({
        timeoutMs: READY_TIMEOUT_MS,
        isReady: (metrics) => metrics.current_leader !== null,
      });
      const isRunning = () => node.isRunning;
      return await use({ address: node.clientAddress, environment: {}, isRunning });
    } finally {
      await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
    }
  });
}

/**
 * Calls `use` with a single node that has a bucket, and with the variables that `defaults.sh`
 * needs.
 */
export function withBackup<T>(
  options: ServerOptions,
  use: (server: Server) => Promise<T>,
): Promise<T> {
  return inFolder((folder) => {
    const environment = { WALRUS_BUCKET: `file://${folder}`, WALRUS_BACKUP_INTERVAL_MS: "1s" };
    const declared = allSettings().map(({ kafka, name, scope }) => [scope, name, kafka?.default]);
    return withOpenNode({ ...options, environment }, (server) =>
      use({
        ...server,
        environment: {
          BUCKET: environment.WALRUS_BUCKET,
          DECLARED: JSON.stringify(declared),
          DENO: Deno.execPath(),
          KAFKA_PORTS: findFreePorts(2).join(" "),
        },
      }));
  });
}

/** Calls `use` with three nodes that require TLS and authentication as {@link USER}. */
export async function withSecuredCluster<T>(
  options: ServerOptions,
  use: (server: Server) => Promise<T>,
): Promise<T> {
  return await inFolder(async (folder) => {
    const { authority, certificate, key } = await makeCertificates(folder);
    const pem = readPem("--tls-ca", authority);
    const ports = findFreePorts(6);
    const cluster = new LocalCluster({
      folder: `${folder}/nodes`,
      raftPorts: ports.slice(0, 3),
      clientPorts: ports.slice(3),
      access: { tls: { authority: pem } },
      environment: {
        ...settingsOf(options),
        WALRUS_TLS_CERT: certificate,
        WALRUS_TLS_KEY: key,
        WALRUS_TLS_CA: authority,
      },
      onLine: (nodeId, line) => options.onLine(`${nodeId} ${line}`),
    });
    try {
      await cluster.start();
      const [first] = cluster.nodes;
      const client = await WalrusClient.connect(first!.clientAddress, {
        connectTimeoutMs: READY_TIMEOUT_MS,
        password: readOwnerToken(first!.options.dataDir),
        tls: { authority: pem },
      });
      await usersBy(client).setPassword(USER.name, USER.password);
      await usersBy(client).grant(USER.name, USER.acls);
      client.close();
      return await use({
        // Clients discover the other nodes from this bootstrap address.
        address: first!.clientAddress,
        environment: { CA_FILE: authority },
        isRunning: () => cluster.nodes.every((node) => node.isRunning),
      });
    } finally {
      await cluster.stop();
    }
  });
}

/**
 * Calls `use` with nodes in the zones a, b and c. Segments are small, so that consumers encounter
 * rollovers.
 */
export async function withZones<T>(
  options: ServerOptions & { readonly nodes: number },
  use: (server: Server) => Promise<T>,
): Promise<T> {
  return await inFolder(async (folder) => {
    const ports = findFreePorts(2 * options.nodes);
    const cluster = new LocalCluster({
      folder: `${folder}/nodes`,
      raftPorts: ports.slice(0, options.nodes),
      clientPorts: ports.slice(options.nodes),
      environment: {
        ...settingsOf(options),
        WALRUS_MAX_SEGMENT_ENTRIES: `${ZONE_SEGMENT_ENTRIES}`,
      },
      environmentOf: (nodeId) => ({ WALRUS_ZONE: "abc"[nodeId % 3]! }),
      onLine: (nodeId, line) => options.onLine(`${nodeId} ${line}`),
    });
    try {
      await cluster.start();
      return await use({
        address: cluster.nodes[0]!.clientAddress,
        environment: {},
        isRunning: () => cluster.nodes.every((node) => node.isRunning),
      });
    } finally {
      await cluster.stop();
    }
  });
}

function settingsOf({ environment, partitions }: ServerOptions): Record<string, string> {
  return {
    ...environment,
    ...LONG_FAILURE_TIMEOUT,
    WALRUS_AUTO_CREATE_TOPICS_ENABLE: `${partitions > 0}`,
    WALRUS_NUM_PARTITIONS: `${partitions || 1}`,
    WALRUS_GROUP_INITIAL_REBALANCE_DELAY_MS: `${GROUP_DELAY_MS}`,
    WALRUS_MONITOR_CHECK_MS: `${CHECK_MS}`,
  };
}
