/**
 * Binds a node's client ports, and connects them to the protocols.
 *
 * @module
 */

import {
  type Address,
  isLoopback,
  type Listener,
  type Network,
  NetworkError,
} from "../../world/mod.ts";
import type { NodeConfig } from "../common/mod.ts";
import { crc32cByTables } from "../../storage/mod.ts";
import type { Broker } from "../broker/mod.ts";
import type { MetadataState } from "../metadata/mod.ts";
import type { NodeAccess } from "./node_access.ts";
import { openHttp } from "../protocols/http/mod.ts";
import { type NodeShareSessions, openKafka } from "../protocols/kafka/mod.ts";
import { ClientListener, type ClientListenerDeps } from "../protocols/mod.ts";
import { openText } from "../protocols/text/mod.ts";
import type { DecompressionBudget } from "../records/mod.ts";
import type { NodeWorld } from "./types.ts";
import type { SchemaCodec } from "../schemas/mod.ts";

/** Dependencies of {@link listenForClients}. */
export interface ClientPortDeps
  extends Pick<ClientListenerDeps, "bugs" | "clients" | "logger" | "memory" | "work"> {
  readonly config: NodeConfig;
  readonly world: NodeWorld;
  readonly access: NodeAccess;
  readonly decompression: DecompressionBudget;
  readonly shareSessions: NodeShareSessions;
  readonly broker: () => Broker;
  readonly state: () => MetadataState;
}

/**
 * Returns the listener, which accepts no connection before its `start`, and the advertised
 * addresses.
 */
export async function listenForClients(
  deps: ClientPortDeps,
): Promise<{ addresses: Address[]; clients: ClientListener }> {
  const { access, config, world } = deps;
  const { addresses, listeners } = await bindClientPorts(config, world.network);
  const { loadConsole = null, maxFrameBytes } = config;
  const crc32c = world.crc32c ?? crc32cByTables;
  const clients = new ClientListener(listeners, {
    ownerListener: world.ownerListener,
    openFilesMax: world.openFilesMax,
    sessions: {
      text: openText({ maxFrameBytes }),
      kafka: openKafka({
        crc32c,
        maxFrameBytes,
        self: { nodeId: config.nodeId, addresses },
      }, deps.shareSessions),
      http: openHttp({
        crc32c,
        loadConsole,
        maxFrameBytes,
        hasClientCa: config.clientCertificates !== undefined,
        issuers: config.issuers ?? [],
        schemas: schemasOf(world),
        decompression: deps.decompression,
        allowedOrigins: config.allowedOrigins,
        hasPublicMetrics: config.hasPublicMetrics ?? false,
        reports: deps.broker,
        isEncrypted: world.network.isEncrypted ?? false,
        names: () => ({
          ownNames: addresses.map(({ host }) => host),
          isLocal: config.clients.every(({ listen }) => isLoopback(listen.host)),
        }),
      }),
      // With a certificate, the network layer terminates TLS. Without one, a TLS client must be
      // rejected or it hangs.
      tls: null,
    },
    clock: world.clock,
    logger: deps.logger,
    bugs: deps.bugs,
    memory: deps.memory,
    work: deps.work,
    clients: deps.clients,
    partitionCount: (topic) => {
      const { partitions, topics } = deps.state();
      return topic === null ? partitions.size : topics.get(topic)?.partitions.length ?? 0;
    },
    maxFrameBytes,
    openAccess: (...client) => access.control.open(...client),
    quotas: access.userQuotas,
  });
  return { addresses, clients };
}

/** Binds all ports or none, and returns their advertised addresses. @throws {NetworkError} */
async function bindClientPorts(
  { clients }: NodeConfig,
  network: Network,
): Promise<{ addresses: Address[]; listeners: Listener[] }> {
  const addresses: Address[] = [];
  const listeners: Listener[] = [];
  try {
    for (const { listen, advertised = listen } of clients) {
      const listener = await network.listen(listen, { isForClients: true });
      listeners.push(listener);
      const port = advertised.port || listener.address.port;
      addresses.push({ host: advertised.host, port });
    }
  } catch (error) {
    for (const listener of listeners) listener.close();
    const port = listeners.length === 0 ? "--client-port" : "--client-listener";
    throw withListenFlag(error, { host: "--client-host", port });
  }
  return { addresses, listeners };
}

/** Adds the flag that the operator must change to the error of a failed listen. */
export function withListenFlag(error: unknown, flags: { host: string; port: string }): unknown {
  if (!(error instanceof NetworkError)) return error;
  const flag = error.code === "AddressNotAvailable"
    ? `${flags.host} <host>`
    : `${flags.port} <port>`;
  return new NetworkError(error.code, `${error.message} Choose another with ${flag}.`, {
    cause: error,
  });
}

function schemasOf({ clock, openSchemas }: NodeWorld): (() => Promise<SchemaCodec>) | undefined {
  if (openSchemas === undefined) return undefined;
  let codec: Promise<SchemaCodec> | undefined;
  return () =>
    codec ??= import("../schemas/mod.ts").then(async ({ SchemaCodec }) =>
      new SchemaCodec(await openSchemas(), clock)
    );
}
