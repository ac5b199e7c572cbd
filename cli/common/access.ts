/**
 * TLS and authentication options for nodes and for client commands: the flags, their environment
 * variables, and the files that they refer to.
 *
 * @module
 */

import { resolve } from "node:path";
import { type Command, Option } from "commander";
import type { ClientOptions } from "../../client/mod.ts";
import { MAX_PASSWORD_BYTES } from "../../server/common/passwords.ts";
import { type Address, formatAddress } from "../../world/mod.ts";
import { FailureError, systemReason, UsageError } from "./exit.ts";
import { ownerAccessOf } from "./owner_socket.ts";
import { SavedLogin } from "./saved_login.ts";
import { promptSecretAtTerminal } from "./secret.ts";
import type { Output } from "./terminal.ts";

/** The parsed flags. An empty environment variable counts as unset. */
export interface AccessFlags {
  /** A string is the URL of an HTTP proxy. */
  addr?: readonly (Address | string)[];
  tlsCa?: string;
  /**
   * The path of the client's certificate. ⛔ The flag is not named `--tls-cert`. On a node's host,
   * `WALRUS_TLS_CERT` names the node's own certificate, which must not be used to log in.
   */
  clientCert?: string;
  clientKey?: string;
  user?: string;
  passwordFile?: string;
  tokenFile?: string;
  /**
   * From `WALRUS_TOKEN`. It has no flag, because other users of the host can see a process's
   * arguments.
   */
  token?: string;
  /** Data directory of a local node. Overrides the address, TLS and credentials. */
  dataDir?: string;
}

/** The client options for connecting and authenticating to a cluster. */
export type Access = Pick<
  ClientOptions,
  "network" | "password" | "tls" | "token" | "tokenFile" | "user"
>;

/** The flags of each login method. */
const LOGIN_METHODS = [["user", "passwordFile"], ["tokenFile"], ["token"]] as const;

/** Creates the `--tls-ca` option, for nodes and client commands. */
export function tlsCaOption(description: string): Option {
  return new Option("--tls-ca <path>", description).env("WALRUS_TLS_CA");
}

/** Adds the flags that {@link accessOf} reads. */
export function addAccessOptions(command: Command): Command {
  return command
    .addOption(tlsCaOption("use TLS, and trust this CA certificate"))
    .addOption(
      new Option("--client-cert <path>", "client certificate, with --client-key").env(
        "WALRUS_CLIENT_CERT",
      ),
    )
    .addOption(
      new Option("--client-key <path>", "key of the client certificate").env("WALRUS_CLIENT_KEY"),
    )
    .addOption(new Option("--user <name>", "log in as this user").env("WALRUS_USER"))
    .addOption(
      new Option("--password-file <path>", "file with the user or cluster password").env(
        "WALRUS_PASSWORD_FILE",
      ),
    )
    .addOption(
      new Option("--token-file <path>", "file with an OIDC access token").env("WALRUS_TOKEN_FILE"),
    )
    .hook("preAction", selectLoginMethod);
}

/** A login method on the command line overrides the other methods in the environment. */
function selectLoginMethod(command: Command): void {
  command.setOptionValueWithSource("token", Deno.env.get("WALRUS_TOKEN"), "env");
  const isFlag = (key: string) =>
    command.getOptionValueSource(key) === "cli" && command.getOptionValue(key) !== "";
  const others = LOGIN_METHODS.filter((keys) => !keys.some(isFlag));
  if (others.length === LOGIN_METHODS.length) return;
  for (const key of others.flat()) command.setOptionValue(key, undefined);
}

/**
 * Builds the client options from the flags, and reads the files that they refer to.
 *
 * @param promptPassword Called if a user is set without a password file.
 * @throws {FailureError} if a file is unreadable or malformed.
 * @throws {UsageError} if several login methods are set.
 */
export function accessOf(
  flags: AccessFlags,
  promptPassword: (user: string) => string,
): Access {
  if (flags.dataDir) return ownerAccessOf(flags.dataDir);
  if (hasLogin(flags)) return { ...loginOf(flags, promptPassword), ...tlsOf(flags) };
  const saved = savedLoginOf(flags);
  return { ...saved?.exists && { token: () => saved.token() }, ...tlsOf(flags) };
}

/** Whether a user, a password or a token is set. */
export function hasLogin(flags: AccessFlags): boolean {
  return LOGIN_METHODS.flat().some((key) => flags[key]);
}

/**
 * Locates the token that `walrus cli login` has saved for these connection flags. ⛔ Tokens are
 * saved separately for each combination of addresses, CA and client certificate path. So a token
 * is never sent to another server or without TLS, and never overrides the user of another
 * certificate.
 */
export function savedLoginOf(flags: AccessFlags): SavedLogin | null {
  return SavedLogin.of({
    addresses: flags.addr?.map((each) => typeof each === "string" ? each : formatAddress(each))
      .sort(),
    authority: tlsOf(flags).tls?.authority,
    certificate: flags.clientCert ? resolve(flags.clientCert) : null,
  });
}

/**
 * Returns the TLS options. Each connection reads the client certificate again.
 * @throws {FailureError | UsageError}
 */
export function tlsOf({ clientCert, clientKey, tlsCa }: AccessFlags): Pick<Access, "tls"> {
  const tls = tlsCa ? { authority: readPem("--tls-ca", tlsCa) } : null;
  if (!clientCert && !clientKey) return tls ? { tls } : {};
  if (!clientCert || !clientKey) {
    throw new UsageError("--client-cert and --client-key must be set together.");
  }
  const identity = () => ({
    certificate: readPem("--client-cert", clientCert),
    key: readPem("--client-key", clientKey),
  });
  return { tls: { ...tls, identity } };
}

function loginOf(
  flags: AccessFlags,
  promptPassword: (user: string) => string,
): Access {
  if (LOGIN_METHODS.filter((keys) => keys.some((key) => flags[key])).length > 1) {
    throw new UsageError(
      "Several logins are set. Use only one of --token-file (WALRUS_TOKEN_FILE), WALRUS_TOKEN, " +
        "and --user or --password-file (WALRUS_USER, WALRUS_PASSWORD_FILE).",
    );
  }
  const { passwordFile, token, tokenFile, user } = flags;
  if (tokenFile) return { tokenFile };
  if (token) return { token };
  if (passwordFile) {
    return { ...user && { user }, password: readPasswords("--password-file", passwordFile)[0]! };
  }
  return user ? { user, password: promptPassword(user) } : {};
}

/**
 * Returns a function that prompts for a user's password. It throws `FailureError` if stdin is not a
 * terminal.
 */
export function passwordPrompt(output: Pick<Output, "error">): (user: string) => string {
  return (user) => {
    if (Deno.stdin.isTerminal()) return promptSecretAtTerminal(output, `Password for ${user}: `);
    throw new FailureError(`No password for user ${user}: specify --password-file <path>.`);
  };
}

/**
 * Reads one password per line. Senders use the first one; a node accepts any of them.
 * @throws {FailureError}
 */
export function readPasswords(flag: string, path: string): string[] {
  const lines = passwordText(flag, path).split(/\r?\n/).filter((line) => line !== "");
  if (lines.length === 0) {
    throw new FailureError(`${flag} ${path} is empty: expected one password per line.`);
  }
  for (const [i, line] of lines.entries()) {
    if (new TextEncoder().encode(line).length <= MAX_PASSWORD_BYTES) continue;
    throw new FailureError(
      `${flag} ${path}: line ${i + 1} exceeds ${MAX_PASSWORD_BYTES} bytes.`,
    );
  }
  return lines;
}

/** Reads the PEM file that a flag refers to. @throws {FailureError} */
export function readPem(flag: string, path: string): string {
  const text = new TextDecoder().decode(readFile(flag, path));
  if (text.includes("-----BEGIN ")) return text;
  throw new FailureError(`${flag} ${path} is not a PEM file: no -----BEGIN …----- line found.`);
}

/**
 * Rejects invalid UTF-8. Invalid bytes would all decode to U+FFFD, so different passwords could
 * match.
 */
function passwordText(flag: string, path: string): string {
  const bytes = readFile(flag, path);
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    throw new FailureError(`${flag} ${path} is not valid UTF-8.`);
  }
}

function readFile(flag: string, path: string): Uint8Array {
  try {
    return Deno.readFileSync(path);
  } catch (error) {
    const uid = error instanceof Deno.errors.PermissionDenied ? Deno.uid() : null;
    const advice = uid === null ? "" : ` Make it readable for uid ${uid}.`;
    throw new FailureError(`Can't read ${flag} ${path}: ${systemReason(error)}.${advice}`);
  }
}
