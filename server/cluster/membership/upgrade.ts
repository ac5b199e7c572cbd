/**
 * Finalizes an upgrade at an operator's request. See `metadata/versions.ts`.
 *
 * @module
 */

import type { Logger } from "../../../world/mod.ts";
import { RejectedError } from "../../common/mod.ts";
import { formatMaxOf, type Metadata } from "../../metadata/mod.ts";

/**
 * The cluster's metadata version before and after the request. They are equal if there was nothing
 * to finalize.
 */
export interface FinalizedUpgrade {
  previousMetadataVersion: number;
  metadataVersion: number;
}

/** Dependencies of {@link finalizeUpgrade}. */
export interface UpgradeDeps {
  metadata: Pick<Metadata, "propose" | "refresh" | "state">;
  isLive: (node: number) => boolean;
  logger: Logger;
}

/**
 * Raises the metadata version to the newest one that any node supports. Idempotent.
 *
 * @throws {RejectedError} if a node doesn't support that version, or is down and not declared lost.
 */
export async function finalizeUpgrade(
  { isLive, logger, metadata }: UpgradeDeps,
): Promise<FinalizedUpgrade> {
  await metadata.refresh();
  const { declaredLost, format: previous, nodes } = metadata.state;
  const format = Math.max(previous, ...nodes.values().map(formatMaxOf));
  if (format > previous) {
    // Don't finalize while a node is down: the new release may have crashed it, or it may be in the
    // middle of a downgrade. Nodes that an operator has declared lost are exempt. Removing them may
    // first require a salvage (a rewrite of damaged segments), which needs the new metadata
    // version.
    const down = nodes.keys().find((id) => !isLive(id) && !declaredLost.has(id));
    if (down !== undefined) {
      throw new RejectedError(`node ${down} is down: start or remove it before you finalize`);
    }
    await metadata.propose({ kind: "raiseFormat", format });
    logger.log("info", "finalized the upgrade; a rollback is no longer possible", {
      metadataVersion: format,
    });
  }
  return { previousMetadataVersion: previous, metadataVersion: format };
}
