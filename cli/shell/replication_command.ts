/**
 * `topics replication`: shows or changes a topic's replication factor.
 *
 * @module
 */

import type { Command } from "commander";
import { REPLICATION_FACTOR_MAX } from "../../server/common/config.ts";
import type { Replication, TopicDetails } from "../../server/protocols/http/api.ts";
import { printableJson } from "../../world/mod.ts";
import { integerBetween } from "../common/mod.ts";
import {
  ifUnchanged,
  type JsonFlag,
  printOk,
  requireConfirmation,
  shellCommand,
  type ShellDeps,
  topicName,
  type YesFlag,
} from "./parts.ts";
import { apiPath } from "../../client/common/api_path.ts";

/** Creates the `replication` subcommand. */
export function replicationCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "replication",
    summary: "Show or change a topic's replication factor.",
    note: "Replicas are added or removed in the background. Omit the factor to see the\n" +
      "progress. Setting a factor also clears any manual partition assignments.",
    examples: ["topics replication logs", "topics replication logs 3"],
  }).argument("<topic>", "", topicName)
    .argument("[factor]", "new replication factor", integerBetween(1, REPLICATION_FACTOR_MAX))
    .option("--json", "print JSON")
    .option("-y, --yes", "don't prompt before lowering the factor")
    .clientAction(
      async (client, topic: string, factor: number | undefined, flags: JsonFlag & YesFlag) => {
        const path = apiPath(["topics", topic, "replication"]);
        const shown = await client.http<TopicDetails>(`GET ${apiPath(["topics", topic])}`);
        let status = await client.http<Replication>(`GET ${path}`);
        if (factor !== undefined) {
          const question =
            `Lower the replication factor of ${topic} from ${status.replicationFactor} ` +
            `to ${factor} and delete the excess replicas?`;
          const yes = flags.yes || factor >= status.replicationFactor;
          await requireConfirmation(deps, { question, yes });
          await client.http(`PUT ${path}`, { replicationFactor: factor }, ifUnchanged(shown));
          status = await client.http<Replication>(`GET ${path}`);
        }
        if (flags.json) deps.output.out(`${printableJson(status)}\n`);
        else if (factor === undefined) deps.output.out(`${replicationText(status)}\n`);
        else printOk(deps.output, ` ${replicationText(status)}`);
      },
    );
}

function replicationText(status: Replication): string {
  const { assignedPartitions, partitionsInProgress, replicationFactor, segmentsToCopy } = status;
  return [
    `replication factor: ${replicationFactor}`,
    ...assignedPartitions > 0 ? [`assigned partitions: ${assignedPartitions}`] : [],
    `partitions in progress: ${partitionsInProgress}`,
    ...segmentsToCopy > 0 ? [`segments to replicate: ${segmentsToCopy}`] : [],
  ].join(", ");
}
