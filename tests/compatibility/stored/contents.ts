/**
 * Checks the contents of a cluster that started from frozen data. Each release stores the probes to
 * run and their required results, so add a probe for a new feature, and don't change the meaning of
 * an existing one.
 *
 * @module
 */

import assert from "node:assert/strict";
// Preloaded, because simulated time would advance while a node loads it.
import "../../../server/auth/oidc/mod.ts";
import { isPasswordOf } from "../../../server/auth/scram.ts";
import type { ClusterBroker } from "../../../server/broker/cluster_broker.ts";
import { messagesOf } from "../../../server/records/mod.ts";
import { TestIssuer } from "../../helpers/users/mod.ts";
import type { Site } from "../../sim/bucket/site.ts";
import { sendHttp } from "../../sim/clients/http_client.ts";
import { ShareConsumer } from "../../sim/queues/share_consumer.ts";
import { differences, plainOf } from "../differences.ts";
import { type Files, type FrozenCluster, startMirrorSource } from "./site.ts";
import { aclsFromSource, commonAcls } from "../../../server/metadata/mod.ts";

/** The probes to run, in order. Some change the cluster. */
export type Contents = [probe: keyof typeof PROBES, argument: string, result: unknown][];

/** The user of the workload. */
export const USER = "reader";
/** The queue of the workload. */
export const QUEUE = { topic: "jobs", queue: "workers" } as const;
/** The mirror of the workload. */
export const MIRROR = "migration";
/** The identity provider of the workload. */
export const ISSUER_URL = "https://id.test";
/** One hour, in milliseconds. */
export const HOUR_MS = 3_600_000;

/** Calls the broker of a running node, and runs the simulation until the call ends. */
export function call<T>(site: Site, request: (broker: ClusterBroker) => Promise<T>): Promise<T> {
  return site.settle(`${request}`, request(site.broker));
}

/** Acquires up to `count` available messages of the queue, and returns their offsets. */
export async function acquire(site: Site, count: number): Promise<number[]> {
  const taken = await call(site, ({ queues }) =>
    queues.take({
      queue: QUEUE.queue,
      topics: [{ topic: QUEUE.topic, partitions: null }],
      holder: "holder",
      worker: "worker",
      count,
      isPortable: true,
      bytesMax: () => 100_000,
      leaseMs: HOUR_MS,
      waitMs: 500,
      signals: [],
    }));
  return taken.flatMap(({ spans }) => spans)
    .flatMap(({ end, first }) => Array.from({ length: end - first }, (_, at) => first + at));
}

/** Connects a member of the share group. */
export function shareConsumer(site: Site): Promise<ShareConsumer> {
  const { clock, machines, network } = site;
  return ShareConsumer.connect(
    { clock, machines, network, call: (request) => call(site, request) },
    "member",
  );
}

/** Restarts all nodes with an issuer. */
export async function trust(site: Site, { config, http }: TestIssuer): Promise<void> {
  site.end();
  for (const machine of site.machines) {
    machine.settings = { issuers: [config] };
    machine.extensions = { http, readConfigFile: () => Promise.reject(new Error("no such file")) };
  }
  await site.start();
  await awaitLeaders(site);
}

/** Waits until a topic has a committed message at this offset. */
export async function awaitOffset(
  site: Site,
  { offset, topic }: { topic: string; offset: number },
): Promise<void> {
  await site.settle(
    `${topic} has offset ${offset}`,
    site.insist(site.random, async (broker) => {
      if ((await broker.listOffsets(topic)).lastStableOffset <= offset) throw new Error("not yet");
    }),
  );
}

function get(site: Site, path: string): ReturnType<typeof sendHttp> {
  return site.settle(path, sendHttp(site, { line: `GET ${path}` }));
}

const PROBES = {
  /** The committed messages of a topic, as `offset key=value`. */
  async messages(site, topic) {
    const messages = [];
    for (let from = "offset=0";;) {
      const { json, status } = await get(site, `/v1/topics/${topic}/messages?${from}`);
      assert.equal(status, 200, JSON.stringify(json));
      for (const { key, offset, value } of json.messages) {
        messages.push(`${offset} ${key}=${value}`);
      }
      if (json.isEnd) return messages;
      from = `after=${json.after}`;
    }
  },
  async http(site, path) {
    const { json, status } = await get(site, path);
    return { json, status };
  },
  topic: (site, name) => call(site, (broker) => broker.describeTopic(name)),
  group: (site, name) => call(site, (broker) => broker.describeGroup(name)),
  password: (site, text) =>
    isPasswordOf(
      site.metadata.users.byName.get(USER)!.credentials[0]!,
      new TextEncoder().encode(text),
    ),
  queueSettings: (site, name) => call(site, ({ queues }) => queues.explicitSettings(name)),
  async nodeSetting(site, name) {
    const settings = await call(site, (broker) => broker.nodeSettings(1));
    return settings.find(({ setting }) => setting.name === name)?.synonyms[0]?.value;
  },
  user: async (site, name) =>
    (await call(site, ({ users }) => users.list())).find((user) => user.name === name),
  async consume(site, topic) {
    const consumed = await call(site, (broker) => broker.consume(topic, 1));
    return [...messagesOf({ firstOffset: 0, ...consumed })].map(({ value }) =>
      new TextDecoder().decode(value!)
    );
  },
  /** Appends a batch to `orders`, and returns its offset. */
  append: (site, hex) =>
    call(site, (broker) => broker.openAppends().append("orders", Uint8Array.fromHex(hex))),
  commit: (site, transactionalId) =>
    call(site, async ({ transactionAdmin: calls }) => {
      const open = (await calls.describe(transactionalId))!;
      await calls.end(open, { isCommit: true, isAwaited: true });
      return open.partitions;
    }),
  /** Advances the wall clock by some hours, and acquires all available messages. */
  async acquire(site, hours) {
    if (hours !== "0") {
      site.end();
      site.clock.jumpWall(Number(hours) * HOUR_MS);
      await site.start();
      await awaitLeaders(site);
    }
    const offsets = [];
    while (true) {
      const more = await acquire(site, 100);
      if (more.length === 0) break;
      offsets.push(...more);
    }
    return offsets.sort((a, b) => a - b);
  },
  /** Fetches all available messages of the share group. */
  async shareFetch(site) {
    await awaitLeaders(site);
    const consumer = await shareConsumer(site);
    const all = [];
    while (true) {
      const jobs = await consumer.poll(1000);
      if (jobs.length === 0) break;
      for (const job of jobs) assert.ok(await consumer.accept(job));
      all.push(...jobs);
    }
    consumer.crash();
    return all.sort((a, b) => a.offset - b.offset);
  },
  /** The range of offsets whose loss was accepted. */
  lost: (site, topic) => site.metadata.partitions.get(topic)!.lost,
  isPresumed: (site, topic) => site.metadata.partitions.get(topic)!.segments[0]!.isPresumed,
  /** The topics that removed mirrors have made writable. */
  formerlyMirrored: (site) =>
    [...site.metadata.formerSources.values()].flatMap(({ promoted }) => promoted),
  mirror: async (site, name) =>
    (await call(site, ({ mirrors }) => mirrors.list())).find((each) => each.name === name),
  promotedAcls: (site, user) => {
    const copied = aclsFromSource(site.metadata.mirrors.get(MIRROR)!, user);
    return commonAcls(site.metadata.users.acls.get(user), copied);
  },
  /**
   * Starts the mirror's source, and resumes the mirror until it has copied another message of the
   * topic.
   */
  async resumeMirror(site, topic, { mirrorSource }) {
    const source = await startMirrorSource(site, mirrorSource);
    try {
      const { lastStableOffset: offset } = await call(site, (broker) => broker.listOffsets(topic));
      await call(site, ({ mirrors }) => mirrors.resume(MIRROR));
      await awaitOffset(site, { topic, offset });
    } finally {
      source.finish();
    }
  },
  /** Tries to append a message. */
  isWritable: (site, topic) =>
    call(site, (broker) => broker.put(topic, [Uint8Array.of(0)])).then(() => true, (error) => {
      assert.match(error.message, /read-only/);
      return false;
    }),
  /** The quota that applies to a principal, including defaults. */
  quota: (site, name) => site.metadata.users.quotaOf(name),
  hasExternalLogins: (site) => site.metadata.users.hasExternalLogins,
  /** Logs in while the issuer is down, so only the stored keys can verify the token. */
  async token(site, token) {
    await trust(site, Object.assign(new TestIssuer(ISSUER_URL), { isDown: true }));
    const request = { line: "GET /v1/session", headers: { authorization: `Bearer ${token}` } };
    return (await site.settle("the login ends", sendHttp(site, request))).json;
  },
} satisfies Record<
  string,
  (site: Site, argument: string, cluster: { mirrorSource?: Files }) => unknown
>;

/** Waits until all nodes, the coordinator and the first partition of each topic serve requests. */
export async function awaitLeaders(site: Site): Promise<void> {
  await site.poll(
    "all nodes are ready",
    () =>
      site.machines.every(({ isCertain, node }) =>
        isCertain && node!.broker.notReadyReason() === null
      ),
  );
  await site.settle(
    "the coordinator responds",
    site.insist(site.random, (broker) => broker.transactionAdmin.list()),
  );
  for (const { name } of site.broker.describeTopics()) {
    await site.settle(
      `${name} has a leader`,
      site.insist(site.random, (broker) => broker.listOffsets(name)),
    );
  }
}

/**
 * 0.3.0 narrowed a pattern that the source revoked after a promotion. Now the user must keep the
 * same ACLs (MR15).
 */
function withCurrentAclRule(contents: Contents): Contents {
  const isTeam = ([probe, argument]: Contents[number]) => probe === "user" && argument === "team";
  return contents.map((each) => isTeam(each) ? contents.find(isTeam)! : each);
}

/** Runs the probes, stops the cluster, and returns the differences from the required results. */
export async function checkContents(
  site: Site,
  cluster: FrozenCluster,
  start: keyof FrozenCluster["contents"],
): Promise<string[]> {
  try {
    await awaitLeaders(site);
    const problems = [];
    for (const [probe, argument, frozen] of withCurrentAclRule(cluster.contents[start])) {
      const current = plainOf(await PROBES[probe](site, argument, cluster));
      problems.push(...differences(`${probe}(${argument})`, { frozen, current }));
    }
    return problems;
  } finally {
    site.end();
  }
}
