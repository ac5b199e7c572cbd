/**
 * `upgrade` shows the state of an upgrade, and `upgrade finalize` ends it.
 *
 * @module
 */

import type { Command } from "commander";
import type { Cluster, FinalizedUpgrade } from "../../server/protocols/http/api.ts";
import { problemLine } from "../../server/common/problem.ts";
import { upgradeProblems } from "../../server/reports/upgrade_problems.ts";
import { printableJson, printableText } from "../../world/mod.ts";
import {
  type JsonFlag,
  printOk,
  requireConfirmation,
  shellCommand,
  type ShellDeps,
  type YesFlag,
} from "./parts.ts";
import { alignedTable } from "./table.ts";

/** Creates `upgrade` and its subcommand. */
export function upgradeCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "upgrade",
    summary: "Show node versions, or finalize an upgrade.",
    examples: ["upgrade", "upgrade finalize"],
  }).option("--json", "print JSON")
    .clientAction(async (client, flags: JsonFlag) =>
      printUpgrade(deps, await client.http<Cluster>("GET /v1/cluster"), flags)
    )
    .addCommand(finalizeCommand(deps));
}

function printUpgrade({ output }: ShellDeps, cluster: Cluster, { json }: JsonFlag): void {
  const { metadataVersion } = cluster;
  const nodes = cluster.nodes.map(({ build, id, maxMetadataVersion, version }) => (
    { id, version, build, maxMetadataVersion }
  ));
  if (json) return output.out(`${printableJson({ metadataVersion, nodes })}\n`);
  const head = ["node", "version", "build", "max metadata version"];
  const lines = [
    ...alignedTable(head, nodes.map((node) => Object.values(node).map(String)), output),
    `The cluster uses metadata version ${metadataVersion}.`,
    ...upgradeProblems(cluster).map((problem) => `NOTE ${printableText(problemLine(problem))}`),
  ];
  output.out(`${lines.join("\n")}\n`);
}

function finalizeCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "finalize",
    summary: "Enable the new formats. This can't be undone.",
    note: "All nodes must be upgraded and running. Afterwards, a release without these\n" +
      "formats refuses the data.\n" +
      "Prompts for confirmation if standard input is a terminal.",
    examples: ["upgrade finalize", "upgrade"],
  }).option("-y, --yes", "don't prompt for confirmation")
    .clientAction(async (client, { yes }: YesFlag) => {
      const question = "You can't roll back to the previous release afterwards. Finalize?";
      await requireConfirmation(deps, { question, yes });
      const { metadataVersion: now, previousMetadataVersion: before } = await client
        .http<FinalizedUpgrade>("POST /v1/cluster/finalize-upgrade");
      printOk(
        deps.output,
        now === before
          ? ` nothing to finalize: the cluster already uses metadata version ${now}`
          : ` finalized the upgrade from metadata version ${before} to ${now}`,
      );
    });
}
