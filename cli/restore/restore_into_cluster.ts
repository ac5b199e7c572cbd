/**
 * `walrus restore --topic --as`: imports a topic's committed messages into a running cluster,
 * preserving offsets.
 *
 * @module
 */

import { WalrusClient } from "../../client/mod.ts";
import { settingsOf } from "../../server/broker/topic_settings.ts";
import type { Hole, RestorePlan } from "../../server/features/backup/restore/mod.ts";
import type { Import, LocalNode, Session } from "../../server/protocols/http/api.ts";
import { RecordBatchBuilder, RecordReader } from "../../storage/mod.ts";
import {
  accessOf,
  EXIT,
  FailureError,
  type Output,
  OWNER_SOCKET_ADDRESS,
  passwordPrompt,
} from "../common/mod.ts";
import { readPartitions } from "./backup_inspection.ts";
import type { RestoreDeps, RestoreFlags } from "./types.ts";
import {
  describeLosses,
  restorePointLine,
  suggestRestorePoint,
  warningsOf,
  withPlan,
} from "./opened_backup.ts";
import { withProgress } from "../common/progress.ts";
import { consumersText, sendConsumers } from "./restored_consumers.ts";

/**
 * Request timeout. It is long because the final request waits for thousands of logs and a metadata
 * update.
 */
const TIMEOUT_MS = 60_000;
/** Keep-alive interval. A node deletes an import that is idle for ten times this interval. */
const KEEP_ALIVE_MS = 60_000;
/** Maximum request size. A larger record is sent in a request of its own. */
const REQUEST_BYTES = 1024 * 1024;

const NO_RECORDS: Uint8Array = new Uint8Array(0);

/**
 * Runs the import and returns the exit code.
 * @throws {FailureError | RestoreError | ClientError}
 */
export async function restoreIntoCluster(
  flags: RestoreFlags,
  deps: RestoreDeps,
): Promise<number> {
  const { output } = deps;
  const name = flags.as!;
  const access = accessOf(flags, passwordPrompt(output));
  const addresses = flags.dataDir ? [OWNER_SOCKET_ADDRESS] : flags.addr;
  await using client = await WalrusClient.connect(addresses, { timeoutMs: TIMEOUT_MS, ...access });
  const { clusterId: runningId } = await client.http<LocalNode>("GET /v1/node");
  return await withPlan({ ...flags, runningId }, deps, async (plan) => {
    output.out([restorePointLine(plan), ...warningsOf(plan)].join(""));
    const { logins: { hadPassword, isUnknown, mayHaveHadUsers }, partitions } = plan;
    const isProtected = (hadPassword || mayHaveHadUsers || isUnknown) && !flags.allowAnonymous;
    if (isProtected && (await client.http<Session>("GET /v1/session")).isClusterOpen) {
      const verb = isUnknown ? "may be" : "is";
      throw new FailureError(
        `The backup ${verb} of a cluster with logins, but anybody can read this cluster. ` +
          "First run walrus cli users add, or pass --allow-anonymous.",
      );
    }
    const { "replication.factor": factor, ...settings } = settingsOf(partitions[0]!.info.topic);
    const topic = {
      name,
      partitions: partitions.length,
      replicationFactor: Number(factor),
      settings,
    };
    const { id } = await client.http<Import>("POST /v1/imports", topic).catch((error) => {
      throw error.code === "topicExists" ? topicExistsError(name) : error;
    });
    const holes = await sendAll(plan, { client, id, output });
    const { consumers: hasConsumers = name === flags.topic } = flags;
    const consumers = consumersText(plan);
    const notes = !hasConsumers ? [] : await sendConsumers(plan, {
      isSameTopic: name === flags.topic && plan.backup.clusterId.startsWith(runningId),
      send: (part) => client.http(`POST /v1/imports/${id}/consumers`, part),
    });
    await client.http(`POST /v1/imports/${id}/finish`);
    const suffix = consumers === null
      ? ""
      : hasConsumers
      ? `, with ${consumers}`
      : `, without ${consumers} (see --consumers)`;
    const losses = describeLosses(plan, holes);
    const remarks = [...pinnedSettingsOf(plan), ...notes, ...losses].join("");
    output.out(
      `${remarks}Restored ${flags.topic} as ${name}${suffix}.\n`,
    );
    if (losses.length > 0) output.out(await suggestRestorePoint(plan, flags.topic));
    return losses.length > 0 ? EXIT.failure : EXIT.ok;
  });
}

/** Returns a line about the cluster defaults that the original had inherited. */
function pinnedSettingsOf({ partitions }: RestorePlan): string[] {
  const { ownSettings, settings } = partitions[0]!.info.topic;
  const pinned = Object.entries(settings).filter(([name]) => ownSettings[name] === undefined)
    .map((entry) => entry.join("=")).join(", ");
  if (pinned === "") return [];
  return [
    `NOTE these settings are now the topic's own, and ignore the cluster's defaults: ${pinned}\n`,
  ];
}

function topicExistsError(name: string): FailureError {
  return new FailureError(
    `Topic ${name} already exists, so choose another name with --as. If a running client has ` +
      'recreated it, see "Restore a deleted topic" in docs/operating/restore.md.',
  );
}

async function sendAll(
  plan: RestorePlan,
  { client, id, output }: { client: WalrusClient; id: number; output: Output },
): Promise<Hole[]> {
  const routeOf = (partition: number, offset: number) =>
    `POST /v1/imports/${id}/records?partition=${partition}&offset=${offset}` as const;
  const post = (partition: number, offset: number, bytes = NO_RECORDS) =>
    client.http(routeOf(partition, offset), bytes);
  const batch = new RecordBatchBuilder();
  let position = { partition: 0, offset: 0 };
  const flush = async () => {
    if (batch.count > 0) await post(position.partition, position.offset, batch.bytes);
    batch.clear();
  };
  // Send an empty request periodically as a keep-alive. Scanning the backup for transaction markers
  // can take long, and the node would abandon an idle import. Ignore errors here, because the next
  // real request reports them.
  const timer = setInterval(
    () => post(0, plan.partitions[0]!.endOffset).catch(() => {}),
    KEEP_ALIVE_MS,
  );
  try {
    const holes = await withProgress(
      { output, totalBytes: plan.bytes },
      (onProgress) =>
        readPartitions(plan, {
          onProgress,
          async take({ info: { index: partition } }, { bytes, firstOffset: offset }) {
            if (
              partition !== position.partition || offset !== position.offset + batch.count
            ) await flush();
            for (const reader = new RecordReader(bytes); reader.next(); offset += reader.offsets) {
              const { end, offsets, recordStart } = reader;
              if (batch.lengthBytes + end - recordStart > REQUEST_BYTES) await flush();
              if (batch.count === 0) position = { partition, offset };
              batch.addPacked(bytes, recordStart, end, offsets);
            }
          },
        }),
    );
    await flush();
    // Send the end offset of each partition, so that new messages continue at that offset.
    for (const { endOffset, info: { index } } of plan.partitions) {
      if (endOffset > 0) await client.http(`${routeOf(index, endOffset)}&end=true`, NO_RECORDS);
    }
    return holes;
  } finally {
    clearInterval(timer);
  }
}
