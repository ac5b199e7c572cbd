/**
 * The token in a node's data directory. Whoever can read the directory has full access at that node: so the first user
 * can be made there, and nobody is locked out for good.
 *
 * @module
 */

import { join } from "node:path";
import { FailureError, systemReason } from "./exit.ts";

const FILE_NAME = "owner.token";
const TOKEN_BYTES = 32;
const FILE_BYTES_MAX = 1024;

/** Replaces the token. Only the node's own user can read it. Called at each start. */
export function writeOwnerToken(dataDir: string): string {
  const token = crypto.getRandomValues(new Uint8Array(TOKEN_BYTES)).toHex();
  const path = join(dataDir, FILE_NAME);
  // ⛔ The mode counts only for a new file.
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
  const path = join(dataDir, FILE_NAME);
  try {
    return readRegularFile(path).trim();
  } catch (error) {
    const hint = error instanceof Deno.errors.PermissionDenied
      ? "Run this as root, or as the node's own user."
      : "Give the data directory of a running node on this machine.";
    throw new FailureError(
      `Can't read ${path}, which a node writes when it starts: ${systemReason(error)}. ${hint}`,
    );
  }
}

/** Follows no link: root may run this, and the node's user could point the name at a file that only root may read. */
function readRegularFile(path: string): string {
  const named = Deno.lstatSync(path);
  if (!named.isFile) throw new Error("it is not a regular file");
  using file = Deno.openSync(path);
  const { dev, ino } = file.statSync();
  if (dev !== named.dev || ino !== named.ino) throw new Error("it was replaced just now");
  const bytes = new Uint8Array(FILE_BYTES_MAX);
  return new TextDecoder().decode(bytes.subarray(0, file.readSync(bytes) ?? 0));
}
