/**
 * TLS, users and passwords, for commands that connect to a cluster and for nodes: flags, environment variables, and the
 * files that they name.
 *
 * @module
 */

import { type Command, Option } from "commander";
import type { ClientOptions } from "../../client/mod.ts";
import { MAX_PASSWORD_BYTES } from "../../server/common/passwords.ts";
import { FailureError, systemReason } from "./exit.ts";
import { ownerAccessOf } from "./owner_socket.ts";
import { promptSecretAtTerminal } from "./secret.ts";
import type { Output } from "./terminal.ts";

/** The flags as the parser returns them. An empty environment variable counts as unset. */
export interface AccessFlags {
  tlsCa?: string;
  user?: string;
  passwordFile?: string;
  /** Data directory of the node that is asked. It replaces the address, TLS and the login. */
  dataDir?: string;
}

/** The client options that give access to a cluster. */
export type Access = Pick<ClientOptions, "network" | "password" | "tls" | "user">;

/** Makes `--tls-ca`, for nodes and for commands that connect to nodes. */
export function tlsCaOption(description: string): Option {
  return new Option("--tls-ca <path>", description).env("WALRUS_TLS_CA");
}

/** Makes `--password-file`, for nodes and for commands that connect to nodes. */
export function passwordFileOption(description: string): Option {
  return new Option("--password-file <path>", description).env("WALRUS_PASSWORD_FILE");
}

/** Adds the flags that {@link accessOf} reads. */
export function addAccessOptions(command: Command): Command {
  return command
    .addOption(tlsCaOption("use TLS, and trust nodes of this CA"))
    .addOption(new Option("--user <name>", "log in as this user").env("WALRUS_USER"))
    .addOption(passwordFileOption("file with the user's password, or the cluster's"));
}

/**
 * Reads the files that the flags name.
 *
 * @param promptPassword Called for a user without a password file.
 * @throws {FailureError} if a file can't be read, or has the wrong format.
 */
export function accessOf(
  { dataDir, tlsCa, ...login }: AccessFlags,
  promptPassword: (user: string) => string,
): Access {
  if (dataDir) return ownerAccessOf(dataDir);
  return {
    ...loginOf(login, promptPassword),
    ...tlsCa && { tls: { authority: readPem("--tls-ca", tlsCa) } },
  };
}

function loginOf(
  { passwordFile, user }: Pick<AccessFlags, "passwordFile" | "user">,
  promptPassword: (user: string) => string,
): Pick<Access, "password" | "user"> {
  if (passwordFile) return { ...user && { user }, password: readPasswords(passwordFile)[0]! };
  return user ? { user, password: promptPassword(user) } : {};
}

/** Asks for a user's password, if standard input is a terminal. @throws {FailureError} otherwise. */
export function passwordPrompt(output: Pick<Output, "error">): (user: string) => string {
  return (user) => {
    if (Deno.stdin.isTerminal()) return promptSecretAtTerminal(output, `Password of ${user}: `);
    throw new FailureError(`The password of ${user} is missing: give --password-file <path>.`);
  };
}

/** Reads one password per line. A node or client sends the first one; a node accepts any of them. @throws {FailureError} */
export function readPasswords(path: string): string[] {
  const lines = passwordText(path).split(/\r?\n/).filter((line) => line !== "");
  if (lines.length === 0) {
    throw new FailureError(`--password-file ${path} is empty: write one password per line.`);
  }
  for (const [i, line] of lines.entries()) {
    if (new TextEncoder().encode(line).length <= MAX_PASSWORD_BYTES) continue;
    throw new FailureError(
      `--password-file ${path}: line ${i + 1} has more than ${MAX_PASSWORD_BYTES} bytes.`,
    );
  }
  return lines;
}

/** Reads the PEM file that a flag names. @throws {FailureError} */
export function readPem(flag: string, path: string): string {
  const text = new TextDecoder().decode(readFile(flag, path));
  if (text.includes("-----BEGIN ")) return text;
  throw new FailureError(`${flag} ${path} is not a PEM file: it has no line -----BEGIN …-----.`);
}

/** Refuses bytes that are not UTF-8. They would all decode to the same character, so that wrong passwords would match. */
function passwordText(path: string): string {
  const bytes = readFile("--password-file", path);
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    throw new FailureError(`--password-file ${path} is not text in UTF-8.`);
  }
}

function readFile(flag: string, path: string): Uint8Array {
  try {
    return Deno.readFileSync(path);
  } catch (error) {
    throw new FailureError(`Can't read ${flag} ${path}: ${systemReason(error)}.`);
  }
}
