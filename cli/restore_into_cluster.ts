/**
 * `walrus restore --topic --as`: writes the committed messages of a topic into a running cluster, with their offsets.
 *
 * @module
 */

import { WalrusClient } from "../client/mod.ts";
import { TOPIC_SETTINGS } from "../server/broker/topic_settings.ts";
import { durabilityText } from "../server/common/mod.ts";
import type { TopicInfo } from "../server/metadata/mod.ts";
import type { Import } from "../server/sessions/http/api.ts";
import { accessOf, EXIT, passwordPrompt } from "./common/mod.ts";
import { readPartitions } from "./backup_inspection.ts";
import type { RestoreFlags, RestoreParts } from "./restore_command.ts";
import { lossesOf, momentLine, notesOf, withPlan } from "./opened_backup.ts";
import { withProgress } from "./download_progress.ts";

/** The last request waits for thousands of logs and for metadata. Milliseconds. */
const TIMEOUT_MS = 60_000;

/** Returns the exit code. @throws {FailureError | RestoreError | ClientError} */
export async function restoreIntoCluster(
  flags: RestoreFlags,
  parts: RestoreParts,
): Promise<number> {
  const { output } = parts, name = flags.as!;
  const access = accessOf(flags, passwordPrompt(output));
  const client = await WalrusClient.connect(flags.addr, { timeoutMs: TIMEOUT_MS, ...access });
  try {
    return await withPlan(flags, parts, async (plan) => {
      output.out([momentLine(plan), ...notesOf(plan)].join(""));
      const { partitions } = plan, settings = settingsOf(partitions[0]!.info.topic);
      const topic = { name, partitions: partitions.length, settings };
      const { id } = await client.http<Import>("POST /v1/imports", topic);
      const send = (partition: number, offset: number, bytes: Uint8Array) =>
        client.http<void>(
          `POST /v1/imports/${id}/records?partition=${partition}&offset=${offset}`,
          bytes,
        );
      const holes = await withProgress(
        { output, totalBytes: plan.bytes },
        (onProgress) =>
          readPartitions(plan, {
            onProgress,
            take: ({ info }, { bytes, firstOffset }) => send(info.index, firstOffset, bytes),
          }),
      );
      for (const { endOffset, info } of partitions) {
        const isEmpty = info.segments.every(({ count }) => count === 0);
        if (isEmpty && endOffset > 0) await send(info.index, endOffset, new Uint8Array(0));
      }
      await client.http(`POST /v1/imports/${id}/finish`);
      const losses = lossesOf(plan, holes);
      output.out(`${losses.join("")}Restored ${flags.topic} as ${name}.\n`);
      return losses.length > 0 ? EXIT.failure : EXIT.ok;
    });
  } finally {
    await client.close();
  }
}

/** As HTTP takes them. Those that only Kafka's clients can name have no effect. */
function settingsOf({ durability, replicationFactor, settings }: TopicInfo): object {
  const named = Object.entries(settings)
    .filter(([name]) => TOPIC_SETTINGS.some(({ text }) => text === name));
  return {
    ...Object.fromEntries(named),
    rf: replicationFactor,
    ...durability !== null && { fsync: durabilityText(durability) },
  };
}
