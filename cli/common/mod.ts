/**
 * Code shared by all commands: exit codes, flag parsers, terminal I/O and parser setup. Uses
 * `client/` and `server/`.
 *
 * @module
 */

export * from "./access.ts";
export * from "./default_data_dir.ts";
export * from "./exit.ts";
export * from "./flag_values.ts";
export * from "./nearest.ts";
export * from "./owner_socket.ts";
export * from "./owner_token.ts";
export * from "./parser.ts";
export * from "./saved_login.ts";
export * from "./secret.ts";
export * from "./state_directory.ts";
export * from "./terminal.ts";
export * from "./times.ts";
