/**
 * Wraps the broker with the ACLs of one caller. All authorization happens here and in
 * `authorized_features.ts`: lists omit resources that the caller is not authorized to describe, and
 * other calls fail with `ForbiddenError`.
 *
 * The required ACLs match Kafka's. A caller without `describe` on a topic cannot find out whether
 * the topic exists. ACLs are checked on each call, so a change takes effect immediately, even on
 * open connections.
 *
 * @module
 */

import { ALL_NODES, type Broker, KAFKA_OFFSETS_TOPIC, wouldAlter } from "../broker/mod.ts";
import { type SettingChanges, UnknownTopicError } from "../common/mod.ts";
import { errorOf } from "../features/groups/mod.ts";
import { GROUP_STATE } from "../features/groups/offsets/mod.ts";
import { topicOfPartition } from "../metadata/mod.ts";
import type { OrderedAppends } from "../controller/mod.ts";
import {
  authorizedGroups,
  authorizedImports,
  authorizedMirrors,
  authorizedQueues,
  authorizedTables,
  authorizedTransactionAdmin,
  authorizedTransactions,
  authorizedUsers,
  forAuthorized,
} from "./authorized_features.ts";
import { Authorizer, type Caller } from "./authorizer.ts";
import { throttledBroker } from "./call_costs.ts";
import {
  visibleGroups,
  visibleInspection,
  visibleLagHistory,
  visibleMetrics,
  visibleOpenTransactions,
  visibleStatus,
} from "./visible_reports.ts";

/**
 * Returns a broker that applies the quota of `caller`, and then its ACLs. All connections of a user
 * may share it.
 */
export function authorizedBroker(broker: Broker, caller: Caller): Broker {
  const check = new Authorizer(broker, caller);
  return throttledBroker(withAcls(check), check);
}

/**
 * Checks such as `topic()` throw, or return the underlying broker. `async` turns their errors into
 * rejections.
 */
function withAcls(check: Authorizer): Broker {
  const {
    broker,
    canDescribeGroup,
    canDescribeTopic,
    cluster,
    consumer,
    group,
    loggedIn,
    owned,
    topic,
  } = check;
  const mayRead = (partition: string) => check.may("read", "topic", partition);
  return {
    isNotServing: broker.isNotServing,
    partitions: authorizedPartitions(check),
    groups: authorizedGroups(check),
    transactions: authorizedTransactions(check),
    transactionAdmin: authorizedTransactionAdmin(check),
    tables: authorizedTables(check),
    imports: authorizedImports(check),
    mirrors: authorizedMirrors(check),
    queues: authorizedQueues(check),
    users: authorizedUsers(check),

    openAppends: (sender) => authorizedAppends(check, broker.openAppends(owned({ ...sender }))),
    put: (name, values, sender) =>
      asWriter(check, name, () => broker.put(name, values, owned({ ...sender }))),
    maybePut: (name, values, waiter) =>
      check.may("write", "topic", name) && broker.maybePut(name, values, waiter),
    newProducerId: () => loggedIn().newProducerId(),
    // The broker chooses the transactional id, so no ACL on it is required.
    async commitTransaction(transaction) {
      const { batches, group } = transaction;
      for (const { partition } of batches) topic("write", partition);
      if (group !== null) consumer(group.name, group.positions.map((each) => each.partition));
      return await broker.commitTransaction(owned(transaction));
    },

    fetch: async (name, spec) => await topic("read", name).fetch(name, spec),
    fetchTail: (name, spec) => mayRead(name) ? broker.fetchTail(name, spec) : null,
    zoneFetch: (rack) => broker.zoneFetch(rack, mayRead),
    emptyFetchFrom: (name, ...rest) => mayRead(name) ? broker.emptyFetchFrom(name, ...rest) : null,
    confirmLeadership: () => broker.confirmLeadership(),
    raiseLowerBounds: async (bounds) => {
      const readable = bounds.filter(({ position }) => mayRead(position.partition));
      if (readable.length > 0) await broker.raiseLowerBounds(readable);
    },
    nodeCondition: () => broker.nodeCondition(),
    leaderLocation: (name, listener) =>
      canDescribeTopic(name) ? broker.leaderLocation(name, listener) : "here",
    waitForData(waits, waitMs, options) {
      const allowed = waits.filter(({ partition }) => mayRead(partition));
      if (allowed.length > 0) return broker.waitForData(allowed, waitMs, options);
      return { done: Promise.resolve(), cancel: () => {} };
    },
    consume: async (name, count) => await topic("read", name).consume(name, count),
    isOffsetVisible: (key) =>
      canDescribeGroup(key.groupId) &&
      (key.partition.name === GROUP_STATE.name || canDescribeTopic(key.partition.name)) &&
      broker.isOffsetVisible(key),

    listOffsets: async (name, id) => await topic("describe", name).listOffsets(name, id),
    logStartOffset: async (name, ...rest) =>
      await topic("describe", name).logStartOffset(name, ...rest),
    tierOffsets: async (name, ...rest) => await topic("describe", name).tierOffsets(name, ...rest),
    offsetForTime: async (name, time) => await topic("describe", name).offsetForTime(name, time),
    offsetForLeaderEpoch: async (name, epoch) =>
      await topic("describe", name).offsetForLeaderEpoch(name, epoch),
    checkLeaderEpoch(name, epoch) {
      try {
        return topic("describe", name).checkLeaderEpoch(name, epoch);
      } catch (error) {
        return Promise.reject(error);
      }
    },

    async register(name, spec, options) {
      if (!check.may("describeConfigs", "topic", name)) topic("create", name);
      // ⛔ Also check a caller that has only `create`. Otherwise it could alter a topic that it
      // cannot describe.
      const existing = await broker.describeTopic(name);
      if (existing === null) topic("create", name);
      else if ((spec?.partitions ?? 0) > existing.partitions.length) topic("alter", name);
      else if (wouldAlter(existing, spec)) topic("alterConfigs", name);
      // ⛔ Authorize again when the change is applied. Another client may create or delete the topic
      // meanwhile.
      await broker.register(name, spec, {
        ...owned({ ...options }),
        authorize: (what) => topic(what, name),
      });
    },
    createTopic: async (name, spec, options) =>
      await topic("create", name).createTopic(name, spec, owned({ ...options })),
    addPartitions: async (name, ...rest) => await topic("alter", name).addPartitions(name, ...rest),
    changeSettings: async (name, settings, options) =>
      await topic("alterConfigs", name).changeSettings(name, settings, owned({ ...options })),
    previewSettings: async (name, ...rest) =>
      await topic("alterConfigs", name).previewSettings(name, ...rest),
    // A reassignment moves data between nodes, so `alter` on the topic is not sufficient. Kafka has
    // the same rule.
    reassign: async (name, target) => await cluster("alter").reassign(name, target),
    deleteTopic: async (name, how) => await topic("delete", name).deleteTopic(name, how),
    deleteRecords: async (name, ...rest) =>
      await topic("delete", name).deleteRecords(name, ...rest),

    async describeTopic(name, options) {
      if (options?.isForSettings) return await topic("describeConfigs", name).describeTopic(name);
      const create = options?.create === true && check.may("create", "topic", name);
      return await topic("describe", name).describeTopic(name, owned({ create }));
    },
    awaitLeaders: async (name) => await topic("describe", name).awaitLeaders(name),
    describeTopics: () => broker.describeTopics().filter(({ name }) => canDescribeTopic(name)),
    describeOffsetsTopic: () =>
      canDescribeTopic(KAFKA_OFFSETS_TOPIC) ? broker.describeOffsetsTopic() : null,
    async selectTopics({ isVisible: matches = () => true, ...selection }) {
      const isVisible = (name: string) => matches(name) && canDescribeTopic(name);
      return await loggedIn().selectTopics({ ...selection, isVisible });
    },
    async topicName(id) {
      const name = await loggedIn().topicName(id);
      return name !== null && canDescribeTopic(name) ? name : null;
    },
    settingValues: (description) => broker.settingValues(description),
    state: async (name) => await topic("describe", name).state(name),
    storedBytes: () =>
      new Map([...broker.storedBytes()].filter(([name]) => canDescribeTopic(name))),
    async reassignments(names) {
      for (const name of names ?? []) topic("describe", name);
      return (await loggedIn().reassignments(names)).filter((row) => canDescribeTopic(row.topic));
    },

    async groupReports(name) {
      if (name !== undefined) group("describe", name);
      return visibleGroups(check, await loggedIn().groupReports(name));
    },
    async groupPage(query) {
      const isTopicVisible = query.topic === undefined || canDescribeTopic(query.topic);
      const matches = (name: string) =>
        isTopicVisible && (query.matches?.(name) ?? true) && check.canDescribeGroup(name);
      const page = await loggedIn().groupPage({ ...query, matches });
      return { ...page, reports: visibleGroups(check, page.reports) };
    },
    async inspectGroup(name) {
      const report = await group("describe", name).inspectGroup(name);
      return report && visibleInspection(check, report);
    },
    lagHistory: async (...args) => visibleLagHistory(check, await loggedIn().lagHistory(...args)),
    async queueHistory(name) {
      group("describe", name.queue);
      return await topic("describe", name.topic).queueHistory(name);
    },
    describeGroup: async (name) => await group("describe", name).describeGroup(name),
    resetGroup: async (name, target) =>
      await consumer(name, [target.topic]).resetGroup(name, target, owned({})),
    deleteGroup: async (name, how) => await group("delete", name).deleteGroup(name, how),
    async deleteGroupOffsets(name, partitions) {
      group("delete", name);
      return await forAuthorized(
        partitions,
        (partition) => check.rejectionOf("read", "topic", partition),
        (allowed) => broker.deleteGroupOffsets(name, allowed),
      );
    },
    openTransactions: async () =>
      visibleOpenTransactions(check, await cluster("describe").openTransactions()),

    describeCluster: (listener) => loggedIn().describeCluster(listener),
    notReadyReason: () => broker.notReadyReason(),
    overview: async () => await loggedIn().overview(canDescribeTopic),
    nodes: async (listener) => await cluster("describe").nodes(listener),
    status: async () => visibleStatus(check, await cluster("describe").status()),
    allStatuses: async () =>
      (await cluster("describe").allStatuses()).map((status) => visibleStatus(check, status)),
    metrics: async () => visibleMetrics(check, await cluster("describe").metrics()),
    raftReport: async () => await cluster("describe").raftReport(),
    // Logs and metrics name the topics, groups and users of all tenants.
    diagnostics: async (node) => await cluster("alter").diagnostics(node),
    clients: async (query) => await cluster("alter").clients(query),
    // Tools read the topic defaults with an application's ACLs.
    nodeSettings: async (node) => await loggedIn().nodeSettings(node),
    restorePoints: async () => await cluster("describe").restorePoints(),

    changeNodeSettings: async (node, changes, options) =>
      await cluster("alterConfigs").changeNodeSettings(
        node,
        await authorizedChanges(check, { changes, node }),
        options,
      ),
    removeNode: async (id, options) => await cluster("alter").removeNode(id, options),
    expectNodes: async (count) => await cluster("alter").expectNodes(count),
    finalizeUpgrade: async () => await cluster("alter").finalizeUpgrade(),
    rotateSecret: async () => await cluster("alter").rotateSecret(),
    moveBackup: async () => await cluster("alter").moveBackup(),
    acceptLoss: async (damage) => await cluster("alter").acceptLoss(damage),
  };
}

/**
 * Returns the changes of node settings to apply, or throws if the caller may not make them. ⛔ Only
 * a superuser may change the `backup.*` settings, because the backup must be able to undo the
 * mistakes of other users. If another user sends a `backup.*` setting with its current value, it is
 * dropped without an error, because Kafka's AlterConfigs repeats all settings.
 */
async function authorizedChanges(
  check: Authorizer,
  { changes, node }: { changes: SettingChanges; node: number },
): Promise<SettingChanges> {
  if (check.may("alter", "cluster", "")) return changes;
  const allowed = { ...changes };
  for (const { setting: { name }, synonyms } of await check.broker.nodeSettings(node)) {
    if (!name.startsWith("backup.") || changes[name] === undefined) continue;
    const dynamic = synonyms.find(({ source }) =>
      source === (node === ALL_NODES ? "cluster" : "node")
    );
    if (changes[name] !== (dynamic?.value ?? null)) check.cluster("alter");
    delete allowed[name];
  }
  return allowed;
}

function authorizedAppends(check: Authorizer, appends: OrderedAppends): OrderedAppends {
  const authorized: OrderedAppends = {
    begin(partition, batch, waiter, write) {
      const denied = check.rejectionOf("write", "topic", partition) ??
        (write && errorOf(() => check.producer(write.transactionalId)));
      if (denied) waiter.reject(denied);
      else appends.begin(partition, batch, waiter, write);
    },
    append: (name, batch, write) =>
      new Promise((resolve, reject) => authorized.begin(name, batch, { resolve, reject }, write)),
    postpone: (name) => check.may("write", "topic", name) ? appends.postpone(name) : () => {},
    admitted: () => appends.admitted(),
    startOffset: (name) => appends.startOffset(name),
  };
  return authorized;
}

function authorizedPartitions(check: Authorizer): Broker["partitions"] {
  const { broker: { partitions }, owned, topic } = check;
  return {
    allOf: async (name) => await topic("describe", name).partitions.allOf(name),
    onlyOf: async (name) => await topic("describe", name).partitions.onlyOf(name),
    recentCounts: async (name, ...rest) =>
      await topic("write", name).partitions.recentCounts(name, ...rest),
    isKnown: (name) => partitions.isKnown(name),
    retentionMsOf: (name) => topic("write", name).partitions.retentionMsOf(name),
    // This call only chooses a partition. The append itself is authorized.
    forConnection: (name, connection) => partitions.forConnection(name, connection),
    forKey: (name, message) => asWriter(check, name, () => partitions.forKey(name, owned(message))),
  };
}

/**
 * Runs `call`, which writes to a topic, if the caller has the `write` ACL. If the topic doesn't
 * exist, the caller also needs `create`. ⛔ Otherwise a text client's `PUT` could auto-create a
 * topic without authorization. `call` starts synchronously unless the topic must be looked up.
 */
async function asWriter<T>(check: Authorizer, name: string, call: () => Promise<T>): Promise<T> {
  const broker = check.topic("write", name);
  const isAllowed = check.may("create", "topic", name) || broker.partitions.isKnown(name) ||
    await broker.describeTopic(topicOfPartition(name)) !== null;
  if (!isAllowed) throw new UnknownTopicError(name);
  return await call();
}
