/**
 * Sends requests to Kafka or to Walrus as a client does: it follows redirects, and waits while a
 * coordinator loads.
 *
 * @module
 */

import * as APIS from "../../../server/protocols/kafka/apis/mod.ts";
import { KafkaConnection } from "../../../server/protocols/kafka/client/mod.ts";
import type { ApiName } from "../../../server/protocols/kafka/frames.ts";
import { RealNetwork } from "../../../world/real/mod.ts";
import { pause } from "../../cluster/load.ts";
import { type Body, isStruct, type RequestStep } from "./steps.ts";
import { errorNameOf } from "../../sim/clients/fetched.ts";

/**
 * After these errors, the request had no effect, and clients repeat it. A lasting one is a
 * difference.
 */
const TRANSIENT =
  /^(NOT_COORDINATOR|NOT_CONTROLLER|NOT_LEADER_OR_FOLLOWER|LEADER_NOT_AVAILABLE|COORDINATOR_.*|CONCURRENT_TRANSACTIONS)$/;
const TRANSIENT_MS_MAX = 15_000;
const POLL_MS = 5;
/** A topic whose setting counts the calls of {@link Server.awaitMetadata}. */
const BARRIER = { resourceType: 2, resourceName: "barrier" };

/** The response to a request that makes the server close the connection. */
export const CLOSED = { errorCode: "a closed connection" } as const;

/** Owns the connections to one cluster. */
export class Server {
  readonly #ports: readonly number[];
  readonly #idle: Map<number, KafkaConnection[]> = new Map();
  readonly #busy: Set<KafkaConnection> = new Set();
  #barrier = Date.now();

  /** @param password That of the user `admin`. Walrus lets no anonymous client change ACLs. */
  constructor(ports: readonly number[], readonly password?: string) {
    this.#ports = ports;
  }

  /** Creates the barrier and the internal topics. */
  async prepare(): Promise<void> {
    const topics = [{ name: BARRIER.resourceName, numPartitions: 1, replicationFactor: -1 }];
    await this.ask("CreateTopics", { topics, timeoutMs: TRANSIENT_MS_MAX });
    for (const keyType of [0, 1]) {
      await this.ask("FindCoordinator", { keyType, coordinatorKeys: ["x"] });
    }
  }

  /** Returns the index of the coordinator's node. */
  async coordinator(): Promise<number> {
    const { coordinators } = await this.ask("FindCoordinator", { coordinatorKeys: ["x"] });
    return this.#ports.indexOf(coordinators[0].port);
  }

  async ask(
    api: ApiName,
    body: Body,
    { node = 0, version = "newest" }: Partial<RequestStep> = {},
  ): Promise<Body> {
    // Only the coordinator has anything to list.
    if (api === "ListGroups" || api === "ListTransactions") node = await this.coordinator();
    for (const startMs = performance.now();; node++) {
      const response = await this.#send(this.#ports[node % this.#ports.length]!, {
        api,
        body,
        version,
      });
      if (!isTransient(response) || performance.now() - startMs > TRANSIENT_MS_MAX) return response;
      if (node % this.#ports.length === 0) await pause(POLL_MS);
    }
  }

  /** Waits until all nodes have applied the earlier changes of topics, settings and ACLs. */
  async awaitMetadata(): Promise<void> {
    const name = "retention.ms";
    const value = `${++this.#barrier}`;
    await this.ask("AlterConfigs", { resources: [{ ...BARRIER, configs: [{ name, value }] }] });
    const body = { resources: [{ ...BARRIER, configurationKeys: [name] }] };
    await Promise.all(
      this.#ports.map((_, node) =>
        poll(async () =>
          (await this.ask("DescribeConfigs", body, { node })).results[0].configs[0]?.value === value
        )
      ),
    );
  }

  /** Waits until the markers of a decided transaction are written. */
  awaitMarkers(transactionalId: string): Promise<void> {
    return poll(async () => {
      const response = await this.ask("DescribeTransactions", {
        transactionalIds: [transactionalId],
      });
      return !response.transactionStates[0].transactionState.startsWith("Prepare");
    });
  }

  /** Closes the connections of waiting requests. */
  abandonRequests(): void {
    for (const connection of this.#busy) connection.close();
  }

  /** Closes the idle connections. */
  disconnect(): void {
    for (const connection of [...this.#idle.values()].flat()) connection.close();
    this.#idle.clear();
  }

  async #connect(port: number): Promise<KafkaConnection> {
    const connection = new KafkaConnection(
      await new RealNetwork().connect({ host: "127.0.0.1", port }, { timeoutMs: TRANSIENT_MS_MAX }),
    );
    if (this.password === undefined) return connection;
    await connection.ask("SaslHandshake", 1, { mechanism: "PLAIN" });
    const { errorMessage } = await connection.ask("SaslAuthenticate", 1, {
      authBytes: new TextEncoder().encode(`\0admin\0${this.password}`),
    });
    if (errorMessage) throw new Error(errorMessage);
    return connection;
  }

  async #send(port: number, { api, body, version }: Omit<RequestStep, "node">): Promise<Body> {
    const connection = this.#idle.get(port)?.pop() ?? await this.#connect(port);
    this.#busy.add(connection);
    try {
      const response = await connection.ask(
        api,
        APIS[api].versions[version === "oldest" ? 0 : 1],
        body,
      );
      this.#idle.getOrInsert(port, []).push(connection);
      return response;
    } catch (error) {
      connection.close();
      if (/closed|reset/i.test(`${error}`)) return CLOSED;
      return { errorCode: `${error}` };
    } finally {
      this.#busy.delete(connection);
    }
  }
}

async function poll(isDone: () => Promise<boolean>): Promise<void> {
  for (const startMs = performance.now(); !await isDone(); await pause(POLL_MS)) {
    if (performance.now() - startMs > TRANSIENT_MS_MAX) throw new Error(`Timed out: ${isDone}`);
  }
}

function isTransient(value: Body): boolean {
  if (!Array.isArray(value) && !isStruct(value)) return false;
  const code = value.errorCode ?? value.partitionErrorCode;
  return (typeof code === "number" && TRANSIENT.test(errorNameOf(code))) ||
    value.preferredReadReplica >= 0 || Object.values(value).some(isTransient);
}
