/**
 * The call table of queues. A queue has the ACLs of the group with the same name, as Kafka's share
 * groups do.
 *
 * @module
 */

import {
  type Acls,
  type AuditLine,
  type Calls,
  callsIn,
  type CallTable,
  changesText,
  FINISH,
  FREE,
  onGroup,
  START,
  textOf,
} from "../../calls/mod.ts";
import { GROUP_SETTINGS } from "./queue_settings.ts";
import type { QueueApi, QueueName, QueuesDeps } from "./queue_api.ts";
import { QueueCatalog } from "./queue_catalog.ts";
import { OperatorCalls } from "./operator_calls.ts";
import { WorkerCalls } from "./worker_calls.ts";

/** The calls of workers. */
const WORKER_CALLS: CallTable<Calls<WorkerCalls>> = {
  take: {
    async run({ acls, api }, request) {
      const topics = request.topics.map((each) => each.topic);
      acls.consumer(request.queue, topics);
      const acquired = await api.take(acls.owned(request));
      try {
        acls.consumer(request.queue, topics); // ACLs may have changed during the long poll
      } catch (error) {
        await api.giveBack(acls.owned(request), acquired);
        throw error;
      }
      return acquired;
    },
    cost: START,
  },
  // These two return undelivered messages to a queue, and are never throttled. Nobody would retry a
  // rejected call, so the leases would expire, which uses up a delivery attempt. The quota is still
  // enforced: each call only reverts a `take`, which is throttled.
  giveBack: {
    async run({ acls, api }, request, acquired) {
      acls.consumer(request.queue, acquired.map((each) => each.topic));
      await api.giveBack(acls.owned(request), acquired);
    },
    cost: FREE,
  },
  releaseAll: {
    cost: FREE,
    run: async ({ acls, api }, name, ...rest) =>
      await api.releaseAll(asWorker(acls, name), ...rest),
  },
  newLeaseHolder: {
    run({ acls, api }) {
      acls.loggedIn();
      return api.newLeaseHolder();
    },
    cost: FREE,
  },
  workerOf: {
    run({ acls }, queue) {
      acls.group("read", queue);
      return acls.caller.name;
    },
    cost: FREE,
  },
  acknowledge: {
    run: async ({ acls, api }, name, ...rest) =>
      await api.acknowledge(asWorker(acls, name), ...rest),
    cost: FINISH,
  },
};

/** The calls of operators. */
const OPERATOR_CALLS: CallTable<Calls<OperatorCalls>> = {
  reset: {
    run: async ({ acls, api }, name, offset) => await api.reset(asWorker(acls, name), offset),
    audit: (name, offset) => lineOf("reset queue", name, { partition: name.partition, offset }),
  },
  purge: {
    run: async ({ acls, api }, name, shown) => await api.purge(asWorker(acls, name), shown),
    audit: (name) => lineOf("purge queue", name),
  },
  seek: {
    run: async ({ acls, api }, name, target) => await api.seek(asWorker(acls, name), target),
    audit: (name, { isDryRun, partition, to }) =>
      !isDryRun &&
      lineOf("reset queue", name, { partition: partition ?? "all", to: JSON.stringify(to) }),
  },
  jobStates: {
    run: async ({ acls, api }, name, request) => await api.jobStates(asWorker(acls, name), request),
    cost: FREE,
  },
  decide: {
    run: async ({ acls, api }, name, ...rest) => await api.decide(asWorker(acls, name), ...rest),
    audit: (name, offset, action) =>
      lineOf(`${action} message`, name, { partition: name.partition, offset }),
  },
  discard: {
    run: async ({ acls, api }, name, which) => await api.discard(asWorker(acls, name), which),
    audit(name, which) {
      const details = typeof which === "number" ? { offset: which } : which ?? { offset: "all" };
      return lineOf("discard dead letters", name, details);
    },
  },
  acceptLoss: {
    run: async ({ acls, api }, name) => await api.acceptLoss(asWorker(acls, name)),
    audit: (name) => lineOf("accept loss", name),
  },
  redriveMessages: {
    run: async ({ acls, api }, name, options) =>
      await api.redriveMessages(asWorker(acls, name), { ...options, ...redriveBy(acls, name) }),
    audit: (name) => lineOf("redrive dead letters", name),
  },
  redriveSingle: {
    run: async ({ acls, api }, name, options) =>
      await api.redriveSingle(asWorker(acls, name), { ...options, ...redriveBy(acls, name) }),
    audit: (name, { deadLetterOffset: offset }) => lineOf("redrive dead letter", name, { offset }),
  },
  deadLetters: {
    async run({ acls, api }, name, options) {
      const page = await api.deadLetters(asWorker(acls, name), options);
      // ⛔ A dead letter outlives the original message, so `read` on the source topic doesn't
      // authorize the preview.
      if (acls.may("read", "topic", page.topic)) return page;
      // A match would reveal the key.
      if (options.isKey !== undefined && page.topic !== "") acls.topic("read", page.topic);
      return { ...page, deadLetters: page.deadLetters.map((each) => ({ ...each, preview: null })) };
    },
    cost: FREE,
  },
};

/** The calls on queues and their settings. */
const CATALOG_CALLS: CallTable<Omit<QueueApi, keyof WorkerCalls | keyof OperatorCalls>> = {
  create: {
    async run({ acls, api }, name, { changes = {}, isShareGroup }) {
      const owned = asWorker(acls, name);
      if (Object.keys(changes).length > 0) {
        await authorizeChanges({ acls, api }, name.queue, changes);
      }
      await api.create(owned, { changes, chooser: acls.caller.grantee, isShareGroup });
    },
    audit: ({ queue }, { changes = {} }) =>
      Object.keys(changes).length > 0 && ["alter queue", queue, changesText(changes)],
  },
  settings: {
    run({ acls, api }, name, options) {
      acls.group("describe", name.queue);
      return api.settings(name, options);
    },
    cost: FREE,
  },
  // An unauthorized caller gets `null`. Its subsequent `take` fails with the authorization error.
  rejectionOf: {
    run({ acls, api }, name, options) {
      acls.loggedIn();
      const isVisible = acls.canDescribeGroup(name.queue) && acls.canDescribeTopic(name.topic);
      return isVisible ? api.rejectionOf(acls.owned(name), options) : null;
    },
    cost: FREE,
  },
  configured: {
    async run({ acls, api }) {
      acls.loggedIn();
      return (await api.configured()).filter(acls.canDescribeGroup);
    },
    cost: FREE,
  },
  explicitSettings: { needs: onGroup("describeConfigs"), cost: FREE },
  configure: {
    async run({ acls, api }, queue, changes, options) {
      await authorizeChanges({ acls, api }, queue, changes);
      await api.configure(queue, changes, acls.owned({ ...options, chooser: acls.caller.grantee }));
    },
    audit: (name, changes) => ["alter queue", name, changesText(changes)],
  },
  delete: {
    async run({ acls, api }, name, options) {
      acls.group("delete", name.queue);
      acls.topic("read", name.topic);
      await api.delete(acls.owned(name), { ...options, chooser: acls.caller.grantee });
    },
    audit: (name) => lineOf("delete queue", name),
  },
  list: {
    async run({ acls, api }, wanted) {
      acls.loggedIn();
      const all = await api.list(wanted);
      return all.filter(({ name, topic }) =>
        acls.canDescribeGroup(name) && acls.canDescribeTopic(topic)
      );
    },
    cost: FREE,
  },
  reports: {
    needs(acls, names) {
      acls.loggedIn();
      for (const { queue, topic } of names) {
        acls.group("describe", queue);
        acls.topic("describe", topic);
      }
    },
    cost: FREE,
  },
};

/** The call table of queues. */
export const QUEUE_CALLS: CallTable<QueueApi> = {
  ...WORKER_CALLS,
  ...OPERATOR_CALLS,
  ...CATALOG_CALLS,
};

/** Creates the three parts of the queue API, and joins their calls. */
export function createQueueApi(deps: QueuesDeps): QueueApi {
  const catalog = new QueueCatalog(deps);
  return {
    ...callsIn(WORKER_CALLS, new WorkerCalls(deps, catalog)),
    ...callsIn(OPERATOR_CALLS, new OperatorCalls(deps, catalog)),
    ...callsIn(CATALOG_CALLS, catalog),
  };
}

/** Requires a worker's ACLs, and returns the name with the caller as its owner. */
function asWorker<Name extends QueueName>(acls: Acls, name: Name): Name {
  acls.consumer(name.queue, [name.topic]);
  return acls.owned(name);
}

/**
 * ⛔ Requires topic ACLs too, because queue settings control where messages are copied and when
 * they are dropped.
 */
async function authorizeChanges(
  { acls, api }: { acls: Acls; api: Pick<QueueApi, "list"> },
  queue: string,
  changes: Readonly<Record<string, string | null>>,
): Promise<void> {
  acls.group("alterConfigs", queue);
  const deadLetters = changes[GROUP_SETTINGS.deadLetterTopic.name];
  if (deadLetters) acls.topic("write", deadLetters);
  for (const each of await api.list({ queue })) acls.topic("read", each.topic);
}

/**
 * ⛔ Appending a copy needs `write` on the source topic. Otherwise a caller could forge a dead
 * letter and redrive it into that topic.
 */
function redriveBy(acls: Acls, { topic }: QueueName): { mayAppend: boolean } {
  return { mayAppend: acls.may("write", "topic", topic) };
}

function lineOf(action: string, { queue, topic }: QueueName, details: object = {}): AuditLine {
  return [action, queue, textOf({ topic, ...details })];
}
