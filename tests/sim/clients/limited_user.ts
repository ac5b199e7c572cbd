/**
 * A simulated cluster with a user that has a quota, and clients of that user for each protocol.
 *
 * @module
 */

import assert from "node:assert/strict";
import { pbkdf2Sync } from "node:crypto";
import type { Broker } from "../../../server/broker/mod.ts";
import { type AclBinding, NO_QUOTA, type Quota } from "../../../server/common/mod.ts";
import { credentialOfSalted, isPasswordOf } from "../../../server/auth/scram.ts";
import { sleep } from "../../../world/mod.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import { metricValue } from "../../helpers/metric_value.ts";
import { SimClient } from "./client.ts";
import { startedCluster } from "../directed_cluster.ts";
import { sendHttp } from "./http_client.ts";
import { SimKafkaClient } from "./kafka_client.ts";

/** The user's name. */
export const USER = "reader";
const PASSWORD = "password of reader";
const ENCODER = new TextEncoder();
const SALTING = { mechanism: "SCRAM-SHA-256", iterations: 4096, salt: new Uint8Array(16) } as const;
const CREDENTIAL = credentialOfSalted(
  pbkdf2Sync(PASSWORD, SALTING.salt, SALTING.iterations, 32, "sha256"),
  SALTING,
);
/**
 * The user may read all topics and groups, and use all transactional ids, but may not write to any
 * topic.
 */
const RIGHTS: readonly AclBinding[] = [
  { operation: "read", resource: "topic", name: "", isPrefix: true },
  { operation: "read", resource: "group", name: "", isPrefix: true },
  { operation: "delete", resource: "group", name: "", isPrefix: true },
  { operation: "alter", resource: "group", name: "", isPrefix: true },
  { operation: "write", resource: "transactionalId", name: "", isPrefix: true },
];

/** See {@link limitedUser}. */
export type LimitedUser = Awaited<ReturnType<typeof limitedUser>>;

/**
 * Starts three nodes, and creates the user. Clients are assigned to nodes round-robin by their
 * number.
 */
// deno-lint-ignore explicit-module-boundary-types -- the type would repeat each call
export async function limitedUser(seed: string, quota: Partial<Quota>) {
  const shape = { maxSegmentEntries: 1_000_000, maxSegmentBytes: 1e9, raftSnapshotEntries: 1e6 };
  const cluster = await startedCluster(seed, { shape, diskLatencyMs: { min: 0.5, max: 1 } });
  const { administer, clock, machines } = cluster;
  const hostOf = (client: number) => machines[client % machines.length]!.host;
  const headers = { authorization: `Basic ${btoa(`${USER}:${PASSWORD}`)}` };
  const http = (client: number, line: string, body?: unknown) =>
    sendHttp(cluster, { line, body, headers }, hostOf(client));
  const change = (given: Partial<Quota>) =>
    administer(({ users }) => users.put(USER, { quota: { ...NO_QUOTA, ...given } }));
  await administer(({ users }) => users.put("admin", { credentials: [CREDENTIAL] }));
  await administer(({ users }) => users.put(USER, { credentials: [CREDENTIAL] }));
  await administer(({ users }) => users.alterAcls(USER, { add: RIGHTS }));
  // A node verifies a new password on another thread, and simulated time doesn't wait for that. It
  // caches the result.
  for (let client = 0; client < machines.length;) {
    const response = http(client, "GET /v1/topics").catch(() => null);
    await clock.runFor(5);
    await isPasswordOf(CREDENTIAL, ENCODER.encode(PASSWORD));
    if ((await clock.settle(response))?.status === 200) client++;
  }
  await change(quota);
  const coordinator = await administer(({ groups }) => groups.coordinator());
  const logIn = async (connection: SimKafkaClient) => {
    await connection.ask("SaslHandshake", 1, { mechanism: "PLAIN" });
    const authBytes = ENCODER.encode(`\0${USER}\0${PASSWORD}`);
    assert.equal((await connection.ask("SaslAuthenticate", 1, { authBytes })).errorCode, 0);
    return connection;
  };
  const kafka = async (client: number) =>
    await logIn(await SimKafkaClient.connect(cluster, "client", hostOf(client)));
  const broker = (): Broker => machines[0]!.node!.broker;
  return {
    ...cluster,
    headers,
    http,
    kafka,
    logIn,
    /** Unrestricted access, without a quota. */
    broker,
    /** Connects to the coordinator of groups and transactions. */
    kafkaCoordinator: () => kafka(coordinator - 1),
    text: async (client: number) => {
      const connection = await SimClient.connect(cluster, "client", hostOf(client));
      const ask = (text: string) => connection.ask((writer) => writer.addTextFrame(text));
      assert.equal(await ask(`AUTH ${USER} ${PASSWORD}`), "OK");
      return ask;
    },
    sleep: (ms: number) => sleep(clock, ms),
    /** Creates a topic, and returns its id. */
    createTopic: async (name: string, partitions: number) =>
      (await broker().createTopic(name, { partitions, settings: {} })).topicId,
    /** Appends one batch as another user. */
    produce: (partition: string, values: string[]) =>
      broker().openAppends().append(partition, producedBatch({ values })),
    /**
     * The maximum number of bytes that any node has appended to its logs, including the Raft log.
     */
    appendedBytes: async () => {
      const all = await Promise.all(
        machines.map(({ node }) => metricValue(node!.broker, "walrus_storage_written_bytes_total")),
      );
      return Math.max(...all);
    },
  };
}
