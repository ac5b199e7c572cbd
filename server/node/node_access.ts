/**
 * Connects authentication and quotas to a node's metadata, configuration and peers.
 *
 * @module
 */

import { assert, isLoopback, type Logger } from "../../world/mod.ts";
import { AccessControl, type AccessControlDeps, AuditLog } from "../auth/mod.ts";
import type { TokenVerifier } from "../auth/oidc/mod.ts";
import {
  type BackgroundJobs,
  LoginThrottle,
  type NodeConfig,
  Passwords,
  type SettingValues,
  UnavailableError,
} from "../common/mod.ts";
import {
  type Change,
  type Command,
  endSession,
  hasClusterPassword,
  hasLogins,
  LOGIN_SOURCES,
  type Metadata,
  type MetadataState,
  newUserSecret,
  passwordMarkCommand,
  publicAclsOf,
} from "../metadata/mod.ts";
import { QUOTA_RPC, StorageQuotas, UserQuotas } from "../quotas/mod.ts";
import type { Peers } from "../rpc/mod.ts";
import type { NodeWorld } from "./types.ts";
import type { CertificateLogins } from "../auth/certificate_logins.ts";

/** Interval between attempts to record logins in metadata, in milliseconds. */
const ENABLE_MS = 1000;

/** Dependencies of {@link NodeAccess}. */
export interface NodeAccessDeps
  extends Pick<AccessControlDeps, "areUsersKnown" | "broker" | "isRemoved" | "mayHaveUsers"> {
  readonly config: NodeConfig;
  readonly world: NodeWorld;
  readonly logger: Logger;
  readonly jobs: BackgroundJobs;
  readonly state: () => MetadataState;
  readonly peers: () => Peers | null;
  readonly clusterSecret: () => string;
}

/** A fact that metadata must have, and the background job that proposes it. */
interface LoginRecord {
  readonly name: string;
  readonly impact: string;
  readonly isDone: () => boolean;
  readonly command: () => Command;
}

/** Owns the components that authenticate and throttle clients. The node creates it first. */
export class NodeAccess {
  readonly control: AccessControl;
  readonly passwords: Passwords;
  readonly loginThrottle: LoginThrottle;
  readonly storageQuotas: StorageQuotas;
  readonly userQuotas: UserQuotas;
  readonly #deps: NodeAccessDeps;
  /** Describes this node's sources of external identities. Empty if it has none. */
  readonly #sources: string;
  /** The cached result of `hasLogins()`, which every request of an open cluster needs. */
  #hasLogins = false;
  #metadata: Metadata | null = null;
  #verifier: TokenVerifier | null = null;
  #certificates: CertificateLogins | null = null;

  constructor(deps: NodeAccessDeps) {
    this.#deps = deps;
    const { config, logger, state, world: { auditLogger, clock, random } } = this.#deps;
    this.#sources = sourcesOf(config);
    this.passwords = config.passwords ?? new Passwords();
    this.loginThrottle = new LoginThrottle({ clock, logger, random });
    this.userQuotas = new UserQuotas({ clock, quotaOf: (user) => state().users.quotaOf(user) });
    this.storageQuotas = new StorageQuotas({
      clock,
      rateOf: (user) => state().users.quotaOf(user).producerByteRate,
      broadcast: (charges) => {
        const peers = deps.peers();
        for (const id of state().nodes.keys()) {
          if (id !== config.nodeId && peers) QUOTA_RPC.charges.send(peers, id, charges);
        }
      },
    });
    this.control = new AccessControl({
      ...deps,
      clock,
      random,
      storageQuotas: this.storageQuotas,
      auditLog: auditLogger && new AuditLog(auditLogger.child({ node: config.nodeId }), clock),
      users: () => state().users,
      sessions: {
        state,
        end: async (session) => {
          if (this.#metadata === null) throw new UnavailableError("the node is starting: retry");
          await endSession({ metadata: this.#metadata, nowMs: clock.wallMs() }, session);
        },
      },
      publicAcls: () => publicAclsOf(state()),
      hasLogins: () => this.#hasLogins || this.#sources !== "",
      verifier: () => this.#verifier,
      certificates: () => this.#certificates,
      isCertificateRequired: config.clientCertificates?.isRequired ?? false,
      passwords: this.passwords,
      localToken: config.localToken,
      isProxy: config.isProxy,
      loginThrottle: this.loginThrottle,
    });
  }

  /** The settings that the node registers in metadata. */
  get registration(): SettingValues {
    return this.#sources === "" ? {} : { [LOGIN_SOURCES]: this.#sources };
  }

  /**
   * Loads the code for external logins, without waiting for a provider. Call it before the node
   * registers.
   */
  async open(metadata: Metadata): Promise<void> {
    const { clusterSecret, config: { clientCertificates, issuers = [] }, jobs } = this.#deps;
    const { clock, http, random, readConfigFile } = this.#deps.world;
    this.#metadata = metadata;
    if (clientCertificates) {
      const { CertificateLogins } = await import("../auth/certificate_logins.ts");
      this.#certificates = new CertificateLogins(
        clientCertificates.field,
        issuers.map(({ name }) => name),
      );
    }
    if (issuers.length === 0) return;
    assert(http && readConfigFile, "a node with an issuer can reach it");
    const { TokenVerifier } = await import("../auth/oidc/mod.ts");
    this.#verifier = new TokenVerifier(issuers, {
      clock,
      clusterSecret,
      http,
      jobs,
      metadata,
      passwords: this.passwords,
      random,
      readConfigFile,
    });
  }

  /** Records this node's kinds of login in metadata. It retries in the background. */
  async start(metadata: Metadata): Promise<void> {
    const { random } = this.#deps.world;
    const hasPassword = this.passwords.areNeeded;
    await this.#record(metadata, {
      name: "external-logins",
      impact: "only passwords are accepted",
      isDone: () => this.#sources === "" || metadata.state.users.hasExternalLogins,
      command: () => ({ kind: "enableExternalLogins", secret: newUserSecret(random) }),
    });
    await this.#record(metadata, {
      name: "password-mark",
      impact: "a restore doesn't know whether the cluster has a password",
      isDone: () => hasClusterPassword(metadata.state) === hasPassword,
      command: () => passwordMarkCommand({ hasPassword }),
    });
  }

  async #record(metadata: Metadata, { command, isDone, ...texts }: LoginRecord): Promise<void> {
    if (isDone()) return;
    const advice = "Start the nodes that are down";
    const job = this.#deps.jobs.register({ ...texts, advice, severity: "error", graceMs: 0 });
    const propose = async () => isDone() ? job.stop() : await metadata.propose(command());
    if (this.#deps.areUsersKnown()) await job.run(propose);
    job.every(ENABLE_MS, propose);
  }

  stop(): void {
    this.#verifier?.stop();
  }

  /** Handles a change of metadata. Returns whether the cluster has users or external logins. */
  onChange(change: Change | null): boolean {
    this.control.usersChanged(change);
    this.#hasLogins = hasLogins(this.#deps.state());
    return this.#hasLogins;
  }

  /** Logs that any client has full access, if that is so. */
  logIfOpen(): void {
    if (!this.control.isOpen) return;
    const { config: { clients, raft }, logger } = this.#deps;
    const text = "authentication is disabled (no users, no password); any client has full access";
    const isLocal = [raft, ...clients.map(({ listen }) => listen)].every(({ host }) =>
      isLoopback(host)
    );
    logger.log(isLocal ? "info" : "warn", text);
  }
}

/**
 * Returns the settings that decide who a client is, as text. `check` compares them between nodes.
 */
function sourcesOf({ clientCertificates: tls, issuers = [] }: NodeConfig): string {
  const sources = issuers.map(({ audiences, groupsClaim, name, url, userClaim }) =>
    `${name}=${url} (audience ${audiences.toSorted()}, claims ${userClaim} and ${groupsClaim})`
  );
  if (tls) sources.push(`${tls.isRequired ? "required" : "optional"} certificates (${tls.field})`);
  return sources.sort().join(", ");
}
