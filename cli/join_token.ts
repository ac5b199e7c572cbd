/**
 * `walrus join-token`: makes a token with which a new node can join, from the data directory of a member.
 *
 * @module
 */

import { join } from "node:path";
import { makeJoinToken } from "../server/cluster/membership/cluster_keys.ts";
import { type Identity, IDENTITY_FILES } from "../server/cluster/membership/identity.ts";
import { FailureError, systemReason } from "./common/mod.ts";

/** How long a token can be used, milliseconds. */
const TOKEN_MS = 30 * 60_000;

/** Makes a token. The node may be running. @throws {FailureError} */
export async function newJoinToken(dataDir: string, nowMs: number = Date.now()): Promise<string> {
  const path = join(dataDir, IDENTITY_FILES.at(-1)!);
  let identity: Partial<Identity>;
  try {
    identity = JSON.parse(await Deno.readTextFile(path));
  } catch (error) {
    throw new FailureError(
      `Can't read ${path}: ${systemReason(error)}. Give the data directory of a node on this ` +
        `machine, and run this as its user, or as root.`,
    );
  }
  if (identity.secret) return makeJoinToken(identity.secret, nowMs + TOKEN_MS);
  throw new FailureError(`The node of ${dataDir} has not joined a cluster yet.`);
}
