/**
 * `topics trim`: deletes the oldest messages of a topic or partition.
 *
 * @module
 */

import { type Command, InvalidArgumentError } from "commander";
import { isRetriable } from "../../client/transport/http_transport.ts";
import type { WalrusClient } from "../../client/mod.ts";
import { splitPartition } from "../../wire/mod.ts";
import { messageCountText, offsetsOf } from "../../server/common/message_count.ts";
import type { TopicDetails, TrimChanges } from "../../server/protocols/http/api.ts";
import { grouped } from "../../world/units.ts";
import { parseTime, TIME_FORMS } from "../common/mod.ts";
import {
  ifUnchanged,
  partitionOrTopic,
  printOk,
  printTable,
  requireConfirmation,
  shellCommand,
  type ShellDeps,
  type YesFlag,
} from "./parts.ts";
import { alignedTable } from "./table.ts";

type Target = { offset: number } | { time: string } | { to: "latest"; deletesTopic?: true };

interface Trim extends YesFlag {
  deps: ShellDeps;
  name: string;
  target: Target;
  dryRun?: boolean;
}

const CHECK_MS_MAX = 3000;
const CANCELED = "Nothing was deleted.";

/** Creates the `trim` command. */
export function trimCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "trim",
    summary: "Delete the messages before an offset or a time.",
    note: `A time is ${TIME_FORMS}.\n` +
      "Disk space is freed only when a complete segment is deleted (see state).\n" +
      "Prompts for confirmation if standard input is a terminal.",
    examples: ["topics trim logs 7d --dry-run", "topics trim logs/3 1200"],
  }).argument("<topic>", "topic, or partition such as logs/3", partitionOrTopic)
    .argument("<before>", "first offset to retain, a time, or latest to delete all", parseTarget)
    .option("--dry-run", "only show what would be deleted")
    .option("-y, --yes", "don't prompt for confirmation")
    .clientAction((client, name: string, target: Target, flags: Pick<Trim, "dryRun" | "yes">) => {
      const trim = { ...flags, deps, name, target };
      return "offset" in target && !flags.dryRun
        ? trimAtOffset(client, trim, target.offset)
        : trimWithPreview(client, trim);
    });
}

function parseTarget(text: string): Target {
  if (text === "latest") return { to: text };
  if (/^\d{1,15}$/.test(text)) return { offset: Number(text) };
  const timeMs = parseTime(text, Date.now());
  if (timeMs !== null) return { time: new Date(timeMs).toISOString() };
  throw new InvalidArgumentError(
    `Expected an offset, latest, or a time in the past: ${TIME_FORMS}.`,
  );
}

/**
 * Shows which messages a trim would delete, and deletes them after a confirmation. ⛔ It deletes
 * exactly those, even if more messages arrive or the topic is re-created meanwhile.
 */
async function trimWithPreview(
  client: WalrusClient,
  { deps, dryRun, name, target, yes }: Trim,
): Promise<void> {
  const { partition, topic } = splitPartition(name)!;
  const { id, isCompacted } = await client.http<TopicDetails>(`GET /v1/topics/${topic}`);
  const send = (body: object) =>
    client.http<TrimChanges>(`POST /v1/topics/${topic}/trim`, body, ifUnchanged({ version: id }));
  const { changes, warnings = [] } = await send({
    ...target,
    partition: partition ?? undefined,
    dryRun: true,
  });
  const counts = ["start", "new start", "to delete"];
  const rows = changes.map((
    { from, partition, to },
  ) => [`${topic}/${partition}`, ...[from, to, to - from].map(grouped)]);
  printTable(
    deps,
    { changes },
    {
      table: (_, columns) =>
        alignedTable(["partition", ...counts], rows, { columns, right: counts }),
    },
  );
  for (const warning of warnings) deps.warn(warning);
  if (dryRun) return;
  const count = changes.reduce((sum, { from, to }) => sum + (to - from), 0);
  const messages = messageCountText({ count, isUpperBound: isCompacted });
  if (count > 0) {
    const keys = isCompacted ? " That includes the latest values of keys." : "";
    await requireConfirmation(deps, {
      // Offsets also count transaction markers.
      question: `Delete ${messageCountText({ count, isUpperBound: true })} of ${name}?${keys}`,
      cancelMessage: CANCELED,
      yes,
    });
    await send({ offsets: offsetsOf(changes.filter(({ from, to }) => to > from)) });
  }
  if (!deps.output.isJson) printOk(deps.output, ` ${messages} deleted`);
}

/** Names the groups and queues that a deletion would harm. It never prevents the deletion. */
export async function warnOfUnfinished(
  client: Pick<WalrusClient, "http">,
  { deps, name, target }: Trim,
): Promise<void> {
  const { partition, topic } = splitPartition(name)!;
  const body = { ...target, partition: partition ?? undefined, dryRun: true };
  await warnOfPreview(
    deps,
    (options) => client.http(`POST /v1/topics/${topic}/trim`, body, options),
  );
}

/** Prints the warnings of a dry run. A slow or failed dry run never fails the command. */
export async function warnOfPreview(
  deps: ShellDeps,
  preview: (options: { timeoutMs: number }) => Promise<Pick<TrimChanges, "warnings">>,
): Promise<void> {
  try {
    const { warnings = [] } = await preview({ timeoutMs: CHECK_MS_MAX });
    for (const warning of warnings) deps.warn(warning);
  } catch (error) {
    // The deletion reports any other error itself.
    if (isRetriable(error)) {
      deps.warn("Groups and queues could not be checked for unfinished messages.");
    }
  }
}

/** Unlike a preview, this needs no leader. It therefore also works if all disks are full. */
async function trimAtOffset(
  client: WalrusClient,
  { deps, name, yes }: Trim,
  offset: number,
): Promise<void> {
  const { partition, topic } = splitPartition(name)!;
  const path = `/v1/topics/${topic}` as const;
  const startOffsetOf = ({ partitions }: TopicDetails) =>
    partitions[partition ?? 0]!.logStartOffset;
  const details = await client.http<TopicDetails>(`GET ${path}`);
  const before = startOffsetOf(details);
  // The node rejects a request that names none of several partitions.
  if (offset > before && (partition !== null || details.partitionCount === 1)) {
    const count = messageCountText({ count: offset - before, isUpperBound: true });
    await warnOfUnfinished(client, { deps, name, target: { offset } });
    await requireConfirmation(deps, {
      question: `Delete ${count} of ${name}?`,
      cancelMessage: CANCELED,
      yes,
    });
  }
  const query = `before=${offset}${partition === null ? "" : `&partition=${partition}`}`;
  const first = startOffsetOf(
    await client.http(
      `DELETE ${path}/messages?${query}`,
      undefined,
      ifUnchanged({ version: details.id }),
    ),
  );
  printOk(
    deps.output,
    ` ${first - before} messages deleted: ${name} now starts at offset ${first}`,
  );
}
