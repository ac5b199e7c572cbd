/**
 * The owner token in a node's data directory. Anyone who can read it has superuser access to that
 * node. This lets an operator create the first user, and recover from a lockout.
 *
 * @module
 */

import { join } from "node:path";
import { FailureError, systemReason } from "./exit.ts";

/** The name of the token's file in the data directory. */
export const OWNER_TOKEN_NAME = "owner.token";
const TOKEN_BYTES = 32;
const FILE_BYTES_MAX = 1024;

/** Writes a new token, readable only by the node's OS user. Called at each startup. */
export function writeOwnerToken(dataDir: string): string {
  const token = crypto.getRandomValues(new Uint8Array(TOKEN_BYTES)).toHex();
  const path = join(dataDir, OWNER_TOKEN_NAME);
  // ⛔ Remove the old file first, because `mode` applies only to a new file.
  try {
    Deno.removeSync(path);
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
  Deno.writeTextFileSync(path, `${token}\n`, { mode: 0o600, createNew: true });
  return token;
}

/** Reads the token of a running node. @throws {FailureError} */
export function readOwnerToken(dataDir: string): string {
  const path = join(dataDir, OWNER_TOKEN_NAME);
  try {
    return readRegularFile(path).trim();
  } catch (error) {
    const hint = error instanceof Deno.errors.PermissionDenied
      ? "Run this command as root or as the node's OS user."
      : "Specify the data directory of a node that is running on this host.";
    throw new FailureError(
      `Can't read the owner token ${path}: ${systemReason(error)}. ${hint}`,
    );
  }
}

/**
 * Reads a file without following symlinks. The caller may be root, and the node's OS user could
 * replace the token with a link to a file that only root can read.
 */
function readRegularFile(path: string): string {
  const pathStat = Deno.lstatSync(path);
  if (!pathStat.isFile) throw new Error("not a regular file");
  using file = Deno.openSync(path);
  const { dev, ino } = file.statSync();
  if (dev !== pathStat.dev || ino !== pathStat.ino) {
    throw new Error("the file was replaced concurrently");
  }
  const bytes = new Uint8Array(FILE_BYTES_MAX);
  return new TextDecoder().decode(bytes.subarray(0, file.readSync(bytes) ?? 0));
}
