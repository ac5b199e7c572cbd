/**
 * Implements a mirror's `Source` with the Kafka protocol.
 *
 * @module
 */

import type { Scheduler } from "../../../../world/mod.ts";
import { OPERATION_CODES, RejectedError, UnavailableError } from "../../../common/mod.ts";
import type {
  OpenSource,
  Source,
  SourceAddress,
  SourceFetch,
  SourceGroup,
  SourcePartition,
  SourceTopic,
} from "../../../features/mirror/mod.ts";
import { RESOURCE } from "../apis/describe_configs.ts";
import { READ_COMMITTED } from "../apis/fetch_schema.ts";
import { ERROR_CODES } from "../codec/mod.ts";
import { byBroker, callBudget, type Failure, inChunks } from "./fan_out.ts";
import type { SourceWorld } from "./handshake.ts";
import { errorName, FETCH_BY_ID } from "./source_apis.ts";
import { addressText, SourceBrokers } from "./source_brokers.ts";
import {
  checked,
  commitsOf,
  Entries,
  partitionKey,
  recordsOf,
  settingsOf,
  topicOf,
} from "./source_results.ts";
import { assignedPartitions } from "../../../features/groups/mod.ts";

/** Maximum number of items per request. */
const CHUNK = {
  topics: 1000,
  settings: 200,
  partitions: 2000,
  coordinators: 100,
  commits: 100,
} as const;
/**
 * The first versions that take several groups (KIP-699, KIP-709). Older ones need a request for
 * each.
 */
const BATCHED = { coordinators: 4, commits: 8 } as const;
const GROUPS_MAX = 200_000;
/** The replica id of a consumer. */
const CONSUMER = -1;
const [LATEST, EARLIEST] = [-1, -2] as const;
/** Matches all values in an ACL filter. */
const ANY = 1;
const ALL_ACLS = {
  resourceTypeFilter: ANY,
  resourceNameFilter: null,
  patternTypeFilter: ANY,
  principalFilter: null,
  hostFilter: null,
  operation: ANY,
  permissionType: ANY,
};
/** A made-up name. Only an ACL for all groups matches it. */
const PROBED_GROUP = "~walrus-mirror-probe";
const NO_LEADER = { error: "LEADER_NOT_AVAILABLE" } as const;
/** The errors that stale metadata causes. */
const STALE: ReadonlySet<string | null> = new Set([
  "NOT_LEADER_OR_FOLLOWER",
  "FENCED_LEADER_EPOCH",
]);

/**
 * Returns the function that creates clients. A client has no connection or timer until its first
 * call.
 */
export function kafkaSources(world: SourceWorld): OpenSource {
  return (address) => new KafkaSource(world, address);
}

interface PartitionItem {
  readonly source: SourcePartition;
}

/**
 * Translates calls to requests. It retries no error code, because the caller must refresh its
 * metadata first.
 */
class KafkaSource implements Source {
  readonly #brokers: SourceBrokers;
  readonly #scheduler: Scheduler;
  /**
   * The broker that has last listed each group, which is its coordinator. `null` if several have.
   */
  #listedBy: ReadonlyMap<string, string | null> = new Map();

  constructor(world: SourceWorld, address: SourceAddress) {
    this.#brokers = new SourceBrokers(world, address);
    this.#scheduler = world.clock.scheduler;
  }

  async metadata(names: readonly string[] | null) {
    const allocate = callBudget();
    let clusterId = "";
    const send = async (chunk: readonly string[] | null) => {
      const response = await this.#brokers.metadata(chunk, { allocate });
      const { topics, version } = response;
      const results: SourceTopic[] = [];
      const entries = new Entries(topics.values().map((each) => [each.name ?? "", each]));
      clusterId = response.clusterId;
      await this.#scheduler.forEach(
        chunk ?? new Set(topics.map(({ name }) => name ?? "")),
        (name) => {
          results.push(topicOf(name, { entries, version }));
        },
      );
      return results;
    };
    const topics =
      await (names?.length ? inChunks(names, { size: CHUNK.topics, send }) : send(names));
    return { clusterId, topics };
  }

  settings(topics: readonly string[]) {
    const allocate = callBudget();
    const send = async (chunk: string[]) => {
      const resources = chunk.map((resourceName) => (
        { resourceType: RESOURCE.topic, resourceName, configurationKeys: null }
      ));
      const body = { resources };
      const { results } = await this.#brokers.askAny({ api: "DescribeConfigs", body, allocate });
      const entries = new Entries(results.map((each) => [each.resourceName, each]));
      return chunk.map((name) => entries.result(name, settingsOf));
    };
    return inChunks(topics, { size: CHUNK.settings, send });
  }

  offsets(...[partitions, which]: Parameters<Source["offsets"]>) {
    const allocate = callBudget();
    const timestamp = which === "logStartOffset" ? EARLIEST : LATEST;
    const isolationLevel = which === "lastStableOffset" ? READ_COMMITTED : 0;
    return this.#askLeaders(partitions.map((source) => ({ source })), async (address, chunk) => {
      const topics = byTopic(chunk, ({ source }) => (
        { partitionIndex: source.index, currentLeaderEpoch: source.leaderEpoch, timestamp }
      ));
      const body = { replicaId: CONSUMER, isolationLevel, topics };
      const response = await this.#brokers.ask(address, { api: "ListOffsets", body, allocate });
      const entries = new Entries(
        response.topics.flatMap(({ name, partitions }) =>
          partitions.map((each) => [partitionKey(name, each.partitionIndex), each] as const)
        ),
      );
      return chunk.map((item) =>
        entries.result(
          keyOf(item),
          ({ offset }) =>
            offset === -1 ? { error: "OFFSET_NOT_AVAILABLE" } : checked({ offset }, [offset]),
        )
      );
    });
  }

  epochEnds(partitions: readonly (PartitionItem & { readonly epoch: number })[]) {
    const allocate = callBudget();
    const api = "OffsetForLeaderEpoch";
    return this.#askLeaders(partitions, async (address, chunk) => {
      const topics = byTopic(chunk, ({ epoch, source }) => (
        { partition: source.index, currentLeaderEpoch: source.leaderEpoch, leaderEpoch: epoch }
      ));
      const body = { replicaId: CONSUMER, topics };
      const response = await this.#brokers.ask(address, { api, body, allocate });
      const entries = new Entries(
        response.topics.flatMap(({ partitions, topic }) =>
          partitions.map((each) => [partitionKey(topic, each.partition), each] as const)
        ),
      );
      return chunk.map((item) => {
        const result = entries.result(
          keyOf(item),
          ({ endOffset, leaderEpoch: epoch }) => checked({ epoch, endOffset }, [epoch, endOffset]),
        );
        // Before Kafka 2.3, an authorizer allows this request only to brokers.
        const isUnknown = response.version < 3 && result.error === "CLUSTER_AUTHORIZATION_FAILED";
        return isUnknown ? { error: null, epoch: -1, endOffset: -1 } : result;
      });
    });
  }

  fetch({ allocate, maxBytes, partitionMaxBytes, partitions, waitMs }: SourceFetch) {
    return this.#byLeader(partitions, async (address, items) => {
      const topics = topicRuns(items, ({ offset: fetchOffset, source }) => (
        {
          partition: source.index,
          currentLeaderEpoch: source.leaderEpoch,
          fetchOffset,
          partitionMaxBytes,
        }
      ));
      const { errorCode, responses, throttleTimeMs, version } = await this.#brokers.ask(address, {
        api: "Fetch",
        body: { maxWaitMs: waitMs, minBytes: 1, maxBytes, isolationLevel: READ_COMMITTED, topics },
        versionMax: topics.every(({ topicId }) => topicId !== "") ? FETCH_BY_ID : FETCH_BY_ID - 1,
        waitMs,
        allocate,
      });
      if (errorCode !== ERROR_CODES.NONE) return items.map(() => ({ error: errorName(errorCode) }));
      if (responses.length === 0 && throttleTimeMs > 0) {
        return items.map(() => ({ error: "THROTTLING_QUOTA_EXCEEDED" }));
      }
      const field = version >= FETCH_BY_ID ? "topicId" : "topic";
      const entries = new Entries(
        responses.flatMap(({ partitions, [field]: topic }) =>
          partitions.map((each) => [partitionKey(topic, each.partitionIndex), each] as const)
        ),
      );
      return items.map(({ source }) =>
        entries.result(partitionKey(source[field], source.index), recordsOf)
      );
    });
  }

  async sizes(partitions: readonly SourcePartition[]) {
    const allocate = callBudget();
    const api = "DescribeLogDirs";
    const items = partitions.map((source) => ({ source }));
    const sizes = await this.#askLeaders(items, async (address, chunk) => {
      const body = { topics: byTopic(chunk, ({ source }) => source.index) };
      const response = await this.#brokers.ask(address, { api, body, allocate }).catch(
        ifUnsupported,
      );
      const results = response?.results ?? [];
      const found = new Map(
        results.flatMap(({ topics }) => topics).flatMap(({ name, partitions }) =>
          partitions.filter(({ isFutureKey }) => !isFutureKey)
            .map((each) => [partitionKey(name, each.partitionIndex), each.partitionSize] as const)
        ),
      );
      return chunk.map((item) => found.get(keyOf(item)) ?? -1).map((bytes) =>
        checked({ bytes }, [bytes])
      );
    });
    return sizes.map((size) => size.error === null && size.bytes >= 0 ? size.bytes : null);
  }

  async groups() {
    const allocate = callBudget();
    const groups = new Map<string, SourceGroup>();
    const listedBy = new Map<string, string | null>();
    for (const address of new Set((await this.#brokers.metadata([])).brokers.map(addressText))) {
      const response = await this.#brokers.ask(address, { api: "ListGroups", body: {}, allocate });
      mustSucceed(response.errorCode, "list its groups");
      for (const { groupId: name, groupState: state, protocolType } of response.groups) {
        listedBy.set(name, listedBy.has(name) ? null : address);
        groups.set(name, { name, protocolType, state });
      }
      if (groups.size > GROUPS_MAX) {
        throw new RejectedError(`the source has over ${GROUPS_MAX} groups; delete unused groups`);
      }
    }
    this.#listedBy = listedBy;
    return [...groups.values()];
  }

  /**
   * Kafka lists all groups to a user who may describe the cluster. `DescribeAcls` needs the same
   * right.
   */
  async groupVisibility() {
    const filter = { ...ALL_ACLS, resourceNameFilter: PROBED_GROUP };
    const acls = await this.#brokers.askAny({ api: "DescribeAcls", body: filter }).catch(
      ifUnsupported,
    );
    if (acls !== null && ["NONE", "SECURITY_DISABLED"].includes(errorName(acls.errorCode))) {
      return "all";
    }
    const body = { groups: [PROBED_GROUP], includeAuthorizedOperations: true };
    // Only the coordinator reports the operations. MR5: FindCoordinator could create a topic.
    for (const address of new Set((await this.#brokers.metadata([])).brokers.map(addressText))) {
      const response = await this.#brokers.ask(address, { api: "DescribeGroups", body }).catch(
        ifUnsupported,
      );
      const group = response?.groups[0];
      if (group === undefined || group.errorCode === ERROR_CODES.GROUP_AUTHORIZATION_FAILED) {
        return "some";
      }
      if (group.errorCode !== ERROR_CODES.NONE || group.authorizedOperations < 0) continue;
      // `allow.everyone.if.no.acl.found` allows all operations on this group, but none on groups
      // that have ACLs.
      return (group.authorizedOperations & 1 << OPERATION_CODES.delete) === 0
        ? "unlessDenied"
        : "some";
    }
    return "some";
  }

  async consumedTopics(name: string) {
    const allocate = callBudget();
    const address = this.#listedBy.get(name);
    if (!address) return null;
    const classic = await this.#brokers.ask(address, {
      api: "DescribeGroups",
      body: { groups: [name] },
      allocate,
    }).catch(ifUnsupported);
    const group = classic?.groups[0];
    if (group?.groupState === "Stable" && group.protocolType === "consumer") {
      const topics = group.members.flatMap((member) => assignedPartitions(member.memberAssignment))
        .map(([topic]) => topic);
      return topics.length > 0 ? topics : null;
    }
    const body = { groupIds: [name], includeAuthorizedOperations: false };
    const modern = await this.#brokers.ask(address, {
      api: "ConsumerGroupDescribe",
      body,
      allocate,
    }).catch(ifUnsupported);
    if (modern?.groups[0]?.groupState !== "Stable") return null;
    return modern.groups[0].members.flatMap(({ assignment }) => assignment.topicPartitions).map((
      { topicName },
    ) => topicName);
  }

  async commits(groups: readonly string[]) {
    const allocate = callBudget();
    const send = async (address: string, chunk: string[]) => {
      const all = chunk.map((groupId) => ({ groupId, topics: null, requireStable: true }));
      const bodies = (version: number) =>
        version >= BATCHED.commits ? [{ groups: all, requireStable: true }] : all;
      const responses = await this.#brokers.askEach(address, {
        api: "OffsetFetch",
        bodies,
        allocate,
      });
      const found = responses.flatMap((response, at) =>
        response.version >= BATCHED.commits
          ? response.groups
          : [{ ...response, groupId: chunk[at]! }]
      );
      const entries = new Entries(found.map((each) => [each.groupId, each]));
      return chunk.map((name) => entries.result(name, commitsOf));
    };
    const listedBy = this.#listedBy;
    const unlisted = groups.filter((name) => !listedBy.get(name));
    const coordinators = (await this.#coordinators(unlisted)).values();
    return await byBroker(groups, {
      routes: groups.map((name) => listedBy.get(name) || coordinators.next().value!),
      send: (address, names) =>
        inChunks(names, { size: CHUNK.commits, send: (chunk) => send(address, chunk) }),
    });
  }

  async acls() {
    const allocate = callBudget();
    const response = await this.#brokers.askAny({ api: "DescribeAcls", body: ALL_ACLS, allocate });
    if (errorName(response.errorCode) === "SECURITY_DISABLED") return null;
    mustSucceed(response.errorCode, "list its ACLs");
    return response.resources.flatMap(({ acls, ...resource }) =>
      acls.map((acl) => ({ ...resource, ...acl }))
    );
  }

  close(): void {
    this.#brokers.close();
  }

  /**
   * MR5: it sends nothing without groups, because the first FindCoordinator creates
   * `__consumer_offsets`.
   */
  #coordinators(groups: readonly string[]): Promise<(string | Failure)[]> {
    const allocate = callBudget();
    const send = async (chunk: string[]) => {
      const bodies = (version: number) =>
        version >= BATCHED.coordinators
          ? [{ coordinatorKeys: chunk }]
          : chunk.map((key) => ({ key }));
      const responses = await this.#brokers.withAny((address) =>
        this.#brokers.askEach(address, { api: "FindCoordinator", bodies, allocate })
      );
      const found = responses.flatMap((response, at) =>
        response.version >= BATCHED.coordinators
          ? response.coordinators
          : [{ ...response, key: chunk[at]! }]
      );
      const entries = new Entries(found.map((each) => [each.key, each]));
      return chunk.map((name) => entries.result(name, addressText));
    };
    return inChunks(groups, { size: CHUNK.coordinators, send });
  }

  /** Calls `send` for each chunk of each leader's partitions. */
  #askLeaders<Item extends PartitionItem, Result extends { error: string | null }>(
    items: readonly Item[],
    send: (address: string, chunk: Item[]) => Promise<Result[]>,
  ): Promise<(Result | Failure)[]> {
    return this.#byLeader(
      items,
      (address, share) =>
        inChunks(share, { size: CHUNK.partitions, send: (chunk) => send(address, chunk) }),
    );
  }

  /** Calls `send` once for each leader. */
  async #byLeader<Item extends PartitionItem, Result extends { error: string | null }>(
    items: readonly Item[],
    send: (address: string, items: Item[]) => Promise<Result[]>,
  ): Promise<(Result | Failure)[]> {
    const leaders = items.map(({ source }) => source.leader);
    const addresses = await this.#brokers.addresses(leaders);
    const routes = leaders.map((leader) => addresses.get(leader) ?? NO_LEADER);
    const results = await byBroker(items, { routes, send });
    if (results.some(({ error }) => STALE.has(error))) this.#brokers.suspectMetadata();
    return results;
  }
}

/** Hosted services and old versions lack some APIs. */
function ifUnsupported(error: unknown): null {
  if (error instanceof RejectedError) return null;
  throw error;
}

function keyOf({ source }: PartitionItem): string {
  return partitionKey(source.topic, source.index);
}

/** Builds the topics of a request. Depending on the API, the name is in `name` or in `topic`. */
function byTopic<Item extends PartitionItem, Sent>(items: Item[], convert: (item: Item) => Sent) {
  return Array.from(
    Map.groupBy(items, ({ source }) => source.topic),
    ([name, each]) => ({ name, topic: name, partitions: each.map(convert) }),
  );
}

/**
 * Builds the topics of a Fetch request. It keeps the order of the partitions, so a topic may occur
 * several times.
 */
function topicRuns<Item extends PartitionItem, Sent>(items: Item[], convert: (item: Item) => Sent) {
  const runs: { topic: string; topicId: string; partitions: Sent[] }[] = [];
  for (const item of items) {
    const { topic, topicId } = item.source;
    const last = runs.at(-1);
    if (last?.topic === topic && last.topicId === topicId) last.partitions.push(convert(item));
    else runs.push({ topic, topicId, partitions: [convert(item)] });
  }
  return runs;
}

function mustSucceed(errorCode: number, action: string): void {
  if (errorCode === ERROR_CODES.NONE) return;
  const problem = `the source did not ${action} (${errorName(errorCode)})`;
  if (errorCode !== ERROR_CODES.CLUSTER_AUTHORIZATION_FAILED) throw new UnavailableError(problem);
  const advice = "grant the mirror's user Describe on the cluster (for ACLs in Walrus: Alter)";
  throw new RejectedError(`${problem}; ${advice}`);
}
