/**
 * `login` and `logout`: single sign-on for a terminal. The interactive shell lacks them, because it
 * keeps its client.
 *
 * @module
 */

import type { Command } from "commander";
import { parseEndpoints } from "../../client/transport/addresses.ts";
import type { WalrusClient } from "../../client/mod.ts";
import type { Session } from "../../server/protocols/http/api.ts";
import { isLoopback, printableText } from "../../world/mod.ts";
import {
  type Access,
  type AccessFlags,
  FailureError,
  hasLogin,
  readPem,
  type SavedLogin,
  savedLoginOf,
  tlsOf,
  UsageError,
} from "../common/mod.ts";
import { printOk, shellCommand, type ShellDeps } from "./parts.ts";

const LOGIN_NOTE = `Later commands use the login if they have the same --addr and TLS flags, and
no user, password or token.

Environment of all commands: WALRUS_ADDR, WALRUS_TLS_CA, WALRUS_CLIENT_CERT,
WALRUS_CLIENT_KEY, WALRUS_USER, WALRUS_PASSWORD_FILE, WALRUS_TOKEN_FILE,
WALRUS_TOKEN (the token itself).`;

/** Dependencies of `login` and `logout`. */
export interface LoginDeps extends ShellDeps {
  flags(): AccessFlags;
  connect(access: Access): Promise<WalrusClient>;
}

/** Creates the `login` command. */
export function loginCommand(deps: LoginDeps): Command {
  return shellCommand(deps, {
    name: "login",
    summary: "Log in with single sign-on; logout ends it.",
    note: LOGIN_NOTE,
    examples: ["login", "--addr db1:8080 --tls-ca ca.crt login --issuer-ca company.crt"],
  }).option("--issuer-ca <path>", "also trust this CA certificate for the provider")
    .action(({ issuerCa }) => logIn(deps, issuerCa && readPem("--issuer-ca", issuerCa)));
}

/** Creates the `logout` command. */
export function logoutCommand(deps: LoginDeps): Command {
  return shellCommand(deps, {
    name: "logout",
    summary: "Delete the saved login, and revoke it at the provider.",
    examples: ["logout", "--addr db1:8080 --tls-ca ca.crt logout"],
  }).action(async () => {
    const saved = mustLocateLogin(deps.flags());
    if (!saved.exists) {
      throw new FailureError(
        "No login is saved: specify the same --addr and TLS flags as for login.",
      );
    }
    const problem = await saved.delete();
    if (problem) deps.warn(`The login was deleted, but not revoked. ${problem}`);
    printOk(deps.output);
  });
}

async function logIn(deps: LoginDeps, authorities: string | undefined): Promise<void> {
  const flags = deps.flags();
  const saved = mustLocateLogin(flags);
  const transport = tlsOf(flags);
  const sessionOf = async (login: Access) => {
    await using client = await deps.connect({ ...transport, ...login });
    return await client.http<Session>("GET /v1/session");
  };
  const { deviceFlow } = await sessionOf({});
  if (!deviceFlow) {
    throw new FailureError(
      "The cluster has no single sign-on for the CLI: start its nodes with --oidc-cli-client-id.",
    );
  }
  const isProtected = flags.addr !== undefined && parseEndpoints(flags.addr)
    .every(({ address, url }) => url?.protocol === "https:" || isLoopback(address.host));
  if (!transport.tls && !isProtected) {
    deps.warn("Without --tls-ca, tokens are sent in clear text.");
  }
  const say = (line: string) => deps.output.error(`${printableText(line)}\n`);
  say(`Logging in at ${deviceFlow.issuer} with the client ${deviceFlow.clientId}.`);
  const { authorize } = await import("../common/device_flow.ts");
  const { RealClock } = await import("../../world/real/clock.ts");
  const show = (page: string, code: string) => say(`Open ${page} and confirm the code ${code}`);
  const login = await authorize(deviceFlow, { authorities, clock: new RealClock(), show });
  // Save only a token that the cluster accepts.
  const { expiresAt, user } = await sessionOf({ token: login.accessToken });
  await saved.save(login);
  printOk(deps.output, printableText(` logged in as ${user}`));
  if (!login.refreshToken) {
    deps.warn(
      `The login ends at ${expiresAt}. For a refresh token, add offline_access to --oidc-scopes.`,
    );
  }
  if (hasLogin(flags)) deps.warn("A user, password or token is set, and overrides this login.");
}

function mustLocateLogin(flags: AccessFlags): SavedLogin {
  if (flags.dataDir) throw new UsageError("--data-dir needs no login: specify --addr instead.");
  const saved = savedLoginOf(flags);
  if (saved !== null) return saved;
  throw new FailureError("There is no directory for logins: set HOME or XDG_STATE_HOME.");
}
