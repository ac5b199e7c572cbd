/**
 * Metadata versions, as Kafka's `metadata.version` (KIP-778). One number decides which formats a
 * cluster writes: in Raft, on disk, in the bucket and between nodes. An operator raises it by
 * finalizing an upgrade. Until then, the last release can read everything. See
 * docs/internals/metadata.md for rules UP1 to UP5.
 *
 * @module
 */

import { EXACT_ACLS_FORMAT, RejectedError } from "../common/mod.ts";
import { METADATA_FORMAT_MIN, type NodeInfo, validateFormat } from "./command.ts";
import { retainPublicAcls, upgradeAcls } from "./users/acl_formats.ts";
import type { MirrorInfo } from "./mirror/mirror_info.ts";
import type { Change } from "./outcome.ts";
import type { TopicInfo } from "./partition_info.ts";
import { promoteAcls } from "./mirror/mirror_acls_v3.ts";
import type { UserTable } from "./users/users.ts";

/** The part of the metadata state that versions depend on. */
export interface VersionedState {
  readonly nodes: ReadonlyMap<number, NodeInfo>;
  readonly declaredLost: ReadonlySet<number>;
  readonly users: UserTable;
  readonly topics: ReadonlyMap<string, TopicInfo>;
  readonly mirrors: ReadonlyMap<string, MirrorInfo>;
  format: number;
}

/** Returns the newest metadata version that a node supported at its last start. */
export function formatMaxOf(node: NodeInfo): number {
  return node.build?.formatMax ?? METADATA_FORMAT_MIN;
}

/**
 * Rejects the use of a feature until the cluster's upgrade is finalized, because the feature writes
 * a format that the previous release cannot read (rule UP1).
 *
 * @param feature `name` is the subject of the error message. `format` is the metadata version that
 * introduced it.
 * @throws {RejectedError} until the upgrade is finalized.
 */
export function requireFormat(
  state: Pick<VersionedState, "format">,
  feature: { name: string; format: number },
): void {
  if (state.format >= feature.format) return;
  throw new RejectedError(
    `${feature.name} needs metadata version ${feature.format}, but the cluster uses ${state.format}. ` +
      "Upgrade all nodes, then run: walrus cli upgrade finalize",
  );
}

/**
 * Returns an error message if a node's build is too old for the cluster's metadata version, or else
 * `null`. Such a node must not be admitted (rule UP3). It would appear live and be assigned
 * segments, but it can't apply metadata, and so would accept no appends.
 */
export function tooOldText(
  { nodeId, version }: { nodeId: number; version: number },
  metadataFormat: number,
): string | null {
  if (version >= metadataFormat) return null;
  return `node ${nodeId} supports metadata up to version ${version}, but the cluster ` +
    `uses metadata version ${metadataFormat}: upgrade node ${nodeId}`;
}

/**
 * Returns the nodes whose build doesn't support a metadata version. It omits those that an operator
 * has declared lost: they can't be upgraded, and removing them may itself need the new version. If
 * one returns with its old build, the others reject it (rule UP3).
 */
export function nodesWithout(state: VersionedState, format: number): NodeInfo[] {
  return [...state.nodes.values()].filter((node) =>
    formatMaxOf(node) < format && !state.declaredLost.has(node.id)
  );
}

/**
 * Applies `raiseFormat`. Returns the rejection reason, or `null`.
 *
 * The command finalizes an upgrade, so every node must support the new metadata version (rule UP2).
 * This is checked when the command is applied, because a node may restart with an older build while
 * the command is in flight.
 *
 * @throws {MalformedError} if the command succeeds on other nodes, and this build doesn't support
 * the version.
 */
export function raiseFormat(
  state: VersionedState,
  format: number,
  changes: Change[],
): string | null {
  if (format <= state.format) return null;
  const older = nodesWithout(state, format);
  if (older.length > 0) {
    const names = older.map(({ id }) => `node ${id}`).join(", ");
    return `metadata version ${format} is not supported by ${names}: upgrade or remove each of them first`;
  }
  convertState(state, validateFormat(format, "log"), changes);
  // The new version may have additional registration fields, so nodes may need to register again.
  for (const id of state.nodes.keys()) changes.push({ kind: "node", id });
  return null;
}

/**
 * UP5. Raises restored state to the oldest version that this build runs. The last release can then
 * still run it.
 */
export function raiseRestoredFormat(state: VersionedState): void {
  convertState(state, Math.max(state.format, METADATA_FORMAT_MIN), []);
}

/** ⛔ Every principal has the same rights afterwards. */
function convertState(state: VersionedState, format: number, changes: Change[]): void {
  const previous = state.format;
  state.format = format;
  if (previous < EXACT_ACLS_FORMAT && format >= EXACT_ACLS_FORMAT) {
    upgradeAcls(state, changes);
    for (const mirror of state.mirrors.values()) {
      if (!mirror.isPromoted) promoteAcls(state, { mirror, names: [...mirror.promoted.keys()] });
    }
    retainPublicAcls(state.users, changes);
  }
}
