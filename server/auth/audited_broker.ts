/**
 * Decides which broker calls the audit log records. Routine requests of producers and consumers are
 * not audited.
 *
 * @module
 */

import {
  type Broker,
  type NewTopic,
  type UserApi,
  type UserChange,
  wouldAlter,
} from "../broker/mod.ts";
import { type AclBinding, aclsText, errorCodeOf, wireMessage } from "../common/mod.ts";
import type { QueueApi, QueueName } from "../features/queues/mod.ts";
import type { AuditLog } from "./audit_log.ts";
import { lossText, placeText } from "../features/salvage/loss_text.ts";
import type { Mirrors } from "../features/mirror/mod.ts";

/** The client whose changes are recorded. */
export interface AuditedClient {
  readonly log: AuditLog;
  readonly user: string;
  readonly displayName?: string | undefined;
  /** Address and port. */
  readonly client: string;
}

/** One line of the audit log, or `false` for none. */
type Change = readonly [action: string, resource: string, details?: string | undefined] | false;
/** Starts a call, and records its outcome for each change. */
type Audit = <T>(call: () => Promise<T>, ...changes: Change[]) => Promise<T>;

/**
 * Wraps the result of `authorizedBroker()` so that the client's changes are written to the audit
 * log.
 */
export function auditedBroker(broker: Broker, client: AuditedClient): Broker {
  const audit = auditOf(client);
  const { imports, transactionAdmin: admin } = broker;
  return {
    ...broker,
    // Applications register their topics at each start. Skip the requests that change nothing.
    async register(name, spec, options) {
      const existing = await broker.describeTopic(name).catch(() => null);
      const action = existing === null
        ? "create topic"
        : wouldAlter(existing, spec) && "alter topic";
      await audit(
        () => broker.register(name, spec, options),
        action && [action, name, specText(spec)],
      );
    },
    // A metadata request can auto-create the topic.
    async describeTopic(name, options) {
      const isNew = options?.create === true && !broker.partitions.isKnown(name) &&
        await broker.describeTopic(name) === null;
      return await audit(
        () => broker.describeTopic(name, options),
        isNew && ["create topic", name],
      );
    },
    createTopic: (name, spec, options) =>
      audit(
        () => broker.createTopic(name, spec, options),
        !options?.validateOnly && ["create topic", name, specText(spec)],
      ),
    addPartitions: (name, partitions, options) =>
      audit(
        () => broker.addPartitions(name, partitions, options),
        !options?.validateOnly && ["alter topic", name, textOf({ partitions })],
      ),
    changeSettings: (name, settings, options) =>
      audit(
        () => broker.changeSettings(name, settings, options),
        !options?.validateOnly && ["alter topic", name, changesText(settings)],
      ),
    reassign(name, target) {
      const { assignments, replicationFactor } = target;
      const details = textOf({ replicationFactor, assignedPartitions: assignments?.length ?? 0 });
      return audit(() => broker.reassign(name, target), ["reassign topic", name, details]);
    },
    deleteTopic: (name, how) => audit(() => broker.deleteTopic(name, how), ["delete topic", name]),
    deleteRecords: (name, offset, how) =>
      audit(
        () => broker.deleteRecords(name, offset, how),
        ["delete messages", name, `before offset ${offset}`],
      ),
    resetGroup: (name, target) =>
      audit(
        () => broker.resetGroup(name, target),
        !target.isDryRun && ["reset offsets", name, textOf({ ...target, expected: undefined })],
      ),
    deleteGroup: (name, how) => audit(() => broker.deleteGroup(name, how), ["delete group", name]),
    deleteGroupOffsets: (name, all) =>
      audit(() => broker.deleteGroupOffsets(name, all), ["delete offsets", name, all.join(" ")]),
    changeNodeSettings: (node, changes, options) =>
      audit(
        () => broker.changeNodeSettings(node, changes, options),
        !options?.validateOnly && ["alter node", `${node || "all"}`, changesText(changes)],
      ),
    removeNode: (id, options) =>
      audit(
        () => broker.removeNode(id, options),
        ["remove node", `${id}`, options.acceptLoss ? "accept loss" : undefined],
      ),
    expectNodes: (count) => audit(() => broker.expectNodes(count), ["expect nodes", `${count}`]),
    finalizeUpgrade: () => audit(() => broker.finalizeUpgrade(), ["finalize upgrade", "nodes"]),
    rotateSecret: () => audit(() => broker.rotateSecret(), ["rotate secret", "nodes"]),
    moveBackup: () => audit(() => broker.moveBackup(), ["move backup", "new prefix"]),
    acceptLoss: (damage) =>
      audit(() => broker.acceptLoss(damage), ["accept loss", placeText(damage), lossText(damage)]),
    imports: {
      ...imports,
      begin: (name, spec) =>
        audit(() => imports.begin(name, spec), ["import topic", name, specText(spec)]),
    },
    transactionAdmin: {
      ...admin,
      abort: (id, startedMs) => audit(() => admin.abort(id, startedMs), ["abort transaction", id]),
      abortHanging: (name, producer) =>
        audit(
          () => admin.abortHanging(name, producer),
          ["abort transaction", name, `producer ${producer.producerId}`],
        ),
    },
    mirrors: auditedMirrors(broker.mirrors, audit),
    queues: auditedQueues(broker.queues, audit),
    users: auditedUsers(broker.users, audit),
  };
}

function auditedMirrors(mirrors: Mirrors, audit: Audit): Mirrors {
  return {
    ...mirrors,
    plan: (spec) => audit(() => mirrors.plan(spec), ["plan mirror", spec.name, textOf(spec)]),
    start: (spec, options) =>
      audit(() => mirrors.start(spec, options), ["start mirror", spec.name, textOf(spec)]),
    pause: (name) => audit(() => mirrors.pause(name), ["pause mirror", name]),
    resume: (name) => audit(() => mirrors.resume(name), ["resume mirror", name]),
    skip: (name, topics) =>
      audit(() => mirrors.skip(name, topics), ["skip mirrored records", name, topics?.join(" ")]),
    promote: (request) =>
      audit(() => mirrors.promote(request), [
        "promote topics",
        request.name,
        textOf({
          topics: request.topics?.join() ?? "all",
          isForced: request.isForced,
          ...request.allowsHiddenGroups && { allowsHiddenGroups: true },
        }),
      ]),
    recopy: (name, topics) =>
      audit(() => mirrors.recopy(name, topics), ["recopy topics", name, topics.join(" ")]),
    remove: (name, topics) =>
      audit(() => mirrors.remove(name, topics), ["remove mirror", name, textOf({ topics })]),
  };
}

function auditedQueues(queues: QueueApi, audit: Audit): QueueApi {
  const change = (
    action: string,
    { queue, topic }: QueueName,
    details = {},
  ): Change => [action, queue, textOf({ topic, ...details })];
  return {
    ...queues,
    reset: (name, offset) =>
      audit(
        () => queues.reset(name, offset),
        change("reset queue", name, { partition: name.partition, offset }),
      ),
    seek(name, target) {
      const details = { partition: target.partition ?? "all", to: JSON.stringify(target.to) };
      return audit(
        () => queues.seek(name, target),
        !target.isDryRun && change("reset queue", name, details),
      );
    },
    decide: (name, offset, action) =>
      audit(
        () => queues.decide(name, offset, action),
        change(`${action} message`, name, { partition: name.partition, offset }),
      ),
    discard: (name, offset) =>
      audit(
        () => queues.discard(name, offset),
        change(
          "discard dead letters",
          name,
          typeof offset === "number" ? { offset } : offset ?? { offset: "all" },
        ),
      ),
    acceptLoss: (name) => audit(() => queues.acceptLoss(name), change("accept loss", name)),
    redriveMessages: (name, options) =>
      audit(() => queues.redriveMessages(name, options), change("redrive dead letters", name)),
    redriveSingle: (name, options) =>
      audit(
        () => queues.redriveSingle(name, options),
        change("redrive dead letter", name, { offset: options.deadLetterOffset }),
      ),
    purge: (name, before) => audit(() => queues.purge(name, before), change("purge queue", name)),
    configure: (name, changes, how) =>
      audit(() => queues.configure(name, changes, how), [
        "alter queue",
        name,
        changesText(changes),
      ]),
    delete: (name, how) => audit(() => queues.delete(name, how), change("delete queue", name)),
  };
}

function auditedUsers(users: UserApi, audit: Audit): UserApi {
  const acls = (action: string, user: string, all: readonly AclBinding[] = []): Change =>
    all.length > 0 && [action, user, all.map((acl) => aclsText([acl])).join(", ")];
  return {
    ...users,
    put: (name, change, options) =>
      audit(
        () => users.put(name, change, options),
        [options?.mustBeNew ? "add user" : "alter user", name, userText(change)],
      ),
    rotatePassword: (name, password) =>
      audit(
        () => users.rotatePassword(name, password),
        ["alter user", name, password === null ? "discarded old password" : "second password"],
      ),
    removeCredential: (name, kind) =>
      audit(() => users.removeCredential(name, kind), ["alter user", name, `removed ${kind}`]),
    remove: (name, how) => audit(() => users.remove(name, how), ["remove user", name]),
    alterAcls: (name, change, how) =>
      audit(
        () => users.alterAcls(name, change, how),
        acls("grant", name, change.add),
        acls("revoke", name, change.remove),
      ),
  };
}

function auditOf({ client, displayName, log, user }: AuditedClient): Audit {
  return async (call, ...changes) => {
    const record = (result: string, reason?: string) => {
      for (const [action, resource, details] of changes.filter((change) => change !== false)) {
        const fields = { user, displayName, client, resource, details, result, reason };
        if (result === "failure") log.recordFailure(action, fields);
        else log.record(action, fields);
      }
    };
    try {
      const result = await call();
      record("success");
      return result;
    } catch (error) {
      record(errorCodeOf(error) === "outcomeUnknown" ? "unknown" : "failure", wireMessage(error));
      throw error;
    }
  };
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
