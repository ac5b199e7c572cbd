/**
 * Reports the nodes whose startup value of a cluster setting is not in effect, in `check` and in
 * the log.
 *
 * @module
 */

import type { Logger } from "../../world/mod.ts";
import {
  type Change,
  type Metadata,
  type NodeInfo,
  type SettingConflict,
  settingConflictsOf,
  TOPIC_DEFAULTS,
} from "../metadata/mod.ts";
import { type ClusterProblem, listNames, problemLine } from "../common/mod.ts";

/**
 * Describes a conflict. No data is at risk, so it is a note, unless it holds back the cleanup of
 * topics.
 */
export function settingProblem(conflict: SettingConflict): ClusterProblem {
  const { isDynamic, name, nodes, value } = conflict;
  const textOf = (value: string | undefined) =>
    value === "" ? "an empty list" : value ?? "no value";
  const others = listNames(
    nodes.map(({ id, value }) => `node ${id} was started with ${textOf(value)}`),
  );
  const mayFillDisks = !isDynamic &&
    Object.values(TOPIC_DEFAULTS).some((row) => row.name === name && row.safest);
  return {
    severity: mayFillDisks ? "warning" : "note",
    text: `the cluster uses ${textOf(value)} for ${name}, but ${others}`,
    advice: adviceFor(conflict),
  };
}

function adviceFor({ isDynamic }: SettingConflict): string {
  if (isDynamic) {
    return "The dynamic value has precedence. Remove the setting from the nodes' configuration";
  }
  return "Start all expected nodes with the same explicit value, or set it with kafka-configs.sh " +
    "--entity-type brokers --entity-default. A lower retention deletes data";
}

/** Returns a metadata listener that logs each conflict when it appears or changes. */
export function settingConflictLogger(
  { logger, metadata, self }: { logger: Logger; metadata: Pick<Metadata, "state">; self: NodeInfo },
): (change: Change | null) => void {
  let logged: readonly string[] = [];
  return (change) => {
    if (change !== null && change.kind !== "node" && change.kind !== "settings") return;
    // Until this process is registered, it replays conflicts of the past.
    if (metadata.state.nodes.get(self.id)?.nodeEpoch !== self.nodeEpoch) return;
    const lines = settingConflictsOf(metadata.state).map(settingProblem).map(problemLine);
    for (const reason of lines.filter((line) => !logged.includes(line))) {
      logger.log("warn", "a node's startup value of a cluster setting is not in effect", {
        reason,
      });
    }
    logged = lines;
  };
}
