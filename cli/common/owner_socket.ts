/**
 * The Unix socket in a node's data directory, through which `--data-dir` reaches that node.
 *
 * ⛔ The owner token is sent to this socket only. Any local user can listen on a TCP port, but only who may write to the
 * directory can listen here.
 *
 * @module
 */

import { join } from "node:path";
import type { ClientOptions } from "../../client/mod.ts";
import { type Address, NetworkError } from "../../world/mod.ts";
import type { UnixListener } from "../../world/real/unix_socket.ts";
import { systemReason } from "./exit.ts";
import { readOwnerToken } from "./owner_token.ts";

const FILE_NAME = "owner.sock";

/** Stands for the socket where a client needs an address. Nodes accept its host in HTTP requests. */
export const OWNER_SOCKET_ADDRESS: Readonly<Address> = { host: "localhost", port: 0 };

/** Creates the socket. Call it while the directory is locked. @throws the runtime's errors. */
export async function listenOnOwnerSocket(dataDir: string): Promise<UnixListener> {
  const { listenOnUnixSocket } = await import("../../world/real/unix_socket.ts");
  return await listenOnUnixSocket(join(dataDir, FILE_NAME));
}

/** Whether a node has created its socket in the directory. */
export function hasOwnerSocket(dataDir: string): boolean {
  try {
    Deno.lstatSync(join(dataDir, FILE_NAME));
    return true;
  } catch {
    return false;
  }
}

/**
 * Returns client options with full access at the directory's node. They lead there, whatever address the client has.
 *
 * @throws {FailureError} if the token can't be read.
 */
export function ownerAccessOf(dataDir: string): Pick<ClientOptions, "network" | "password"> {
  const path = join(dataDir, FILE_NAME);
  const connect = async () => {
    const { connectToUnixSocket } = await import("../../world/real/unix_socket.ts");
    try {
      return await connectToUnixSocket(path);
    } catch (error) {
      const advice = `Is the node of ${dataDir} running on this machine?`;
      throw new NetworkError(
        "Other",
        `Can't connect to ${path}: ${systemReason(error)}. ${advice}`,
      );
    }
  };
  return { password: readOwnerToken(dataDir), network: { connect } };
}
