/**
 * Unix domain sockets (unix(7)), as a {@link Listener} and as {@link Connection}s.
 *
 * @module
 */

import { basename, dirname } from "node:path";
import type { Connection, Listener } from "../network.ts";
import { PinnedDirectory } from "./pinned_path.ts";
import { RuntimeConnection, RuntimeListener } from "./tcp_network.ts";

/**
 * Maximum length of a socket path, in bytes. `sun_path` has 104 on macOS and 108 on Linux,
 * including the NUL.
 */
const PATH_BYTES_MAX = 103;

/** A listener that deletes its socket file when it is disposed. */
export interface UnixListener extends Listener, AsyncDisposable {}

/**
 * Listens on a socket that only the current user can connect to. Replaces any file at that path.
 *
 * @throws the runtime's errors, for example if the file system does not support sockets.
 */
export async function listenOnUnixSocket(path: string): Promise<UnixListener> {
  await using cleanup = new AsyncDisposableStack();
  const short = cleanup.use(await shortPathOf(path));
  await remove(path);
  const socket = Deno.listen({ transport: "unix", path: short.path });
  const listener = new RuntimeListener(socket, { host: "unix", port: 0 });
  // On close, the runtime deletes the socket by its short path, so that path must still be valid
  // then.
  cleanup.defer(async () => {
    listener.close();
    await remove(path).catch(() => {});
  });
  await Deno.chmod(path, 0o600);
  const resources = cleanup.move();
  return Object.assign(listener, { [Symbol.asyncDispose]: () => resources.disposeAsync() });
}

/** Connects to a socket. @throws the runtime's errors. */
export async function connectToUnixSocket(path: string): Promise<Connection> {
  await using short = await shortPathOf(path);
  return new RuntimeConnection(await Deno.connect({ transport: "unix", path: short.path }));
}

/**
 * Shortens a long path by referring to its directory through a file descriptor. This works only on
 * Linux.
 */
async function shortPathOf(path: string): Promise<{ path: string } & AsyncDisposable> {
  const isShort = new TextEncoder().encode(path).length <= PATH_BYTES_MAX;
  const directory = isShort ? null : await PinnedDirectory.openRoot(dirname(path));
  return {
    path: directory?.pathOf(basename(path)) ?? path,
    [Symbol.asyncDispose]: async () => await directory?.[Symbol.asyncDispose](),
  };
}

async function remove(path: string): Promise<void> {
  try {
    await Deno.remove(path);
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
}
