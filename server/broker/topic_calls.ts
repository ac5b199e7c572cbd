/**
 * The calls that describe and change topics. `topic_admin.ts` makes the changes.
 *
 * @module
 */

import type { DeletedMessages, DescribedSetting, Owned, SettingChanges } from "../common/mod.ts";
import {
  GROUP_STATE,
  INTERNAL_OFFSETS_TOPIC,
  type OffsetRecordKey,
} from "../features/groups/offsets/mod.ts";
import { isInternal, openSegmentOf, type TopicInfo, topicOfPartition } from "../metadata/mod.ts";
import type { NodeContext } from "../features/mod.ts";
import type { NewTopic, TopicDescription } from "./broker_types.ts";
import { type ChangeOptions, KAFKA_OFFSETS_TOPIC, type TopicAdmin } from "./topic_admin.ts";
import { deletedCountOf } from "./deletion_preview.ts";
import type { NodeSettings } from "./node_settings.ts";
import {
  listReassignments,
  type ReassignmentTarget,
  startReassignment,
  type TopicReplication,
} from "./reassignments.ts";
import { findEndOffsets } from "../controller/mod.ts";
import type { PartitionChooser } from "./partition_chooser.ts";
import {
  type Calls,
  type CallTable,
  changesText,
  costOfPartitions,
  FREE,
  onCluster,
  onTopic,
  SHORT_COMMAND,
  specText,
  textOf,
} from "../calls/mod.ts";
import { wouldAlter } from "./topic_settings.ts";

/** Dependencies of {@link TopicCalls}. */
export interface TopicCallsDeps extends NodeContext {
  admin: TopicAdmin;
  settings: NodeSettings;
  describe: (topic: TopicInfo) => TopicDescription;
}

/** Describes and changes topics for the broker. */
export class TopicCalls {
  readonly #deps: TopicCallsDeps;
  /** Topic names by id, cached for one version of the topic metadata. */
  #names: { version: number; byId: ReadonlyMap<string, string> } = { version: -1, byId: new Map() };

  constructor(deps: TopicCallsDeps) {
    this.#deps = deps;
  }

  /**
   * Creates a topic. With `validateOnly`, only validates the request.
   *
   * @throws {TopicExistsError | InvalidSettingError | LimitExceededError | UnavailableError}
   */
  async createTopic(
    topic: string,
    spec: NewTopic,
    options?: ChangeOptions,
  ): Promise<TopicDescription> {
    return this.#deps.describe(await this.#deps.admin.create(topic, spec, options));
  }

  /**
   * Validates changes to topic settings without applying them, and counts the messages that they
   * would delete.
   */
  async previewSettings(name: string, changes: SettingChanges): Promise<DeletedMessages> {
    const { clock, config, routes } = this.#deps;
    const { settings, topic } = await this.#deps.admin.previewSettings(name, changes);
    const ends = await findEndOffsets(routes, topic.partitions.map(({ name }) => name));
    return deletedCountOf(topic, {
      settings,
      ends,
      wallMs: clock.wallMs(),
      checkMs: config.monitorCheckMs,
    });
  }

  /**
   * Changes the topic's replication factor or replica assignment. See {@link startReassignment}.
   */
  reassign(topic: string, target: ReassignmentTarget): Promise<void> {
    return startReassignment(this.#deps, topic, target);
  }

  /**
   * Describes a topic. Returns `null` if it doesn't exist even after a metadata refresh. With
   * `create`, auto-creates it if that is enabled, which only Kafka's Metadata request may ask for.
   * Set `isForSettings` if the client will receive only the topic's settings. The call is then
   * authorized by the ACL for reading settings.
   */
  async describeTopic(
    topic: string,
    options: { create?: boolean; isForSettings?: boolean } & Owned = {},
  ): Promise<TopicDescription | null> {
    const info = await this.#deps.admin.find(topic, options);
    return info === undefined ? null : this.#deps.describe(info);
  }

  /**
   * Describes a topic after waiting for the failover of any partitions that have just lost their
   * leader.
   */
  async awaitLeaders(topic: string): Promise<TopicDescription | null> {
    const { metadata, takeovers } = this.#deps;
    for (const partition of metadata.state.topics.get(topic)?.partitions ?? []) {
      if (this.#deps.isUsable(openSegmentOf(partition).leader)) continue;
      await takeovers.awaitNewLeader(partition.name);
    }
    return await this.describeTopic(topic);
  }

  /** Describes all non-internal topics in local metadata. */
  describeTopics(): readonly TopicDescription[] {
    return [...this.#deps.metadata.state.topics.values()]
      .filter(({ name }) => !isInternal(name))
      .map((topic) => this.#deps.describe(topic));
  }

  /** Describes the offsets topic. Returns `null` until the first group has created it. */
  describeOffsetsTopic(): TopicDescription | null {
    const topic = this.#deps.metadata.state.topics.get(INTERNAL_OFFSETS_TOPIC);
    return topic === undefined ? null : this.#deps.describe(topic);
  }

  /**
   * Returns the name of the topic with this id, or `null` if local metadata has none. The lookup is
   * cached.
   */
  async topicName(topicId: string): Promise<string | null> {
    const { metadata, routes } = this.#deps;
    if (this.#names.version !== metadata.topicsVersion) await this.#computeIds();
    if (this.#names.version !== metadata.topicsVersion) {
      const { state, topicsVersion: version } = metadata;
      const topics = [...state.topics.values()].filter(({ name }) => !isInternal(name));
      const byId = new Map(topics.map((topic) => [routes.topicIds.of(topic), topic.name]));
      this.#names = { version, byId };
    }
    return this.#names.byId.get(topicId) ?? null;
  }

  /**
   * Computes the ids of all topics, yielding periodically. After a restart, each id takes 10 µs to
   * compute. Without yielding, 100,000 topics would block the node long enough for its peers to
   * consider it down.
   */
  async #computeIds(): Promise<void> {
    const { clock, metadata, routes } = this.#deps;
    const topics = [...metadata.state.topics.values()];
    await clock.scheduler.forEach(topics, (topic) => {
      routes.topicIds.of(topic);
    });
  }

  /** Describes all settings of a topic, using this node's defaults. */
  settingValues(topic: TopicDescription): readonly DescribedSetting[] {
    return this.#deps.settings.ofTopic(topic);
  }

  /** Reports reassignments. See {@link listReassignments}. */
  reassignments(topics: readonly string[] | null): Promise<readonly TopicReplication[]> {
    return listReassignments(this.#deps, topics);
  }

  /**
   * Whether clients that read `__consumer_offsets` receive this committed offset. It is hidden if
   * the topic that it was committed for has since been re-created, because they would mistake it
   * for an offset in the new topic.
   */
  isOffsetVisible({ partition: { topicEpoch, name } }: OffsetRecordKey): boolean {
    const topic = this.#deps.metadata.state.topics.get(topicOfPartition(name));
    return (topic?.firstTopicEpoch ?? topic?.topicEpoch ?? 0) <= topicEpoch;
  }
}

/** The methods of `TopicAdmin` that clients call directly. */
export type TopicChanges = Pick<
  TopicAdmin,
  "addPartitions" | "changeSettings" | "deleteRecords" | "deleteTopic" | "register"
>;

/** The call table of {@link TopicChanges}. */
export const TOPIC_CHANGE_CALLS: CallTable<TopicChanges, TopicChanges & Calls<TopicCalls>> = {
  register: {
    async run({ acls, api }, name, spec, options) {
      if (!acls.may("describeConfigs", "topic", name)) acls.topic("create", name);
      // ⛔ Also check a caller that has only `create`. Otherwise it could alter a topic that it
      // cannot describe.
      const existing = await api.describeTopic(name);
      if (existing === null) acls.topic("create", name);
      else if ((spec?.partitions ?? 0) > existing.partitions.length) acls.topic("alter", name);
      else if (wouldAlter(existing, spec)) acls.topic("alterConfigs", name);
      // ⛔ Authorize again when the change is applied. Another client may create or delete the topic
      // meanwhile.
      await api.register(name, spec, {
        ...acls.owned({ ...options }),
        authorize: (what) => acls.topic(what, name),
      });
    },
    // Applications register their topics at each start. Skip the requests that change nothing.
    async auditBy(api, name, spec) {
      const existing = await api.describeTopic(name).catch(() => null);
      if (existing === null) return ["create topic", name, specText(spec)];
      return wouldAlter(existing, spec) && ["alter topic", name, specText(spec)];
    },
  },
  addPartitions: {
    needs: onTopic("alter"),
    cost: ([, count]) => costOfPartitions(count),
    audit: (name, partitions, options) =>
      !options?.validateOnly && ["alter topic", name, textOf({ partitions })],
  },
  changeSettings: {
    async run({ acls, api }, name, settings, options) {
      acls.topic("alterConfigs", name);
      return await api.changeSettings(name, settings, acls.owned({ ...options }));
    },
    audit: (name, settings, options) =>
      !options?.validateOnly && ["alter topic", name, changesText(settings)],
  },
  deleteTopic: { needs: onTopic("delete"), audit: (name) => ["delete topic", name] },
  deleteRecords: {
    needs: onTopic("delete"),
    audit: (name, offset) => ["delete messages", name, `before offset ${offset}`],
  },
};

/** The call table of {@link TopicCalls}. */
export const TOPIC_CALLS: CallTable<
  Calls<TopicCalls>,
  Calls<TopicCalls> & { partitions: PartitionChooser }
> = {
  createTopic: {
    async run({ acls, api }, name, spec, options) {
      acls.topic("create", name);
      return await api.createTopic(name, spec, acls.owned({ ...options }));
    },
    cost: ([, { assigned, partitions }]) => costOfPartitions(partitions ?? assigned?.length ?? 1),
    audit: (name, spec, options) =>
      !options?.validateOnly && ["create topic", name, specText(spec)],
  },
  previewSettings: { needs: onTopic("alterConfigs"), cost: FREE },
  reassign: {
    // It moves data between nodes, so `alter` on the topic is not sufficient, as in Kafka.
    needs: onCluster("alter"),
    cost: ([, { assignments }]) => costOfPartitions(assignments?.length ?? 0),
    audit(name, { assignments, replicationFactor }) {
      const details = textOf({ replicationFactor, assignedPartitions: assignments?.length ?? 0 });
      return ["reassign topic", name, details];
    },
  },
  // Kafka's Metadata request auto-creates topics with this call.
  describeTopic: {
    async run({ acls, api }, name, options) {
      acls.topic(options?.isForSettings ? "describeConfigs" : "describe", name);
      if (options?.isForSettings) return await api.describeTopic(name);
      const create = options?.create === true && acls.may("create", "topic", name);
      return await api.describeTopic(name, acls.owned({ create }));
    },
    cost: ([name, options], api) =>
      options?.create && !api.partitions.isKnown(name) ? SHORT_COMMAND : FREE,
    auditBy: (api, name, options) =>
      options?.create === true && !api.partitions.isKnown(name) &&
      api.describeTopic(name).then((found) => found === null && ["create topic", name]),
  },
  awaitLeaders: { needs: onTopic("describe"), cost: FREE },
  describeTopics: {
    run: ({ acls, api }) => api.describeTopics().filter(({ name }) => acls.canDescribeTopic(name)),
    cost: FREE,
    isLocalRead: true,
  },
  describeOffsetsTopic: {
    run: ({ acls, api }) =>
      acls.canDescribeTopic(KAFKA_OFFSETS_TOPIC) ? api.describeOffsetsTopic() : null,
    cost: FREE,
    isLocalRead: true,
  },
  topicName: {
    async run({ acls, api }, id) {
      acls.loggedIn();
      const name = await api.topicName(id);
      return name !== null && acls.canDescribeTopic(name) ? name : null;
    },
    cost: FREE,
    isLocalRead: true,
  },
  settingValues: { run: ({ api }, topic) => api.settingValues(topic), cost: FREE },
  reassignments: {
    async run({ acls, api }, names) {
      acls.loggedIn();
      for (const name of names ?? []) acls.topic("describe", name);
      return (await api.reassignments(names)).filter((row) => acls.canDescribeTopic(row.topic));
    },
    cost: FREE,
  },
  isOffsetVisible: {
    run: ({ acls, api }, key) =>
      acls.canDescribeGroup(key.groupId) &&
      (key.partition.name === GROUP_STATE.name || acls.canDescribeTopic(key.partition.name)) &&
      api.isOffsetVisible(key),
    cost: FREE,
    isLocalRead: true,
  },
};
