/**
 * One line for each call of the broker: what its caller needs, and what the audit log says about it. A call without a
 * line doesn't compile.
 *
 * What a call needs is as in Kafka. Without a right to describe a topic, nobody can find out whether it exists.
 *
 * @module
 */

import {
  type Broker,
  changesSettings,
  type Groups,
  type ImportCalls,
  KAFKA_OFFSETS_TOPIC,
  type NewTopic,
  type PartitionChooser,
  type QueueCalls,
  type TableCalls,
  type TopicDescription,
  type TransactionQueries,
  type Transactions,
  type UserChange,
  type Users,
} from "../broker/mod.ts";
import {
  type AclBinding,
  aclsText,
  ForbiddenError,
  type Operation,
  type TransactionalWrite,
  UnknownTopicError,
} from "../common/mod.ts";
import { GROUP_ITSELF } from "../features/groups/offsets/mod.ts";
import { errorOf } from "../features/groups/mod.ts";
import { setWriterTag } from "../records/mod.ts";
import { topicOfPartition } from "../metadata/mod.ts";
import { isReservedId } from "../features/transactions/mod.ts";
import { GROUP_SETTINGS, type QueueName } from "../features/queues/mod.ts";
import type { Authorizer } from "./authorizer.ts";
import {
  visibleGroups,
  visibleMetrics,
  visibleOpenTransactions,
  visibleStatus,
  visibleTransactions,
} from "./visible_reports.ts";
import { writerTagOf } from "./writer_tag.ts";

/** What the audit log says about a call. */
export interface AuditedChange {
  readonly action: string;
  readonly what: string;
  readonly details?: string | undefined;
}

/** A line of the tables. */
export type Rule<Args extends unknown[], Result, Call> =
  & {
    /** What a call changes. Called before it is made, with the caller's broker. Nothing: it isn't recorded. */
    readonly audit?: (
      args: Args,
      broker: Broker,
    ) => readonly AuditedChange[] | Promise<readonly AuditedChange[]>;
  }
  & ({
    /** Throws, or rejects, if the caller may not make the call. */
    readonly needs: (check: Authorizer, args: Args) => unknown;
    /** What the broker gets in place of the arguments. */
    readonly passes?: (check: Authorizer, args: Args) => Args;
    /** What the caller may see of the result. */
    readonly shows?: (check: Authorizer, result: Result) => Result;
  } | {
    /** For calls that don't return a promise, or have a rule of their own: makes the checked call. */
    readonly by: (check: Authorizer) => Call;
  });

// deno-lint-ignore no-explicit-any -- a constraint that every function satisfies
type AnyCall = (...args: any[]) => any;

/** A table for these calls. */
export type Rules<Calls> = {
  readonly [Name in keyof Calls as Calls[Name] extends AnyCall ? Name : never]: Calls[Name] extends
    (...args: infer Args) => infer Result ? Rule<Args, Awaited<Result>, Calls[Name]> : never;
};

const topic = (operation: Operation) => (check: Authorizer, [name]: [string, ...unknown[]]) =>
  check.must(operation, "topic", name);
const group = (operation: Operation) => (check: Authorizer, [name]: [string, ...unknown[]]) =>
  check.must(operation, "group", name);
const cluster = (operation: Operation) => (check: Authorizer) =>
  check.must(operation, "cluster", "");
/** Nothing but a login, where clients must log in. */
const served = (check: Authorizer) => check.mustBeServed();
const administrator = (check: Authorizer) => check.mustChangeUsers();

/** Adds to an argument that the caller owns what the call creates: it is part of the caller's share. */
function owned(index: number) {
  return <Args extends unknown[]>({ caller: { name: owner } }: Authorizer, args: Args): Args => {
    const all = [...args];
    all[index] = { ...all[index] as object, owner };
    return all as Args;
  };
}

const audited = (action: string, what: string, details?: string): AuditedChange[] => [
  { action, what, details },
];

/** The calls of the broker itself. */
export const BROKER_RULES: Rules<Broker> = {
  put: {
    needs(check, [partition]) {
      check.must("write", "topic", partition);
      return mustExist(check, partition) ?? undefined;
    },
    passes: owned(2),
  },
  maybePut: {
    by: (check) => (partition, values, waiter) =>
      check.may("write", "topic", partition) && check.broker.maybePut(partition, values, waiter),
  },
  openAppends: { by: openAppends },
  // Its transactional id is the broker's own, so it needs no right on one.
  commitTransaction: {
    needs(check, [{ batches, group }]) {
      for (const { partition } of batches) check.must("write", "topic", partition);
      if (group !== null) {
        mustRead(
          check,
          group.name,
          group.positions.map((each) => each.partition),
        );
      }
    },
    passes: owned(0),
  },
  openTransactions: { needs: cluster("describe"), shows: visibleOpenTransactions },
  fetch: { needs: topic("read") },
  confirmLeadership: { by: (check) => () => check.broker.confirmLeadership() },
  emptyFetchFrom: {
    by: (check) => (partition, ...place) =>
      check.may("read", "topic", partition)
        ? check.broker.emptyFetchFrom(partition, ...place)
        : null,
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
  newProducerId: { by: (check) => () => check.mustBeServed().newProducerId() },

  register: {
    async needs(check, [name, spec]) {
      if (!check.canDescribeTopic(name)) check.must("create", "topic", name);
      // ⛔ Also for a caller who may only create: it would change the settings of a topic that it can't see.
      const known = await check.broker.describeTopic(name);
      if (known === null) check.must("create", "topic", name);
      else if (spec !== undefined && isChange(known, spec)) check.must("alter", "topic", name);
    },
    // ⛔ Again at each change: another client may create or delete the topic after the check above.
    passes: (check, [name, spec]) => [name, spec, {
      owner: check.caller.name,
      authorize: (operation) => check.must(operation, "topic", name),
    }],
    // Applications register their topics at each start. Most of these requests change nothing.
    async audit([name, spec], broker) {
      const known = await broker.describeTopic(name).catch(() => null);
      if (known !== null && (spec === undefined || !isChange(known, spec))) return [];
      return audited(known === null ? "create topic" : "change topic", name, specText(spec));
    },
  },
  createTopic: {
    needs: topic("create"),
    passes: owned(2),
    audit: ([name, spec, options]) =>
      options?.validateOnly ? [] : audited("create topic", name, specText(spec)),
  },
  describeTopic: {
    needs: topic("describe"),
    passes: (check, [name, { create = false } = {}]) => {
      const mayCreate = create && check.may("create", "topic", name);
      return [name, { create: mayCreate, owner: check.caller.name }];
    },
    // Clients can create topics by asking for them.
    async audit([name, { create = false } = {}], broker) {
      if (!create || broker.partitions.isKnown(name)) return [];
      return await broker.describeTopic(name) === null ? audited("create topic", name) : [];
    },
  },
  awaitLeaders: { needs: topic("describe") },
  addPartitions: {
    needs: topic("alter"),
    audit: ([name, partitions, options]) =>
      options?.validateOnly ? [] : audited("change topic", name, textOf({ partitions })),
  },
  changeSettings: {
    needs: topic("alter"),
    audit: ([name, settings, options]) =>
      options?.validateOnly ? [] : audited("change topic", name, textOf(settings)),
  },
  // As in Kafka. It moves data between nodes, so the right to alter the topic is not enough.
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
      served(check);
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
    needs: served,
    shows: ({ canDescribeTopic }, rows) => rows.filter((row) => canDescribeTopic(row.topic)),
  },
  selectTopics: {
    needs: served,
    passes: ({ canDescribeTopic }, [selection]) => {
      const { isVisible: isWanted = () => true } = selection;
      return [{ ...selection, isVisible: (topic) => isWanted(topic) && canDescribeTopic(topic) }];
    },
  },
  topicName: {
    needs: served,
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
  showsCursor: {
    by: ({ broker, canDescribeGroup, canDescribeTopic }) => (key) =>
      canDescribeGroup(key.cursor) &&
      (key.partition.name === GROUP_ITSELF.name || canDescribeTopic(key.partition.name)) &&
      broker.showsCursor(key),
  },
  storedBytes: {
    by: ({ broker, canDescribeTopic }) => () =>
      new Map([...broker.storedBytes()].filter(([name]) => canDescribeTopic(name))),
  },
  settingValues: { by: ({ broker }) => (topic) => broker.settingValues(topic) },

  describeCluster: { by: (check) => (listener) => check.mustBeServed().describeCluster(listener) },
  notReadyReason: { by: ({ broker }) => () => broker.notReadyReason() },
  nodes: { needs: cluster("describe") },
  metrics: { needs: cluster("describe"), shows: visibleMetrics },
  raftReport: { needs: cluster("describe") },
  status: { needs: cluster("describe"), shows: visibleStatus },
  allStatuses: {
    needs: cluster("describe"),
    shows: (check, all) => all.map((status) => visibleStatus(check, status)),
  },
  overview: { needs: served, passes: ({ canDescribeTopic }) => [canDescribeTopic] },
  // Tools ask for the defaults of topics, with the rights of an application.
  nodeSettings: { needs: served },
  changeNodeSettings: {
    needs: cluster("alter"),
    audit: ([node, changes, options]) =>
      options?.validateOnly ? [] : audited("change node", `${node || "all"}`, changesText(changes)),
  },
  expectNodes: { needs: cluster("alter"), audit: ([count]) => audited("expect nodes", `${count}`) },
  rotateSecret: { needs: cluster("alter"), audit: () => audited("rotate secret", "nodes") },
  moveBackup: { needs: cluster("alter"), audit: () => audited("move backup", "new folder") },
  removeNode: {
    needs: cluster("alter"),
    audit: ([id, { acceptLoss }]) =>
      audited("remove node", `${id}`, acceptLoss ? "accept loss" : undefined),
  },

  groupReports: {
    needs: (check, [name]) =>
      name === undefined ? served(check) : check.must("describe", "group", name),
    shows: visibleGroups,
  },
  describeGroup: { needs: group("describe") },
  resetGroup: {
    needs: (check, [group, { topic }]) => mustRead(check, group, [topic]),
    passes: owned(2),
    audit: ([group, target]) => target.isDryRun ? [] : audited("move group", group, textOf(target)),
  },
  deleteGroup: { needs: group("delete"), audit: ([group]) => audited("delete group", group) },
  deleteGroupOffsets: {
    by: (check) => async (group, partitions) => {
      check.must("delete", "group", group);
      const rejectionOf = (partition: string) => check.rejectionOf("read", "topic", partition);
      const use = (some: readonly string[]) => check.broker.deleteGroupOffsets(group, some);
      return await someOf(partitions, rejectionOf, use);
    },
    audit: ([group, partitions]) => audited("delete offsets", group, partitions.join(" ")),
  },
};

/** `broker.tables`. */
export const TABLE_RULES: Rules<TableCalls> = {
  newest: { needs: topic("read"), passes: owned(2) },
  changed: { needs: topic("read"), passes: owned(2) },
  page: { needs: topic("read"), passes: owned(1) },
  // For deletions. The result only decides where tombstones go, and is not sent to the client.
  partitionsWith: { needs: topic("write"), passes: owned(2) },
};

/** `broker.imports`. The batches pass none of the checks and quotas that producers have. */
export const IMPORT_RULES: Rules<ImportCalls> = {
  begin: {
    needs: cluster("alter"),
    passes: owned(2),
    audit: ([name, spec]) => audited("import topic", name, specText(spec)),
  },
  append: { needs: cluster("alter") },
  finish: { needs: cluster("alter") },
};

/** `broker.partitions`. */
export const PARTITION_RULES: Rules<PartitionChooser> = {
  allOf: { needs: topic("describe") },
  onlyOf: { needs: topic("describe") },
  isKnown: { by: ({ broker }) => (name) => broker.partitions.isKnown(name) },
  // It only chooses a partition. The append to it is checked.
  forConnection: {
    by: ({ broker }) => (name, connection) => broker.partitions.forConnection(name, connection),
  },
  forKey: {
    needs(check, [name]) {
      check.must("write", "topic", name);
      return mustExist(check, name) ?? undefined;
    },
    passes: owned(1),
  },
};

/** `broker.groups`. What consumers do all the time isn't recorded. */
export const GROUP_RULES: Rules<Groups> = {
  // Members look for the coordinator first. It is the same for all groups.
  coordinator: { needs: served },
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
    // ⛔ A pattern may match any name, and the answer says which topics there are.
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
    needs: served,
    shows: ({ canDescribeGroup }, all) => all.filter(({ groupId }) => canDescribeGroup(groupId)),
  },
  commit: {
    by: (check) => async (groupId, member, offsets) => {
      check.must("read", "group", groupId);
      return await someOf(
        offsets,
        ({ partition }) => check.rejectionOf("read", "topic", partition),
        (some) => check.broker.groups.commit(groupId, member, some, check.caller.name),
      );
    },
  },
  positionsOf: {
    by: (check) => async (groupId, partitions) => {
      check.must("describe", "group", groupId);
      const { broker: { groups }, canDescribeTopic } = check;
      const positions = await groups.positionsOf(
        groupId,
        partitions?.filter(canDescribeTopic) ?? null,
      );
      const found = new Map([...positions].filter(([name]) => canDescribeTopic(name)));
      const refused = partitions?.filter((name) => !canDescribeTopic(name)) ?? [];
      // One error for all: a request may name 100,000 partitions.
      const refusal = refused.length > 0 && check.rejectionOf("describe", "topic", refused[0]!);
      if (refusal) { for (const name of refused) found.set(name, refusal); }
      return found;
    },
  },
};

/** `broker.transactions`. */
export const TRANSACTION_RULES: Rules<Transactions> = {
  init: { needs: (check, [id]) => mustProduceAs(check, id), passes: owned(1) },
  addPartitions: {
    by: (check) => async (producer, partitions) => {
      mustProduceAs(check, producer.transactionalId);
      const refusals = partitions.map((name) => check.rejectionOf("write", "topic", name));
      if (refusals.some((refusal) => refusal !== null)) return refusals;
      return await check.broker.transactions.addPartitions(producer, partitions);
    },
  },
  addOffsets: {
    by: (check) => async (producer, asked) => {
      mustProduceAs(check, producer.transactionalId);
      check.must("read", "group", asked.groupId);
      const { broker: { transactions }, caller: { name: owner } } = check;
      return await someOf(
        asked.offsets,
        ({ partition }) => check.rejectionOf("read", "topic", partition),
        (offsets) => transactions.addOffsets(producer, { ...asked, offsets, owner }),
      );
    },
  },
  end: { needs: (check, [{ transactionalId }]) => mustProduceAs(check, transactionalId) },
  list: { needs: served, shows: visibleTransactions },
};

/** `broker.transactionCalls`. */
export const TRANSACTION_QUERY_RULES: Rules<TransactionQueries> = {
  list: { needs: served, shows: visibleTransactions },
  describe: {
    needs: (check, [id]) => check.must("describe", "transaction", id),
    shows: (check, report) => report && (visibleTransactions(check, [report])[0] ?? null),
  },
  // Who may write could as well start a producer with this id.
  abort: {
    needs: (check, [id]) => check.must("write", "transaction", id),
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

/** ⛔ Nobody produces under an id that the broker uses for another client: it would fence that one, and lose its result. */
function mustProduceAs(check: Authorizer, transactionalId: string): void {
  check.must("write", "transaction", transactionalId);
  if (!isReservedId(transactionalId)) return;
  throw new ForbiddenError(
    "transaction",
    `no transactional id may begin with $: ${transactionalId}`,
  );
}

const worker = (check: Authorizer, [{ queue, topic }]: [QueueName, ...unknown[]]) =>
  mustRead(check, queue, [topic]);
const auditedQueue = (action: string, { queue, topic }: QueueName, details = "") =>
  audited(action, queue, `topic=${topic} ${details}`.trim());

/** `broker.queues`. A queue has the rights of the group of its name, as in Kafka. */
export const QUEUE_RULES: Rules<QueueCalls> = {
  take: {
    by: (check) => async (request) => {
      const mustBeAllowed = () =>
        mustRead(check, request.queue, request.topics.map(({ topic }) => topic));
      mustBeAllowed();
      const { queues } = check.broker, owned = { ...request, owner: check.caller.name };
      const taken = await queues.take(owned);
      try {
        mustBeAllowed(); // it may have waited for long
      } catch (error) {
        await queues.giveBack(owned, taken);
        throw error;
      }
      return taken;
    },
  },
  giveBack: {
    needs: (check, [{ queue }, taken]) => mustRead(check, queue, taken.map(({ topic }) => topic)),
    passes: (check, [taker, taken]) => [{ ...taker, owner: check.caller.name }, taken],
  },
  newLeaseHolder: { by: (check) => () => check.mustBeServed().queues.newLeaseHolder() },
  workerOf: {
    by: (check) => (queue) => {
      check.must("read", "group", queue);
      return check.caller.name;
    },
  },
  acknowledge: { needs: worker },
  releaseAll: { needs: worker },
  create: { needs: worker, passes: owned(1) },
  reset: {
    needs: worker,
    audit: ([place, offset]) =>
      auditedQueue("move queue", place, `partition=${place.partition} offset=${offset}`),
  },
  redriveMessages: {
    needs: worker,
    // ⛔ Whoever can write a letter could otherwise write to the topic.
    passes: (check, [name]) => [name, { mayAppend: check.may("write", "topic", name.topic) }],
    audit: ([name]) => auditedQueue("send dead letters back", name),
  },
  redriveSingle: {
    needs: worker,
    passes: (
      check,
      [name, { deadLetterOffset }],
    ) => [name, { deadLetterOffset, mayAppend: check.may("write", "topic", name.topic) }],
    audit: ([name, { deadLetterOffset }]) =>
      auditedQueue("send dead letter back", name, `letter=${deadLetterOffset}`),
  },
  deadLetters: {
    needs: worker,
    // ⛔ A letter outlives its message, so the right to read the source is not enough to see the copy.
    shows: (check, page) =>
      check.may("read", "topic", page.topic)
        ? page
        : { ...page, letters: page.letters.map((letter) => ({ ...letter, preview: null })) },
  },
  purge: { needs: worker, audit: ([name]) => auditedQueue("purge queue", name) },
  seek: {
    needs: worker,
    audit: ([name, { isDryRun, partition, to }]) =>
      isDryRun ? [] : auditedQueue(
        "move queue",
        name,
        `partition=${partition ?? "all"} to=${JSON.stringify(to)}`,
      ),
  },
  unfinished: { needs: worker },
  decide: {
    needs: worker,
    audit: ([place, offset, action]) =>
      auditedQueue(`${action} job`, place, `partition=${place.partition} offset=${offset}`),
  },
  settings: {
    by: (check) => (name, options) => {
      check.must("describe", "group", name.queue);
      return check.broker.queues.settings(name, options);
    },
  },
  // For a caller without the rights it says nothing: the take refuses that caller.
  rejectionOf: {
    by: (check) => (name, options) => {
      const { queues } = check.mustBeServed();
      const sees = check.canDescribeGroup(name.queue) && check.canDescribeTopic(name.topic);
      return sees ? queues.rejectionOf(name, options) : null;
    },
  },
  configured: {
    needs: served,
    shows: ({ canDescribeGroup }, names) => names.filter(canDescribeGroup),
  },
  explicitSettings: { needs: group("describe") },
  configure: {
    // ⛔ The settings say where the messages of these topics are copied to, and when they are dropped.
    async needs(check, [name, changes]) {
      check.must("alter", "group", name);
      const letters = changes[GROUP_SETTINGS.deadLetterTopic.name];
      if (letters) check.must("write", "topic", letters);
      const queues = await check.broker.queues.list({ queue: name });
      for (const { topic } of queues) check.must("read", "topic", topic);
    },
    passes: (
      { caller },
      [name, changes],
    ) => [name, changes, { owner: caller.name, chooser: caller.grantee }],
    audit: ([name, changes]) => audited("change queue", name, textOf(changes)),
  },
  delete: {
    needs(check, [{ queue, topic }]) {
      check.must("delete", "group", queue);
      check.must("read", "topic", topic);
    },
    passes: ({ caller }, [name, options]) => [name, { ...options, chooser: caller.grantee }],
    audit: ([name]) => auditedQueue("delete queue", name),
  },
  list: {
    needs: served,
    shows: ({ canDescribeGroup, canDescribeTopic }, all) =>
      all.filter(({ name, topic }) => canDescribeGroup(name) && canDescribeTopic(topic)),
  },
  reports: {
    needs(check, [names]) {
      check.mustBeServed();
      for (const { queue, topic } of names) {
        check.must("describe", "group", queue);
        check.must("describe", "topic", topic);
      }
    },
  },
};

/** `broker.users`. Only administrators see and change them. */
export const USER_RULES: Rules<Users> = {
  list: { needs: cluster("alter") },
  put: {
    needs: administrator,
    audit: ([name, change, options]) =>
      audited(options?.mustBeNew ? "add user" : "change user", name, userText(change)),
  },
  removeCredential: {
    needs: administrator,
    audit: ([name, mechanism]) => audited("change user", name, `no ${mechanism}`),
  },
  remove: { needs: administrator, audit: ([name]) => audited("remove user", name) },
  alterAcls: {
    needs: administrator,
    // One request may do both. Then both are recorded, with the same result.
    audit: ([name, { add = [], remove = [] }]) => [
      ...changedAcls("grant", name, add),
      ...changedAcls("revoke", name, remove),
    ],
  },
};

/**
 * Where the node's settings allow it, a text client's message creates the topic. ⛔ Not for a caller who has no right to
 * create it: then this rejects unless the topic exists. `null`: there is nothing to wait for.
 */
function mustExist(check: Authorizer, name: string): Promise<void> | null {
  const { broker } = check;
  if (check.may("create", "topic", name) || broker.partitions.isKnown(name)) return null;
  return broker.describeTopic(topicOfPartition(name)).then((found) => {
    if (found === null) throw new UnknownTopicError(name);
  });
}

function openAppends(check: Authorizer): Broker["openAppends"] {
  return () => {
    const appends = check.broker.openAppends();
    const tag = writerTagOf(check.caller.name);
    const rejectionOf = (partition: string, write?: TransactionalWrite) =>
      check.rejectionOf("write", "topic", partition) ??
        (write === undefined ? null : errorOf(() => mustProduceAs(check, write.transactionalId)));
    return {
      append(partition, batch, write) {
        const refused = rejectionOf(partition, write);
        setWriterTag(batch, tag);
        return refused === null ? appends.append(partition, batch, write) : Promise.reject(refused);
      },
      postpone: (partition) => appends.postpone(partition),
      startOffset: (partition) => appends.startOffset(partition),
      begin(partition, batch, waiter, write) {
        const refused = rejectionOf(partition, write);
        setWriterTag(batch, tag);
        if (refused === null) appends.begin(partition, batch, waiter, write);
        else waiter.reject(refused);
      },
    };
  };
}

function mustRead(check: Authorizer, group: string, topics: readonly string[]): void {
  check.must("read", "group", group);
  for (const topic of topics) check.must("read", "topic", topic);
}

/** Calls `use` with those items that aren't refused. Returns an error or `null` for each item. */
async function someOf<Item>(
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
function isChange(known: TopicDescription, { partitions, settings }: NewTopic): boolean {
  return (partitions ?? 0) > known.partitions.length || changesSettings(known.settings, settings);
}

function changedAcls(action: string, user: string, rights: readonly AclBinding[]): AuditedChange[] {
  if (rights.length === 0) return [];
  return audited(action, user, rights.map((right) => aclsText([right])).join(", "));
}

/** Says what is new, but no secret. */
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

/** Settings as `name=value`, without those that keep their default. */
function textOf(settings: object): string | undefined {
  const texts = Object.entries(settings).flatMap(([name, value]) => {
    if (value === null || value === undefined) return [];
    return typeof value === "object" ? textOf(value) ?? [] : `${name}=${value}`;
  });
  return texts.length === 0 ? undefined : texts.join(" ");
}
