/**
 * The authorization and audit rule of each broker call. A call without a rule is a compile error.
 *
 * The required ACLs match Kafka's. A caller without `describe` on a topic cannot find out whether the topic exists.
 *
 * @module
 */

import {
  type Broker,
  type BrokerComponents,
  changesSettings,
  KAFKA_OFFSETS_TOPIC,
  type NewTopic,
  type TopicDescription,
  type UserChange,
} from "../broker/mod.ts";
import {
  type AclBinding,
  aclsText,
  ForbiddenError,
  type Operation,
  UnknownTopicError,
} from "../common/mod.ts";
import { GROUP_STATE } from "../features/groups/offsets/mod.ts";
import { errorOf } from "../features/groups/mod.ts";
import { setWriterTag } from "../records/mod.ts";
import { topicOfPartition } from "../metadata/mod.ts";
import { isReservedId } from "../features/transactions/mod.ts";
import { GROUP_SETTINGS, type QueueName } from "../features/queues/mod.ts";
import type { Authorizer } from "./authorizer.ts";
import {
  visibleGroup,
  visibleGroups,
  visibleLagHistory,
  visibleMetrics,
  visibleOpenTransactions,
  visibleStatus,
  visibleTransactions,
} from "./visible_reports.ts";
import { writerTagOf } from "./writer_tag.ts";

/** One change in the audit log. */
export interface AuditedChange {
  readonly action: string;
  readonly resource: string;
  readonly details?: string | undefined;
}

/** An entry in a rule table. */
type Rule<Args extends unknown[], Result, Call> =
  & {
    /** Returns the changes to audit. Runs before the call, with the caller's broker. If absent, nothing is audited. */
    readonly audit?: (
      args: Args,
      broker: Broker,
    ) => readonly AuditedChange[] | Promise<readonly AuditedChange[]>;
  }
  & ({
    /** Throws or rejects if the caller is not authorized to make the call. */
    readonly needs: (check: Authorizer, args: Args) => unknown;
    /** Rewrites the arguments before they reach the broker. */
    readonly passes?: (check: Authorizer, args: Args) => Args;
    /** Filters the result by the caller's ACLs. */
    readonly shows?: (check: Authorizer, result: Result) => Result;
  } | {
    /** Builds the authorized call. Used for synchronous calls and for calls with custom logic. */
    readonly by: (check: Authorizer) => Call;
  });

// deno-lint-ignore no-explicit-any -- a constraint that every function satisfies
type AnyCall = (...args: any[]) => any;

/** A rule, for code that handles all calls alike. */
export type AnyRule = Rule<unknown[], unknown, (...args: unknown[]) => unknown>;

/** A rule table, with one rule for each method of `Calls`. */
type Rules<Calls> = {
  readonly [Name in keyof Calls as Calls[Name] extends AnyCall ? Name : never]: Calls[Name] extends
    (...args: infer Args) => infer Result ? Rule<Args, Awaited<Result>, Calls[Name]> : never;
};

const topic = (operation: Operation) => (check: Authorizer, [name]: [string, ...unknown[]]) =>
  check.must(operation, "topic", name);
const group = (operation: Operation) => (check: Authorizer, [name]: [string, ...unknown[]]) =>
  check.must(operation, "group", name);
const cluster = (operation: Operation) => (check: Authorizer) =>
  check.must(operation, "cluster", "");
/** Requires authentication, if it is enabled, but no ACL. */
const loggedIn = (check: Authorizer) => check.requireLogin();
const superuser = (check: Authorizer) => check.requireSuperuser();

/** Returns the arguments, with `options` merged into the object at `index`. */
function withOptions<Args extends unknown[]>(args: Args, index: number, options: object): Args {
  const all = [...args];
  all[index] = { ...all[index] as object, ...options };
  return all as Args;
}

/** Sets the caller as `owner` in argument `index`, so that created resources count toward its per-user limits. */
const withOwner = (index: number) => <Args extends unknown[]>({ caller }: Authorizer, args: Args) =>
  withOptions(args, index, { owner: caller.name });

const audited = (action: string, resource: string, details?: string): AuditedChange[] => [
  { action, resource, details },
];

/** Rules of the broker's top-level calls. */
export const BROKER_RULES: Rules<Broker> = {
  put: { needs: topicWriter, passes: withOwner(2) },
  maybePut: {
    by: (check) => (partition, values, waiter) =>
      check.may("write", "topic", partition) && check.broker.maybePut(partition, values, waiter),
  },
  openAppends: { by: openAppends },
  // The broker chooses the transactional id, so no ACL on it is required.
  commitTransaction: {
    needs(check, [{ batches, group }]) {
      for (const { partition } of batches) check.must("write", "topic", partition);
      if (group === null) return;
      requireReadAcls(check, group.name, group.positions.map((each) => each.partition));
    },
    passes: withOwner(0),
  },
  openTransactions: { needs: cluster("describe"), shows: visibleOpenTransactions },
  fetch: { needs: topic("read") },
  confirmLeadership: { by: (check) => () => check.broker.confirmLeadership() },
  emptyFetchFrom: {
    by: (check) => (partition, ...target) =>
      check.may("read", "topic", partition)
        ? check.broker.emptyFetchFrom(partition, ...target)
        : null,
  },
  isLedByPeer: {
    by: (check) => (partition) =>
      check.canDescribeTopic(partition) && check.broker.isLedByPeer(partition),
  },
  zoneFetch: {
    by: (check) => (rack) =>
      check.broker.zoneFetch(rack, (name) => check.may("read", "topic", name)),
  },
  growth: {
    by: (check) => (waits, waitMs, options) => {
      const allowed = waits.filter(({ partition }) => check.may("read", "topic", partition));
      if (allowed.length > 0) return check.broker.growth(allowed, waitMs, options);
      return { done: Promise.resolve(), cancel: () => {} };
    },
  },
  consume: { needs: topic("read") },
  offsets: { needs: topic("describe") },
  firstOffset: { needs: topic("describe") },
  tierOffsets: { needs: topic("describe") },
  offsetAt: { needs: topic("describe") },
  checkLeaderEpoch: { needs: topic("describe") },
  epochEnd: { needs: topic("describe") },
  newProducerId: { by: (check) => () => check.requireLogin().newProducerId() },

  register: {
    async needs(check, [name, spec]) {
      if (!check.canDescribeTopic(name)) check.must("create", "topic", name);
      // ⛔ Also check a caller that has only `create`. Otherwise it could alter a topic that it cannot describe.
      const existing = await check.broker.describeTopic(name);
      if (existing === null) check.must("create", "topic", name);
      else if (spec !== undefined && isChange(existing, spec)) check.must("alter", "topic", name);
    },
    // ⛔ Authorize again when the change is applied. Another client may create or delete the topic after `needs`.
    passes: (check, [name, spec]) => [name, spec, {
      owner: check.caller.name,
      authorize: (operation) => check.must(operation, "topic", name),
    }],
    // Applications register their topics at each start. Skip the requests that change nothing.
    async audit([name, spec], broker) {
      const existing = await broker.describeTopic(name).catch(() => null);
      if (existing !== null && (spec === undefined || !isChange(existing, spec))) return [];
      return audited(existing === null ? "create topic" : "alter topic", name, specText(spec));
    },
  },
  createTopic: {
    needs: topic("create"),
    passes: withOwner(2),
    audit: ([name, spec, options]) =>
      options?.validateOnly ? [] : audited("create topic", name, specText(spec)),
  },
  describeTopic: {
    needs: topic("describe"),
    passes: (check, [name, { create = false } = {}]) => {
      const mayCreate = create && check.may("create", "topic", name);
      return [name, { create: mayCreate, owner: check.caller.name }];
    },
    // A metadata request can auto-create the topic.
    async audit([name, { create = false } = {}], broker) {
      if (!create || broker.partitions.isKnown(name)) return [];
      return await broker.describeTopic(name) === null ? audited("create topic", name) : [];
    },
  },
  awaitLeaders: { needs: topic("describe") },
  addPartitions: {
    needs: topic("alter"),
    audit: ([name, partitions, options]) =>
      options?.validateOnly ? [] : audited("alter topic", name, textOf({ partitions })),
  },
  changeSettings: {
    needs: topic("alter"),
    audit: ([name, settings, options]) =>
      options?.validateOnly ? [] : audited("alter topic", name, textOf(settings)),
  },
  previewSettings: { needs: topic("alter") },
  // A reassignment moves data between nodes, so `alter` on the topic is not sufficient. Kafka has the same rule.
  reassign: {
    needs: cluster("alter"),
    audit: ([name, { assignments, replicationFactor }]) =>
      audited(
        "reassign topic",
        name,
        textOf({ replicationFactor, assignedPartitions: assignments?.length ?? 0 }),
      ),
  },
  reassignments: {
    needs(check, [names]) {
      loggedIn(check);
      for (const name of names ?? []) check.must("describe", "topic", name);
    },
    shows: ({ canDescribeTopic }, all) => all.filter(({ topic }) => canDescribeTopic(topic)),
  },
  deleteTopic: { needs: topic("delete"), audit: ([name]) => audited("delete topic", name) },
  deleteRecords: {
    needs: topic("delete"),
    audit: ([name, offset]) => audited("delete messages", name, `before offset ${offset}`),
  },

  state: { needs: topic("describe") },
  topics: {
    needs: loggedIn,
    shows: ({ canDescribeTopic }, rows) => rows.filter((row) => canDescribeTopic(row.topic)),
  },
  selectTopics: {
    needs: loggedIn,
    passes: ({ canDescribeTopic }, [selection]) => {
      const { isVisible: matches = () => true } = selection;
      return [{ ...selection, isVisible: (topic) => matches(topic) && canDescribeTopic(topic) }];
    },
  },
  topicName: {
    needs: loggedIn,
    shows: ({ canDescribeTopic }, name) => name !== null && canDescribeTopic(name) ? name : null,
  },
  describeTopics: {
    by: ({ broker, canDescribeTopic }) => () =>
      broker.describeTopics().filter(({ name }) => canDescribeTopic(name)),
  },
  describeOffsetsTopic: {
    by: (check) => () =>
      check.canDescribeTopic(KAFKA_OFFSETS_TOPIC) ? check.broker.describeOffsetsTopic() : null,
  },
  isOffsetVisible: {
    by: ({ broker, canDescribeGroup, canDescribeTopic }) => (key) =>
      canDescribeGroup(key.groupId) &&
      (key.partition.name === GROUP_STATE.name || canDescribeTopic(key.partition.name)) &&
      broker.isOffsetVisible(key),
  },
  storedBytes: {
    by: ({ broker, canDescribeTopic }) => () =>
      new Map([...broker.storedBytes()].filter(([name]) => canDescribeTopic(name))),
  },
  settingValues: { by: ({ broker }) => (topic) => broker.settingValues(topic) },

  describeCluster: { by: (check) => (listener) => check.requireLogin().describeCluster(listener) },
  notReadyReason: { by: ({ broker }) => () => broker.notReadyReason() },
  nodes: { needs: cluster("describe") },
  metrics: { needs: cluster("describe"), shows: visibleMetrics },
  // Logs and metrics name the topics, groups and users of all tenants.
  diagnostics: { needs: cluster("alter") },
  raftReport: { needs: cluster("describe") },
  status: { needs: cluster("describe"), shows: visibleStatus },
  allStatuses: {
    needs: cluster("describe"),
    shows: (check, all) => all.map((status) => visibleStatus(check, status)),
  },
  overview: { needs: loggedIn, passes: ({ canDescribeTopic }) => [canDescribeTopic] },
  // Tools read the topic defaults with an application's ACLs.
  nodeSettings: { needs: loggedIn },
  changeNodeSettings: {
    needs: cluster("alter"),
    audit: ([node, changes, options]) =>
      options?.validateOnly ? [] : audited("alter node", `${node || "all"}`, changesText(changes)),
  },
  expectNodes: { needs: cluster("alter"), audit: ([count]) => audited("expect nodes", `${count}`) },
  finalizeUpgrade: { needs: cluster("alter"), audit: () => audited("finalize upgrade", "nodes") },
  rotateSecret: { needs: cluster("alter"), audit: () => audited("rotate secret", "nodes") },
  moveBackup: { needs: cluster("alter"), audit: () => audited("move backup", "new prefix") },
  restorePoints: { needs: cluster("describe") },
  removeNode: {
    needs: cluster("alter"),
    audit: ([id, { acceptLoss }]) =>
      audited("remove node", `${id}`, acceptLoss ? "accept loss" : undefined),
  },

  groupReports: {
    needs: (check, [name]) =>
      name === undefined ? loggedIn(check) : check.must("describe", "group", name),
    shows: visibleGroups,
  },
  inspectGroup: {
    needs: group("describe"),
    shows: (check, report) => report && visibleGroup(check, report),
  },
  lagHistory: { needs: loggedIn, shows: visibleLagHistory },
  queueHistory: {
    needs(check, [{ queue, topic }]) {
      check.must("describe", "group", queue);
      check.must("describe", "topic", topic);
    },
  },
  describeGroup: { needs: group("describe") },
  resetGroup: {
    needs: (check, [group, { topic }]) => requireReadAcls(check, group, [topic]),
    passes: withOwner(2),
    audit: ([group, target]) =>
      target.isDryRun ? [] : audited("reset offsets", group, textOf(target)),
  },
  deleteGroup: { needs: group("delete"), audit: ([group]) => audited("delete group", group) },
  deleteGroupOffsets: {
    by: (check) => async (group, partitions) => {
      check.must("delete", "group", group);
      const rejectionOf = (partition: string) => check.rejectionOf("read", "topic", partition);
      const use = (allowedItems: readonly string[]) =>
        check.broker.deleteGroupOffsets(group, allowedItems);
      return await forAuthorized(partitions, rejectionOf, use);
    },
    audit: ([group, partitions]) => audited("delete offsets", group, partitions.join(" ")),
  },
};

/** Rules of `broker.tables`. */
const TABLE_RULES: Rules<Broker["tables"]> = {
  newest: { needs: topic("read"), passes: withOwner(2) },
  changed: { needs: topic("read"), passes: withOwner(2) },
  page: { needs: topic("read"), passes: withOwner(1) },
  // Used for deletes. The result only selects the partitions for tombstones and is not sent to the client.
  partitionsWith: { needs: topic("write"), passes: withOwner(2) },
};

/** Rules of `broker.imports`. Imported batches bypass the validation and quotas that apply to producers. */
const IMPORT_RULES: Rules<Broker["imports"]> = {
  begin: {
    needs: cluster("alter"),
    passes: withOwner(2),
    audit: ([name, spec]) => audited("import topic", name, specText(spec)),
  },
  append: { needs: cluster("alter") },
  addConsumers: { needs: cluster("alter") },
  finish: { needs: cluster("alter") },
};

/** Rules of `broker.partitions`. */
const PARTITION_RULES: Rules<Broker["partitions"]> = {
  allOf: { needs: topic("describe") },
  onlyOf: { needs: topic("describe") },
  recentCounts: { needs: topic("write") },
  isKnown: { by: ({ broker }) => (name) => broker.partitions.isKnown(name) },
  // This call only chooses a partition. The append itself is authorized.
  forConnection: {
    by: ({ broker }) => (name, connection) => broker.partitions.forConnection(name, connection),
  },
  forKey: { needs: topicWriter, passes: withOwner(1) },
};

/** Rules of `broker.groups`. Routine consumer requests are not audited. */
const GROUP_RULES: Rules<Broker["groups"]> = {
  // Members look up the coordinator first. All groups have the same coordinator.
  coordinator: { needs: loggedIn },
  join: {
    needs: group("read"),
    passes: ({ caller }, [groupId, request]) => [groupId, request, caller.name],
  },
  sync: { needs: group("read") },
  heartbeat: { needs: group("read") },
  leave: { needs: group("read") },
  mustBeMember: { needs: group("describe") },
  consumerHeartbeat: {
    needs(check, [groupId, { topics }]) {
      check.must("read", "group", groupId);
      for (const name of topics ?? []) check.must("describe", "topic", name);
    },
    // ⛔ Filter by ACL, because a pattern can match any topic and the response would reveal its name.
    passes: ({ caller: { name, canDescribeTopic: isVisible } }, [groupId, heartbeat]) => [
      groupId,
      { ...heartbeat, isVisible },
      name,
    ],
  },
  shareHeartbeat: {
    needs(check, [groupId, { topics }]) {
      check.must("read", "group", groupId);
      for (const name of topics ?? []) check.must("describe", "topic", name);
    },
    passes: ({ caller }, [groupId, heartbeat]) => [groupId, heartbeat, caller.name],
  },
  list: {
    needs: loggedIn,
    shows: ({ canDescribeGroup }, all) => all.filter(({ groupId }) => canDescribeGroup(groupId)),
  },
  commit: {
    by: (check) => async (groupId, member, offsets) => {
      check.must("read", "group", groupId);
      return await forAuthorized(
        offsets,
        ({ partition }) => check.rejectionOf("read", "topic", partition),
        (allowedItems) =>
          check.broker.groups.commit(groupId, member, allowedItems, check.caller.name),
      );
    },
  },
  fetchOffsets: {
    by: (check) => async (groupId, partitions) => {
      check.must("describe", "group", groupId);
      const { broker: { groups }, canDescribeTopic } = check;
      const positions = await groups.fetchOffsets(
        groupId,
        partitions?.filter(canDescribeTopic) ?? null,
      );
      const found = new Map([...positions].filter(([name]) => canDescribeTopic(name)));
      const denied = partitions?.filter((name) => !canDescribeTopic(name)) ?? [];
      // Share one error, because a request can list 100,000 partitions.
      const rejection = denied.length > 0 && check.rejectionOf("describe", "topic", denied[0]!);
      if (rejection) { for (const name of denied) found.set(name, rejection); }
      return found;
    },
  },
};

/** Rules of `broker.transactions`. */
const TRANSACTION_RULES: Rules<Broker["transactions"]> = {
  init: { needs: (check, [id]) => requireTransactionalId(check, id), passes: withOwner(1) },
  addPartitions: {
    by: (check) => async (producer, partitions) => {
      requireTransactionalId(check, producer.transactionalId);
      const rejections = partitions.map((name) => check.rejectionOf("write", "topic", name));
      if (rejections.some((rejection) => rejection !== null)) return rejections;
      return await check.broker.transactions.addPartitions(producer, partitions);
    },
  },
  addOffsets: {
    by: (check) => async (producer, request) => {
      requireTransactionalId(check, producer.transactionalId);
      check.must("read", "group", request.groupId);
      const { broker: { transactions }, caller: { name: owner } } = check;
      return await forAuthorized(
        request.offsets,
        ({ partition }) => check.rejectionOf("read", "topic", partition),
        (offsets) => transactions.addOffsets(producer, { ...request, offsets, owner }),
      );
    },
  },
  end: { needs: (check, [{ transactionalId }]) => requireTransactionalId(check, transactionalId) },
  list: { needs: loggedIn, shows: visibleTransactions },
};

/** Rules of `broker.transactionCalls`. */
const TRANSACTION_QUERY_RULES: Rules<Broker["transactionCalls"]> = {
  list: { needs: loggedIn, shows: visibleTransactions },
  describe: {
    needs: (check, [id]) => check.must("describe", "transactionalId", id),
    shows: (check, report) => report && (visibleTransactions(check, [report])[0] ?? null),
  },
  // `write` is sufficient, because the caller could also abort by starting a producer with this id.
  abort: {
    needs: (check, [id]) => check.must("write", "transactionalId", id),
    audit: ([id]) => audited("abort transaction", id),
  },
  abortHanging: {
    needs: cluster("alter"),
    audit: ([partition, { producerId }]) =>
      audited("abort transaction", partition, `producer ${producerId}`),
  },
  pendingOf: {
    needs: group("describe"),
    shows: ({ canDescribeTopic }, partitions) => partitions.filter(canDescribeTopic),
  },
  producers: { needs: topic("read") },
};

/**
 * Requires `write` on the transactional id. ⛔ Reject the ids that the broker reserves for HTTP transactions. A producer
 * with such an id would fence another client's transaction and erase its stored result.
 */
function requireTransactionalId(check: Authorizer, transactionalId: string): void {
  check.must("write", "transactionalId", transactionalId);
  if (!isReservedId(transactionalId)) return;
  throw new ForbiddenError(
    "transactionalId",
    `invalid transactional id ${transactionalId}: the prefix $ is reserved`,
  );
}

const worker = (check: Authorizer, [{ queue, topic }]: [QueueName, ...unknown[]]) =>
  requireReadAcls(check, queue, [topic]);
/** ⛔ Checks `write` on the source topic. Otherwise a caller could forge a dead letter and redrive it into that topic. */
const withMayAppend = <Args extends [QueueName, ...unknown[]]>(check: Authorizer, args: Args) =>
  withOptions(args, 1, { mayAppend: check.may("write", "topic", args[0].topic) });

const auditedQueue = (action: string, { queue, topic }: QueueName, details = "") =>
  audited(action, queue, `topic=${topic} ${details}`.trim());

/** Rules of `broker.queues`. A queue uses the ACLs of the group with the same name, as Kafka's share groups do. */
const QUEUE_RULES: Rules<Broker["queues"]> = {
  take: {
    by: (check) => async (request) => {
      const requireAcls = () =>
        requireReadAcls(check, request.queue, request.topics.map(({ topic }) => topic));
      requireAcls();
      const { queues } = check.broker;
      const acquired = await queues.take(request);
      try {
        requireAcls(); // ACLs may have changed during the long poll
      } catch (error) {
        await queues.giveBack(request, acquired);
        throw error;
      }
      return acquired;
    },
  },
  giveBack: {
    needs: (check, [{ queue }, acquired]) =>
      requireReadAcls(check, queue, acquired.map(({ topic }) => topic)),
  },
  newLeaseHolder: { by: (check) => () => check.requireLogin().queues.newLeaseHolder() },
  workerOf: {
    by: (check) => (queue) => {
      check.must("read", "group", queue);
      return check.caller.name;
    },
  },
  acknowledge: { needs: worker },
  releaseAll: { needs: worker },
  create: { needs: worker },
  reset: {
    needs: worker,
    audit: ([target, offset]) =>
      auditedQueue("reset queue", target, `partition=${target.partition} offset=${offset}`),
  },
  redriveMessages: {
    needs: worker,
    passes: withMayAppend,
    audit: ([name]) => auditedQueue("redrive dead letters", name),
  },
  redriveSingle: {
    needs: worker,
    passes: withMayAppend,
    audit: ([name, { deadLetterOffset }]) =>
      auditedQueue("redrive dead letter", name, `offset=${deadLetterOffset}`),
  },
  deadLetters: {
    needs: worker,
    // ⛔ A dead letter outlives the original message, so `read` on the source topic doesn't authorize the preview.
    shows: (check, page) =>
      check.may("read", "topic", page.topic) ? page : {
        ...page,
        deadLetters: page.deadLetters.map((deadLetter) => ({ ...deadLetter, preview: null })),
      },
  },
  purge: { needs: worker, audit: ([name]) => auditedQueue("purge queue", name) },
  seek: {
    needs: worker,
    audit: ([name, { isDryRun, partition, to }]) =>
      isDryRun ? [] : auditedQueue(
        "reset queue",
        name,
        `partition=${partition ?? "all"} to=${JSON.stringify(to)}`,
      ),
  },
  unfinished: { needs: worker },
  decide: {
    needs: worker,
    audit: ([target, offset, action]) =>
      auditedQueue(`${action} message`, target, `partition=${target.partition} offset=${offset}`),
  },
  settings: {
    by: (check) => (name, options) => {
      check.must("describe", "group", name.queue);
      return check.broker.queues.settings(name, options);
    },
  },
  // Returns `null` for an unauthorized caller. Its subsequent `take` call fails with the authorization error.
  rejectionOf: {
    by: (check) => (name, options) => {
      const { queues } = check.requireLogin();
      const isVisible = check.canDescribeGroup(name.queue) && check.canDescribeTopic(name.topic);
      return isVisible ? queues.rejectionOf(name, options) : null;
    },
  },
  configured: {
    needs: loggedIn,
    shows: ({ canDescribeGroup }, names) => names.filter(canDescribeGroup),
  },
  explicitSettings: { needs: group("describe") },
  configure: {
    // ⛔ Require topic ACLs too, because queue settings control where messages are copied and when they are dropped.
    async needs(check, [name, changes]) {
      check.must("alter", "group", name);
      const deadLetters = changes[GROUP_SETTINGS.deadLetterTopic.name];
      if (deadLetters) check.must("write", "topic", deadLetters);
      const queues = await check.broker.queues.list({ queue: name });
      for (const { topic } of queues) check.must("read", "topic", topic);
    },
    passes: ({ caller }, args) =>
      withOptions(args, 2, { owner: caller.name, chooser: caller.grantee }),
    audit: ([name, changes]) => audited("alter queue", name, textOf(changes)),
  },
  delete: {
    needs(check, [{ queue, topic }]) {
      check.must("delete", "group", queue);
      check.must("read", "topic", topic);
    },
    passes: ({ caller }, args) => withOptions(args, 1, { chooser: caller.grantee }),
    audit: ([name]) => auditedQueue("delete queue", name),
  },
  list: {
    needs: loggedIn,
    shows: ({ canDescribeGroup, canDescribeTopic }, all) =>
      all.filter(({ name, topic }) => canDescribeGroup(name) && canDescribeTopic(topic)),
  },
  reports: {
    needs(check, [names]) {
      check.requireLogin();
      for (const { queue, topic } of names) {
        check.must("describe", "group", queue);
        check.must("describe", "topic", topic);
      }
    },
  },
};

/** Rules of `broker.users`. Only superusers can list and change users. */
const USER_RULES: Rules<Broker["users"]> = {
  list: { needs: cluster("alter") },
  put: {
    needs: superuser,
    audit: ([name, change, options]) =>
      audited(options?.mustBeNew ? "add user" : "alter user", name, userText(change)),
  },
  rotatePassword: {
    needs: superuser,
    audit: ([name, password]) =>
      audited("alter user", name, password === null ? "discarded old password" : "second password"),
  },
  removeCredential: {
    needs: superuser,
    audit: ([name, mechanism]) => audited("alter user", name, `removed ${mechanism}`),
  },
  remove: { needs: superuser, audit: ([name]) => audited("remove user", name) },
  alterAcls: {
    needs: superuser,
    // One request can both grant and revoke. Both are recorded with the same result.
    audit: ([name, { add = [], remove = [] }]) => [
      ...changedAcls("grant", name, add),
      ...changedAcls("revoke", name, remove),
    ],
  },
};

/** The rules of each nested object of calls. */
export const COMPONENT_RULES: { [Name in keyof BrokerComponents]: Rules<Broker[Name]> } = {
  tables: TABLE_RULES,
  imports: IMPORT_RULES,
  partitions: PARTITION_RULES,
  groups: GROUP_RULES,
  transactions: TRANSACTION_RULES,
  transactionCalls: TRANSACTION_QUERY_RULES,
  queues: QUEUE_RULES,
  users: USER_RULES,
};

/** The names of the nested objects of calls. */
export const COMPONENTS = Object.keys(COMPONENT_RULES) as readonly (keyof BrokerComponents)[];

/**
 * Requires `write` on the topic, and `create` if it doesn't exist. Returns a promise only if a lookup is needed.
 * ⛔ Without the second check, a text client's `PUT` could auto-create a topic without authorization.
 */
function topicWriter(check: Authorizer, [name]: [string, ...unknown[]]): Promise<void> | undefined {
  const { broker } = check;
  check.must("write", "topic", name);
  if (check.may("create", "topic", name) || broker.partitions.isKnown(name)) return undefined;
  return broker.describeTopic(topicOfPartition(name)).then((found) => {
    if (found === null) throw new UnknownTopicError(name);
  });
}

function openAppends(check: Authorizer): Broker["openAppends"] {
  return () => {
    const appends = check.broker.openAppends();
    const tag = writerTagOf(check.caller.name);
    const begin: typeof appends.begin = (partition, batch, waiter, write) => {
      const denied = check.rejectionOf("write", "topic", partition) ??
        (write && errorOf(() => requireTransactionalId(check, write.transactionalId)));
      setWriterTag(batch, tag);
      if (denied) waiter.reject(denied);
      else appends.begin(partition, batch, waiter, write);
    };
    return {
      begin,
      append: (partition, batch, write) =>
        new Promise((resolve, reject) => begin(partition, batch, { resolve, reject }, write)),
      postpone: (partition) =>
        check.may("write", "topic", partition) ? appends.postpone(partition) : () => {},
      startOffset: (partition) => appends.startOffset(partition),
    };
  };
}

function requireReadAcls(check: Authorizer, group: string, topics: readonly string[]): void {
  check.must("read", "group", group);
  for (const topic of topics) check.must("read", "topic", topic);
}

/** Calls `use` with the authorized items only. Returns an error or `null` for each item. */
async function forAuthorized<Item>(
  items: readonly Item[],
  rejectionOf: (item: Item) => Error | null,
  use: (allowed: readonly Item[]) => Promise<readonly unknown[]>,
): Promise<unknown[]> {
  const errors = items.map(rejectionOf);
  const results = await use(items.filter((_, i) => errors[i] === null));
  let next = 0;
  return errors.map((error) => error ?? results[next++] ?? null);
}

/** Whether `REGISTER` would change the topic. */
function isChange(existing: TopicDescription, { partitions, settings }: NewTopic): boolean {
  return (partitions ?? 0) > existing.partitions.length ||
    changesSettings(existing.ownSettings, settings);
}

function changedAcls(action: string, user: string, acls: readonly AclBinding[]): AuditedChange[] {
  if (acls.length === 0) return [];
  return audited(action, user, acls.map((acl) => aclsText([acl])).join(", "));
}

/** Describes a user change for the audit log, without secrets. */
function userText({ credentials, password, quota }: UserChange): string {
  const limits = Object.entries(quota ?? {}).map(([name, value]) => `${name}=${value ?? "none"}`);
  const isPasswordNew = credentials !== undefined || password !== undefined;
  return [...isPasswordNew ? ["password"] : [], ...limits].join(" ");
}

function specText(spec: NewTopic | undefined): string | undefined {
  return textOf({ partitions: spec?.partitions, ...spec?.settings });
}

function changesText(changes: Readonly<Record<string, string | null>>): string {
  return Object.entries(changes).map(([name, value]) => `${name}=${value ?? "default"}`).join(" ");
}

/** Formats settings as `name=value`, omitting those that use the default. */
function textOf(settings: object): string | undefined {
  const texts = Object.entries(settings).flatMap(([name, value]) => {
    if (value === null || value === undefined) return [];
    return typeof value === "object" ? textOf(value) ?? [] : `${name}=${value}`;
  });
  return texts.length === 0 ? undefined : texts.join(" ");
}
