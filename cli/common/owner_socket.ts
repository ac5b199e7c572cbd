/**
 * The Unix socket in a node's data directory, which commands with `--data-dir` use to connect to
 * that node.
 *
 * ⛔ Send the owner token only to this socket. Any local user can listen on a TCP port, but
 * listening here requires write access to the directory.
 *
 * @module
 */

import { join } from "node:path";
import type { ClientOptions } from "../../client/mod.ts";
import { type Address, NetworkError } from "../../world/mod.ts";
import type { UnixListener } from "../../world/real/unix_socket.ts";
import { systemReason } from "./exit.ts";
import { readOwnerToken } from "./owner_token.ts";

/** Name of the socket in the data directory. */
export const OWNER_SOCKET_NAME = "owner.sock";

/**
 * Placeholder for the socket where a client requires an address. Nodes accept its host in HTTP
 * requests.
 */
export const OWNER_SOCKET_ADDRESS: Readonly<Address> = { host: "localhost", port: 0 };

/**
 * Creates the socket. The caller must hold the directory lock.
 * @throws runtime errors unchanged.
 */
export async function listenOnOwnerSocket(dataDir: string): Promise<UnixListener> {
  const { listenOnUnixSocket } = await import("../../world/real/unix_socket.ts");
  return await listenOnUnixSocket(join(dataDir, OWNER_SOCKET_NAME));
}

/**
 * Returns client options for superuser access to the directory's node. They override the client's
 * address.
 *
 * @throws {FailureError} if the token can't be read.
 */
export function ownerAccessOf(dataDir: string): Pick<ClientOptions, "network" | "password"> {
  const path = join(dataDir, OWNER_SOCKET_NAME);
  const connect = async () => {
    const { connectToUnixSocket } = await import("../../world/real/unix_socket.ts");
    try {
      return await connectToUnixSocket(path);
    } catch (error) {
      const advice = `Is the node for ${dataDir} running on this host?`;
      throw new NetworkError(
        "Other",
        `Can't connect to ${path}: ${systemReason(error)}. ${advice}`,
      );
    }
  };
  return { password: readOwnerToken(dataDir), network: { connect } };
}
