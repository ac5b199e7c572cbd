/**
 * `walrus join-token`: creates a join token for a new node from the data directory of a cluster
 * member.
 *
 * @module
 */

import { join } from "node:path";
import { makeJoinToken } from "../../server/cluster/membership/cluster_keys.ts";
import { type Identity, IDENTITY_FILES } from "../../server/cluster/membership/identity.ts";
import { FailureError, systemReason } from "../common/mod.ts";

/** Validity period of a token, in milliseconds. */
const TOKEN_TTL_MS = 30 * 60_000;

/**
 * The tokens of one second are equal, and each admits only one node. So this holds a lock until
 * that second is over. @throws {FailureError}
 */
export async function newUniqueJoinToken(dataDir: string): Promise<string> {
  using file = await Deno.open(join(dataDir, IDENTITY_FILES[0]!)).catch(() => null);
  await file?.lock(true);
  const nowMs = Date.now();
  const token = await newJoinToken(dataDir, nowMs);
  await new Promise((resolve) => setTimeout(resolve, 1010 - nowMs % 1000));
  return token;
}

/** Creates a join token. The node may be running. @throws {FailureError} */
export async function newJoinToken(dataDir: string, nowMs: number = Date.now()): Promise<string> {
  const path = join(dataDir, IDENTITY_FILES.at(-1)!);
  let identity: Partial<Identity>;
  try {
    identity = JSON.parse(await Deno.readTextFile(path));
  } catch (error) {
    throw new FailureError(
      `Can't read ${path}: ${systemReason(error)}. Specify the data directory of a node on this ` +
        `host, and run this command as root or as the node's OS user.`,
    );
  }
  if (identity.secret) return makeJoinToken(identity.secret, nowMs + TOKEN_TTL_MS);
  throw new FailureError(`The node in ${dataDir} has not joined a cluster yet.`);
}
