/**
 * Authorizes the broker's nested objects of calls. See `authorized_broker.ts`.
 *
 * @module
 */

import type { ImportApi, UserApi } from "../broker/mod.ts";
import { GROUP_SETTINGS, type QueueApi, type QueueName } from "../features/queues/mod.ts";
import type { GroupApi } from "../features/groups/mod.ts";
import type { TableApi } from "../features/compaction/key_lookup/mod.ts";
import type { TransactionAdminApi, TransactionApi } from "../features/transactions/mod.ts";
import type { Authorizer } from "./authorizer.ts";
import { visibleTransactions } from "./visible_reports.ts";
import type { Mirrors } from "../features/mirror/mod.ts";
import type { Expecting } from "../common/mod.ts";

/** Authorizes the requests of group members. */
export function authorizedGroups(check: Authorizer): GroupApi {
  const { caller, canDescribeGroup, canDescribeTopic, group, loggedIn, topic } = check;
  const member = (id: string, topics?: readonly string[] | null) => {
    const { groups } = group("read", id);
    for (const name of topics ?? []) topic("describe", name);
    return groups;
  };
  // ⛔ A pattern or a classic subscription can select any topic, and its assignment would reveal
  // that topic.
  const filtered = <Request>(request: Request) => ({
    ...request,
    isVisible: caller.canDescribeTopic,
  });
  return {
    // Members look up the coordinator first. All groups have the same coordinator.
    coordinator: async () => await loggedIn().groups.coordinator(),
    join: async (id, request) => await member(id).join(id, filtered(request), caller.name),
    sync: async (id, request) => await member(id).sync(id, filtered(request)),
    heartbeat: async (id, request) => await member(id).heartbeat(id, filtered(request)),
    leave: async (id, members) => await member(id).leave(id, members),
    mustBeMember: async (id, who) => await group("describe", id).groups.mustBeMember(id, who),
    consumerHeartbeat: async (id, request) =>
      await member(id, request.topics).consumerHeartbeat(id, filtered(request), caller.name),
    shareHeartbeat: async (id, request) =>
      await member(id, request.topics).shareHeartbeat(id, request, caller.name),
    list: async (visit) =>
      await loggedIn().groups.list((each) => canDescribeGroup(each.groupId) && visit(each)),
    async commit(id, who, offsets) {
      const groups = member(id);
      return await forAuthorized(
        offsets,
        ({ partition }) => check.rejectionOf("read", "topic", partition),
        (allowed) => groups.commit(id, who, allowed, caller.name),
      );
    },
    async fetchOffsets(id, partitions) {
      const { groups } = group("describe", id);
      const offsets = await groups.fetchOffsets(id, partitions?.filter(canDescribeTopic) ?? null);
      const found = new Map([...offsets].filter(([name]) => canDescribeTopic(name)));
      const denied = partitions?.filter((name) => !canDescribeTopic(name)) ?? [];
      // Share one error, because a request can list 100,000 partitions.
      const rejection = denied.length > 0 && check.rejectionOf("describe", "topic", denied[0]!);
      if (rejection) {
        for (const name of denied) found.set(name, rejection);
      }
      return found;
    },
  };
}

/** Authorizes the requests of transactional producers. */
export function authorizedTransactions(check: Authorizer): TransactionApi {
  const { group, loggedIn, owned, producer } = check;
  return {
    init: async (id, start) => await producer(id).transactions.init(id, owned(start)),
    async addPartitions(who, partitions) {
      const { transactions } = producer(who.transactionalId);
      const rejections = partitions.map((name) => check.rejectionOf("write", "topic", name));
      if (rejections.some((rejection) => rejection !== null)) return rejections;
      return await transactions.addPartitions(who, partitions);
    },
    async addOffsets(who, request) {
      const { transactions } = producer(who.transactionalId);
      group("read", request.groupId);
      return await forAuthorized(
        request.offsets,
        ({ partition }) => check.rejectionOf("read", "topic", partition),
        (offsets) => transactions.addOffsets(who, owned({ ...request, offsets })),
      );
    },
    end: async (who, how) => await producer(who.transactionalId).transactions.end(who, how),
    list: async (visit, options) =>
      await loggedIn().transactions.list((id) => {
        for (const each of visibleTransactions(check, [id])) visit(each);
      }, options),
  };
}

/** Authorizes transaction queries and aborts. */
export function authorizedTransactionAdmin(check: Authorizer): TransactionAdminApi {
  const { canDescribeTopic, cluster, group, loggedIn, topic } = check;
  return {
    list: async () => visibleTransactions(check, await loggedIn().transactionAdmin.list()),
    async describe(id) {
      const { transactionAdmin } = check.must("describe", "transactionalId", id);
      const report = await transactionAdmin.describe(id);
      return report && (visibleTransactions(check, [report])[0] ?? null);
    },
    // `write` is sufficient, because the caller could also abort by starting a producer with this
    // id.
    abort: async (id, startedMs) =>
      await check.must("write", "transactionalId", id).transactionAdmin.abort(id, startedMs),
    abortHanging: async (...args) => await cluster("alter").transactionAdmin.abortHanging(...args),
    pendingOf: async (id) =>
      (await group("describe", id).transactionAdmin.pendingOf(id)).filter(canDescribeTopic),
    producers: async (name) => await topic("read", name).transactionAdmin.producers(name),
  };
}

/** A queue uses the ACLs of the group with the same name, as Kafka's share groups do. */
export function authorizedQueues(check: Authorizer): QueueApi {
  const { caller, canDescribeGroup, canDescribeTopic, consumer, group, loggedIn, owned, topic } =
    check;
  const worker = (name: QueueName) => consumer(name.queue, [name.topic]).queues;
  // ⛔ Check `write` on the source topic. Otherwise a caller could forge a dead letter and redrive
  // it into that topic.
  const redrive = (name: QueueName) => ({ mayAppend: check.may("write", "topic", name.topic) });
  return {
    async take(request) {
      const topics = request.topics.map((each) => each.topic);
      const { queues } = consumer(request.queue, topics);
      const acquired = await queues.take(owned(request));
      try {
        consumer(request.queue, topics); // ACLs may have changed during the long poll
      } catch (error) {
        await queues.giveBack(owned(request), acquired);
        throw error;
      }
      return acquired;
    },
    async giveBack(request, acquired) {
      const { queues } = consumer(request.queue, acquired.map((each) => each.topic));
      await queues.giveBack(owned(request), acquired);
    },
    newLeaseHolder: () => loggedIn().queues.newLeaseHolder(),
    workerOf(queue) {
      group("read", queue);
      return caller.name;
    },
    acknowledge: async (name, ...rest) => await worker(name).acknowledge(owned(name), ...rest),
    releaseAll: async (name, ...rest) => await worker(name).releaseAll(owned(name), ...rest),
    create: async (name, options) => await worker(name).create(owned(name), options),
    reset: async (name, offset) => await worker(name).reset(owned(name), offset),
    purge: async (name, before) => await worker(name).purge(owned(name), before),
    seek: async (name, target) => await worker(name).seek(owned(name), target),
    unfinished: async (name, partition) => await worker(name).unfinished(owned(name), partition),
    decide: async (name, ...rest) => await worker(name).decide(owned(name), ...rest),
    discard: async (name, offset) => await worker(name).discard(owned(name), offset),
    acceptLoss: async (name) => await worker(name).acceptLoss(owned(name)),
    redriveMessages: async (name, options) =>
      await worker(name).redriveMessages(owned(name), { ...options, ...redrive(name) }),
    redriveSingle: async (name, options) =>
      await worker(name).redriveSingle(owned(name), { ...options, ...redrive(name) }),
    async deadLetters(name, options) {
      const page = await worker(name).deadLetters(owned(name), options);
      // ⛔ A dead letter outlives the original message, so `read` on the source topic doesn't
      // authorize the preview.
      if (check.may("read", "topic", page.topic)) return page;
      return { ...page, deadLetters: page.deadLetters.map((each) => ({ ...each, preview: null })) };
    },
    settings: (name, options) => group("describe", name.queue).queues.settings(name, options),
    // Returns `null` for an unauthorized caller. Its subsequent `take` call fails with the
    // authorization error.
    rejectionOf(name, options) {
      const { queues } = loggedIn();
      const isVisible = canDescribeGroup(name.queue) && canDescribeTopic(name.topic);
      return isVisible ? queues.rejectionOf(owned(name), options) : null;
    },
    configured: async () => (await loggedIn().queues.configured()).filter(canDescribeGroup),
    explicitSettings: async (name) =>
      await group("describeConfigs", name).queues.explicitSettings(name),
    // ⛔ Require topic ACLs too, because queue settings control where messages are copied and when
    // they are dropped.
    async configure(queue, changes, options) {
      const { queues } = group("alterConfigs", queue);
      const deadLetters = changes[GROUP_SETTINGS.deadLetterTopic.name];
      if (deadLetters) topic("write", deadLetters);
      for (const each of await queues.list({ queue })) topic("read", each.topic);
      await queues.configure(queue, changes, owned({ ...options, chooser: caller.grantee }));
    },
    async delete(name, options) {
      group("delete", name.queue);
      const { queues } = topic("read", name.topic);
      await queues.delete(owned(name), { ...options, chooser: caller.grantee });
    },
    async list(wanted) {
      const all = await loggedIn().queues.list(wanted);
      return all.filter((each) => canDescribeGroup(each.name) && canDescribeTopic(each.topic));
    },
    async reports(names) {
      for (const name of names) {
        group("describe", name.queue);
        topic("describe", name.topic);
      }
      return await loggedIn().queues.reports(names);
    },
  };
}

/** Authorizes key lookups. */
export function authorizedTables({ owned, topic }: Authorizer): TableApi {
  const reader = (name: string) => topic("read", name).tables;
  return {
    newest: async (name, key, how) => await reader(name).newest(name, key, owned({ ...how })),
    changed: async (name, key, how) => await reader(name).changed(name, key, owned(how)),
    page: async (name, selection) => await reader(name).page(name, owned(selection)),
    // Used for deletes. The result only selects the partitions for tombstones and is not sent to
    // the client.
    partitionsWith: async (name, keys, how) =>
      await topic("write", name).tables.partitionsWith(name, keys, owned({ ...how })),
  };
}

/** Imported batches bypass the validation and quotas that apply to producers. */
export function authorizedImports({ cluster, owned }: Authorizer): ImportApi {
  return {
    begin: async (name, spec) => await cluster("alter").imports.begin(name, spec, owned({})),
    append: async (id, records) => await cluster("alter").imports.append(id, records),
    addConsumers: async (id, added) => await cluster("alter").imports.addConsumers(id, added),
    finish: async (id) => await cluster("alter").imports.finish(id),
  };
}

/**
 * ⛔ Only superusers manage mirrors. A mirror reads files of the nodes, and connects to any address.
 */
export function authorizedMirrors({ cluster }: Authorizer): Mirrors {
  return {
    plan: async (...args) => await cluster("alter").mirrors.plan(...args),
    start: async (...args) => await cluster("alter").mirrors.start(...args),
    list: async (...args) => await cluster("alter").mirrors.list(...args),
    pause: async (...args) => await cluster("alter").mirrors.pause(...args),
    resume: async (...args) => await cluster("alter").mirrors.resume(...args),
    skip: async (...args) => await cluster("alter").mirrors.skip(...args),
    promote: async (request) => await cluster("alter").mirrors.promote(request),
    recopy: async (...args) => await cluster("alter").mirrors.recopy(...args),
    remove: async (...args) => await cluster("alter").mirrors.remove(...args),
  };
}

/** Only superusers can list and change users. */
export function authorizedUsers({ caller, cluster, superuser }: Authorizer): UserApi {
  // The cluster password and the owner token need no ACL, so they can undo such a change.
  const options = (how?: Expecting) => ({ ...how, keepsSuperuser: caller.grantee !== null });
  return {
    list: async () => await cluster("alter").users.list(),
    put: async (...args) => await superuser().users.put(...args),
    rotatePassword: async (...args) => await superuser().users.rotatePassword(...args),
    removeCredential: async (name, mechanism) =>
      await superuser().users.removeCredential(name, mechanism, options()),
    remove: async (name, how) => await superuser().users.remove(name, options(how)),
    alterAcls: async (name, change, how) =>
      await superuser().users.alterAcls(name, change, options(how)),
  };
}

/** Calls `use` with the authorized items only. Returns an error or `null` for each item. */
export async function forAuthorized<Item>(
  items: readonly Item[],
  rejectionOf: (item: Item) => Error | null,
  use: (allowed: readonly Item[]) => Promise<readonly unknown[]>,
): Promise<unknown[]> {
  const errors = items.map(rejectionOf);
  const results = await use(items.filter((_, i) => errors[i] === null));
  let next = 0;
  return errors.map((error) => error ?? results[next++] ?? null);
}
