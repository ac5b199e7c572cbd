/**
 * The dry run: what a mirror would copy, and what would be different afterwards. It changes
 * nothing.
 *
 * @module
 */

import {
  type AclBinding,
  type Operation,
  operationsAllowedBy,
  RejectedError,
  type Resource,
} from "../../common/mod.ts";
import { compressionWarningOf } from "../../common/compression_warning.ts";
import { isInternal, type MirrorSpec, selectorOf, sourceOwnsAcls } from "../../metadata/mod.ts";
import { listing, type MirrorContext, partitionsOf } from "./context.ts";
import { FirstBatches } from "./first_batches.ts";
import type { MirrorPlan } from "./mirror_api.ts";
import { FIRST_COPY_MS } from "./partition_copy.ts";
import type { Source, SourcePartition } from "./source.ts";
import { type DescribedTopic, TopicSync } from "./topic_sync.ts";
import { TooLargeError } from "../../../storage/mod.ts";
import { mirroredAclsOf } from "./mirrored_acls.ts";
import { AclSync, type Narrowing, omissionsOf } from "./acl_sync.ts";
import { HIDDEN_GROUPS } from "./group_sync.ts";

/** Maximum size of a response to the fetch that tests the right to read, in bytes. */
const PROBE_BYTES_MAX = 4 * 1024 * 1024;
const PROBED_PARTITIONS_MAX = 5000;

/** The difference of a plan that would expose the copies. */
export const OPEN_CLUSTER =
  "The source is secured, but this cluster has no users: anyone who can connect can read the copies without a login. First run: walrus cli users add";
const OPEN_TRANSACTIONS =
  "Transactions are open. One that hangs blocks the copy and the promotion, until kafka-transactions.sh aborts it";
const SHORT_TOMBSTONES =
  "delete.retention.ms is short, so a key that is deleted during the first copy may stay, and an interruption may stop the copy. Raise it in the source";
const IMPLICIT_RIGHTS =
  "Rights from allow.everyone.if.no.acl.found or super.users have no ACL, and are not copied. Grant them with walrus cli grant.";
const LOCAL_ACLS =
  "ACLs are no longer copied, because topics of this source are promoted. The status shows the differences.";

const ALWAYS_DIFFERENT = [
  "Aborted messages are not copied, and open transactions only once they end. So read_uncommitted reads as read_committed does.",
  "Users, passwords, quotas, broker settings, producer ids and transactional ids are not copied.",
  "The copies have this cluster's default replication factor. They follow the source's start offsets. Retention applies only after a promotion, and counts from the time of the copy.",
];

/**
 * Examines the source.
 * @throws {RejectedError | UnavailableError} if it can't be mirrored at all.
 */
export async function planOf(
  context: MirrorContext,
  { isDryRun, source, spec }: { source: Source; spec: MirrorSpec; isDryRun: boolean },
): Promise<MirrorPlan & { narrowings: Narrowing[] }> {
  const sync = new TopicSync(context, { source, spec });
  const { broker, metadata } = context;
  const { clusterId, topics: all } = await source.metadata(null);
  if (clusterId === context.clusterId) {
    throw new RejectedError(
      `${spec.bootstrap} belongs to this cluster: give the address of the source`,
    );
  }
  const described = await sync.describe(sync.select(all));
  const names = described.map(({ topic }) => topic.name);
  const { exposed, narrowings } = await exposureOf(context, {
    clusterId,
    source,
    spec,
    topics: names,
  });
  const rows = await rowsOf(source, described.flatMap(({ topic }) => partitionsOf(topic)));
  const byTopic = Map.groupBy(rows, ({ source }) => source.topic);
  let added = 0;
  const topics = described.flatMap(({ topic }) => {
    const { name } = topic;
    const own = byTopic.get(name) ?? [];
    const partitions = own.length;
    try {
      const failed = own.find(({ error }) => error !== null);
      if (exposed.has(name)) throw new RejectedError(exposed.get(name)!);
      if (failed !== undefined) throw new RejectedError(failed.error!);
      if (!metadata.state.topics.has(name)) {
        broker().mirroredTopics.validateMirrored(name, { partitions, after: added });
        added += partitions;
      }
    } catch (error) {
      sync.skip(topic, (error as Error).message);
      return [];
    }
    const bytes = own.reduce((sum, row) => sum + (row.bytes ?? NaN), 0);
    const records = own.reduce((sum, row) => sum + row.records, 0);
    return [{ name, partitions, records, bytes: Number.isNaN(bytes) ? null : bytes }];
  });
  const readable = rows.filter(({ error }) => error === null);
  const starts = readable.filter(({ stable, start }) => start < stable).map((
    { source, start },
  ) => ({ source, offset: start }));
  const undecided = readable.filter(({ offset, stable }) => stable < offset)
    .map(({ source, stable }) => `${source.topic}/${source.index} at offset ${stable}`);
  const isExposed = context.isOpen() && await hasLogins(source, spec);
  const ofClients = await clientDifferences(context, {
    clusterId,
    source,
    spec,
    topics: topics.map(({ name }) => name),
  });
  // These reads come last, because an abandoned one may still fill a slow link.
  const ofBatches = isDryRun ? await new FirstBatches(context, source).read(starts) : [];
  const differences = [
    ...isExposed ? [OPEN_CLUSTER] : [],
    ...narrowings.map(({ text }) => text),
    ...ofBatches,
    ...undecided.length > 0 ? [listing(OPEN_TRANSACTIONS, undecided).text] : [],
    ...settingDifferences(described, context.config.maxFrameBytes),
    ...ofClients,
    ...ALWAYS_DIFFERENT,
  ];
  if (topics.length + sync.skipped.length === 0) {
    differences.unshift(
      "No topic is selected yet. The source lists only those on which its user has the Describe right.",
    );
  }
  return {
    clusterId,
    topics: topics.sort((a, b) => a.name < b.name ? -1 : 1),
    skipped: sync.skipped,
    differences,
    narrowings,
  };
}

async function rowsOf(source: Source, partitions: readonly SourcePartition[]) {
  const starts = await source.offsets(partitions, "logStartOffset");
  const ends = await source.offsets(partitions, "highWatermark");
  const sizes = await source.sizes(partitions);
  const stables = await source.offsets(partitions, "lastStableOffset");
  const rows = partitions.map((partition, at) => {
    const stable = stables[at]!;
    const start = starts[at]!;
    const end = ends[at]!;
    const offset = end.error === null ? end.offset : 0;
    const records = start.error === null ? Math.max(0, offset - start.offset) : 0;
    return {
      source: partition,
      start: offset - records,
      stable: stable.error === null ? stable.offset : offset,
      offset,
      records,
      bytes: sizes[at]!,
      error: start.error ?? end.error,
    };
  });
  // Only a fetch needs the Read right. One at the end returns next to nothing.
  const firsts = rows.filter((row) => row.source.index === 0 && row.error === null).slice(
    0,
    PROBED_PARTITIONS_MAX,
  );
  const allocate = (bytes: number) =>
    bytes > PROBE_BYTES_MAX
      ? Promise.reject(new TooLargeError(""))
      : Promise.resolve(new Uint8Array(bytes));
  for (const led of Map.groupBy(firsts, (row) => row.source.leader).values()) {
    const request = { partitions: led, maxBytes: 1, partitionMaxBytes: 1, waitMs: 0, allocate };
    for (const [at, { error }] of (await source.fetch(request).catch(() => [])).entries()) {
      if (error?.endsWith("AUTHORIZATION_FAILED")) led[at]!.error = error;
    }
  }
  return rows;
}

/** The mirror may use a listener without logins, so ACLs count too. */
async function hasLogins(source: Source, { configFile }: MirrorSpec): Promise<boolean> {
  if (configFile !== "") return true;
  return await source.acls().then(
    (acls) => acls !== null && acls.length > 0,
    (error) => error instanceof RejectedError,
  );
}

function settingDifferences(topics: readonly DescribedTopic[], batchBytesMax: number): string[] {
  const all = topics.flatMap(({ omitted, settings, topic: { name } }) => {
    const texts = omitted.map((setting) => `The setting ${setting} is not copied`);
    const compression = compressionWarningOf(settings["compression.type"]);
    if (compression !== null) texts.push(`${compression} Topics`);
    if (Number(settings["max.message.bytes"]) > batchBytesMax) {
      texts.push(
        `A batch above ${batchBytesMax} bytes would stop the copy. Skipping it loses its messages, so keep producers below that size`,
      );
    }
    const tombstonesMs = Number(settings["delete.retention.ms"] ?? Infinity);
    if (settings["cleanup.policy"]?.includes("compact") && tombstonesMs < FIRST_COPY_MS) {
      texts.push(SHORT_TOMBSTONES);
    }
    return texts.map((text) => ({ name, text }));
  });
  return Array.from(
    Map.groupBy(all, ({ text }) => text),
    ([text, same]) => listing(text, same.map(({ name }) => name)).text,
  );
}

/** What a mirror would copy. */
interface Selection {
  readonly clusterId: string;
  readonly source: Source;
  readonly spec: MirrorSpec;
  readonly topics: readonly string[];
}

/**
 * Finds the source's topics that aren't copied yet, and that an ACL in this cluster would open to
 * a user whom the source refuses. ⛔ That must not happen (rule MR16 in docs/internals/mirror.md).
 * For topics that the operator is adding to the mirror right now, `narrowings` has the ACL changes
 * that prevent it. The remaining ones are in `exposed`, and are held back.
 */
async function exposureOf(
  context: MirrorContext,
  selection: Selection,
): Promise<{ exposed: Map<string, string>; narrowings: Narrowing[] }> {
  const { mirrors, topics } = context.metadata.state;
  const added = selection.topics.filter((name) => !topics.has(name));
  const before = mirrors.get(selection.spec.name)?.spec;
  const endsAcls = before?.copiesAcls && !selection.spec.copiesAcls;
  const acls = added.length === 0 || endsAcls ? null : await AclSync.read(context, selection);
  if (acls === null) return { exposed: new Map(), narrowings: [] };
  const wasSelected = before && selectorOf(before);
  const narrowings = await acls.narrowings(added.filter((name) => !wasSelected?.(name)));
  return { exposed: await acls.exposed(added, narrowings), narrowings };
}

async function aclDifferences(
  { metadata }: MirrorContext,
  { clusterId, groups, source, topics }: Selection & { groups: readonly string[] },
): Promise<string[]> {
  const wanted = mirroredAclsOf(await source.acls() ?? []);
  const { state } = metadata;
  const isFollowing = sourceOwnsAcls(state, clusterId);
  const acls = [...(isFollowing ? wanted.byUser : state.users.acls).values()].flat();
  const coverageFor = (resource: Resource, operation: Operation) =>
    coverageOf(
      acls.filter((acl) =>
        acl.resource === resource && operationsAllowedBy(acl).includes(operation)
      ),
    );
  // Find the topics and groups that no application could use with the ACLs in this cluster. The
  // right to read a topic or to describe a group proves nothing, because the mirror's own user has
  // it for all of them. So also check who may write to each topic, and join each group.
  const isWritable = coverageFor("topic", "write");
  const isReadable = coverageFor("topic", "read");
  const isJoinable = coverageFor("group", "read");
  const own = state.topics.values().filter(({ mirror, name }) => !mirror && !isInternal(name)).map((
    { name },
  ) => name);
  const lists = [
    ...omissionsOf(wanted),
    listing(
      "No copied ACL allows writing to these topics",
      topics.filter((name) => !isWritable(name)),
    ),
    listing(
      "No copied ACL allows reading these topics",
      topics.filter((name) => !isReadable(name)),
    ),
    listing(
      "No copied ACL allows joining these groups",
      groups.filter((name) => !isJoinable(name)),
    ),
    listing(
      "Until the first promotion, the source's ACLs also apply to this cluster's own topics",
      isFollowing ? own : [],
    ),
  ];
  return [
    ...isFollowing ? [] : [LOCAL_ACLS],
    ...lists.filter(({ names }) => names.length > 0).map(({ text }) => text),
    IMPLICIT_RIGHTS,
    "The Describe right on a topic or group also shows its settings.",
  ];
}

/**
 * Returns a function that tells whether any of the ACLs matches a name. It does one lookup for each
 * distinct prefix length, instead of one comparison for each ACL.
 */
function coverageOf(acls: readonly AclBinding[]): (name: string) => boolean {
  const literals = new Set(acls.map(({ name }) => name));
  const prefixes = new Set(acls.filter(({ isPrefix }) => isPrefix).map(({ name }) => name));
  const lengths = [...new Set(prefixes.values().map(({ length }) => length))];
  return (name) =>
    literals.has(name) || lengths.some((length) => prefixes.has(name.slice(0, length)));
}

async function clientDifferences(context: MirrorContext, selection: Selection): Promise<string[]> {
  const { source, spec } = selection;
  const texts: string[] = [];
  const groups = await source.groups().catch((error) => {
    texts.push(`Groups can't be listed now: ${error.message}.`);
  });
  const shared =
    groups?.filter(({ protocolType }) => protocolType === "share").map(({ name }) => name) ?? [];
  if (shared.length > 0) texts.push(listing("Share groups and queues are not copied", shared).text);
  if (groups !== undefined) {
    const hidden = HIDDEN_GROUPS[await source.groupVisibility()];
    if (hidden !== null) {
      texts.push(`Before the promotion, note that ${hidden.text}: ${hidden.advice}.`);
    }
  }
  if (!spec.copiesAcls) return [...texts, "ACLs are copied only with --acls."];
  const names = groups?.map(({ name }) => name) ?? [];
  return [...texts, ...await aclDifferences(context, { ...selection, groups: names })];
}
