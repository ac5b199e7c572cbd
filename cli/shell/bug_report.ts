/**
 * `bug-report`: collects the versions, problems, settings, metrics and recent logs of all nodes in
 * one JSON file.
 *
 * @module
 */

import type { Command } from "commander";
import { ClientError } from "../../client/common/errors.ts";
import type { WalrusClient } from "../../client/mod.ts";
import type { Cluster, LocalNode } from "../../server/protocols/http/api.ts";
import { counted } from "../../world/units.ts";
import { FailureError, systemReason } from "../common/mod.ts";
import { printOk, shellCommand, type ShellDeps } from "./parts.ts";

/** Creates the command. */
export function bugReportCommand(deps: ShellDeps): Command {
  return shellCommand(deps, {
    name: "bug-report",
    summary: "Collect versions, settings, metrics and logs.",
    note: "The report has no passwords, keys or messages. It has addresses, and the names\n" +
      "of topics, groups and users. It requires the alter ACL on the cluster.",
    examples: ["bug-report", "bug-report --output - | gzip > report.json.gz"],
  }).option("-o, --output <path>", "file, or - for stdout (default: a new file)")
    .clientAction(async (client, flags: { output?: string }) => {
      const report = await collect(client, deps);
      const text = `${JSON.stringify(report, null, 2)}\n`;
      const path = flags.output ?? `walrus-report-${report.time.replace(/[-:]|\.\d+/g, "")}.json`;
      if (path === "-") return deps.output.out(text);
      await Deno.writeTextFile(path, text, { mode: 0o600 }).catch((error) => {
        throw new FailureError(
          `Can't write ${path}: ${systemReason(error)}. Choose another file with --output.`,
        );
      });
      const nodes = counted(report.nodes.filter((node) => !("error" in node)).length, "node");
      printOk(deps.output, ` wrote the report of ${nodes} to ${path}. Read it before you share it`);
    });
}

/**
 * Only the queried node must respond, because reports come from broken clusters. Other failures are
 * recorded.
 */
async function collect(client: WalrusClient, deps: ShellDeps) {
  const recordFailure = (part: string) => (error: unknown) => {
    if (!(error instanceof ClientError)) throw error;
    deps.warn(`the report lacks ${part}: ${error.message}`);
    return { error: error.message };
  };
  const diagnosticsOf = (id: number) => client.http<object>(`GET /v1/nodes/${id}/diagnostics`);
  const local = await client.http<LocalNode>("GET /v1/node");
  const nodes = [{ id: local.id, ...await diagnosticsOf(local.id) }];
  const check = await client.http<Cluster>("GET /v1/cluster").catch(recordFailure("the check"));
  for (const { id } of "nodes" in check ? check.nodes : []) {
    if (id === local.id) continue;
    nodes.push({ id, ...await diagnosticsOf(id).catch(recordFailure(`node ${id}`)) });
  }
  nodes.sort((a, b) => a.id - b.id);
  return { time: new Date().toISOString(), check, nodes };
}
