/**
 * Records that the cluster has a password, so that its backup knows. The mark is an entry of the
 * cluster-wide dynamic settings.
 *
 * @module
 */

import { ALL_NODES } from "../cluster_settings.ts";
import type { Command } from "../command.ts";
import type { MetadataState } from "../state.ts";

const MARK = { "cluster.password": "required" } as const;
/** The releases that don't write the mark. */
const UNMARKED_RELEASES = /^0\.[0-6]\./;

/** Whether the nodes last ran with a cluster password. */
export function hasClusterPassword({ nodeSettings }: Pick<MetadataState, "nodeSettings">): boolean {
  return "cluster.password" in (nodeSettings.get(ALL_NODES) ?? {});
}

/** Whether a cluster without the mark is known to have no password. */
export function recordsPassword({ nodes }: Pick<MetadataState, "nodes">): boolean {
  return nodes.values().every(({ build }) => !!build && !UNMARKED_RELEASES.test(build.version));
}

/** Returns the command that sets or removes the mark. */
export function passwordMarkCommand({ hasPassword }: { hasPassword: boolean }): Command {
  const [before, settings] = hasPassword ? [{}, MARK] : [MARK, {}];
  return { kind: "configureNodes", node: ALL_NODES, before, settings };
}
