/**
 * The real implementations of the `World` interfaces: the system clock, randomness, TCP, and
 * logging to stderr or a file. The real disks are in `storage/disk/`. Only tests and process entry
 * points (`cli/` and that of `server/`) may import this module.
 *
 * @module
 */

export { sha256InBackground } from "./background_sha256.ts";
export * from "./clock.ts";
export { readConfigFile } from "./config_file.ts";
export { LazyTimers } from "./lazy_timers.ts";
export { openLibc } from "./libc.ts";
export { IS_NODE, loadNodeFfi } from "./node_ffi.ts";
export * from "./logger.ts";
export * from "./network.ts";
export { TrustedProxies } from "./proxies.ts";
export * from "./random.ts";
export { resolveHost } from "./resolve_host.ts";
export * from "./server_clock.ts";
export { KEEP_ALIVE_MS } from "./socket_connection.ts";
export { readTextOrNull } from "./system_files.ts";
export { TcpNetwork } from "./tcp_network.ts";
export { scratchIn } from "./scratch.ts";
export { sendHttpRequest } from "./http_client.ts";
export * from "./own_executable.ts";
