/**
 * Connects the TypeScript client to a simulated cluster, over a network that can lose responses.
 *
 * @module
 */

import assert from "node:assert/strict";
import { type ClientOptions, type Message, WalrusClient } from "../../../client/mod.ts";
import type { Network } from "../../../world/mod.ts";
import { type DirectedCluster, startedCluster } from "../directed_cluster.ts";
import "../clients/http_client.ts";
import { CLIENT_PORT } from "../machine.ts";

/** Stands for a Produce request of Kafka's protocol among the request lines. */
export const KAFKA_PRODUCE = "Produce";

/** The ways that batches take. A client with URLs uses HTTP. */
export const WAYS = ["kafka", "http"] as const;

/** Whether a request line is that of a produce request, on either way. */
export function isProduce(line: string): boolean {
  return line === KAFKA_PRODUCE || /^POST .*\/(batches|produce)\?/.test(line);
}

/** See {@link clientCluster}. */
export interface ClientCluster extends DirectedCluster {
  readonly client: WalrusClient;
  /** Connects another client from a host of its own. */
  readonly connectClient: (host: string, options?: ClientOptions) => Promise<WalrusClient>;
  /** The HTTP request lines that the client has sent. */
  readonly requests: string[];
  /** Number of connections that the client has opened. */
  readonly connections: () => number;
  /** The most requests that the client has written to a connection between two reads. */
  readonly pipelinedMax: () => number;
  /**
   * While `isLost` returns true for a request line, the connection breaks when the response
   * arrives.
   */
  readonly faults: { isLost: (line: string) => boolean; onConnect?: () => void };
}

/** Runs a test in simulated time, with a client of all nodes and the topic `t`. */
export async function clientCluster(
  { nodes = 1, settings = "", way = "kafka", ...options }: ClientOptions & {
    nodes?: number;
    settings?: string;
    way?: typeof WAYS[number];
  },
  test: (cluster: ClientCluster) => Promise<void>,
): Promise<void> {
  const cluster = await startedCluster("our client", {
    nodes,
    diskLatencyMs: { min: 0.2, max: 1 },
    shape: { maxSegmentEntries: 1000, maxSegmentBytes: 1e9 },
  });
  assert.equal(await cluster.ask(`REGISTER t ${settings}`), "OK");
  const { clock, machines } = cluster;
  const wires = cluster.network.host("client");
  const requests: string[] = [];
  const faults: ClientCluster["faults"] = { isLost: () => false };
  let connections = 0;
  let pipelinedMax = 0;
  const network: Pick<Network, "connect"> = {
    connect: async (...all) => {
      const connection = await wires.connect(...all);
      connections++;
      faults.onConnect?.();
      let isLost = false;
      let pipelined = 0;
      return {
        remote: connection.remote,
        close: () => connection.close(),
        write: (bytes) => {
          const head = new TextDecoder().decode(bytes.subarray(0, 300));
          const isKafka = head.startsWith("\0") && bytes[5] === 0 && bytes[7] === 8;
          const line = isKafka ? KAFKA_PRODUCE : /^(\w+ \/v1\S+) HTTP/.exec(head)?.[1];
          if (line !== undefined) {
            isLost = (requests.push(line) > 0 && faults.isLost(line)) || isLost;
          }
          if (isKafka) pipelinedMax = Math.max(pipelinedMax, ++pipelined);
          return connection.write(bytes);
        },
        read: async (into) => {
          const count = await connection.read(into);
          pipelined = 0;
          return isLost ? null : count;
        },
      };
    },
  };
  const addresses = machines.map(({ host }) =>
    `${way === "http" ? "http://" : ""}${host}:${CLIENT_PORT}`
  );
  const client = await clock.settle(
    WalrusClient.connect(addresses, { clock, network, ...options }),
  );
  const connectClient: ClientCluster["connectClient"] = (host, options) =>
    WalrusClient.connect(addresses, { clock, network: cluster.network.host(host), ...options });
  const run = test({
    ...cluster,
    client,
    connectClient,
    faults,
    requests,
    connections: () => connections,
    pipelinedMax: () => pipelinedMax,
  });
  await clock.settle(run.finally(() => client.close()), { maxMs: 180_000 });
  cluster.finish();
}

/** Returns the values of messages as text. */
export function valuesOf(messages: readonly Message[]): string[] {
  return messages.map(({ value }) => new TextDecoder().decode(value!));
}
