/**
 * The flags and environment variables of `walrus serve`, and their translation into a node
 * configuration.
 *
 * @module
 */

import { Command, InvalidArgumentError, Option } from "commander";
import {
  BOOTSTRAP_WAIT_LOOPBACK_MS,
  BOOTSTRAP_WAIT_MS,
  type ClientListenerConfig,
  explicitValueOf,
  flagOf,
  InvalidSettingError,
  MEMORY_BYTES_MIN,
  NODE_ID_MAX,
  NODE_SETTINGS,
  type NodeConfig,
  type NodeSettingValues,
  parseSettings,
  parseValue,
  type Setting,
  type SettingTable,
  type SettingValues,
  valueOf,
  type ValuesOf,
  variableOf,
} from "../../server/common/mod.ts";
import { CLUSTER_SETTINGS, topicDefaultsIn } from "../../server/metadata/cluster_settings.ts";
import {
  SEGMENT_BYTES_DEFAULT,
  validateSettingsConsistency,
} from "../../server/metadata/topic_settings.ts";
import { readJoinToken } from "../../server/cluster/membership/cluster_keys.ts";
import { type LogThreshold, TrustedProxies } from "../../world/real/mod.ts";
import { type Address, isLoopback } from "../../world/mod.ts";
import {
  address,
  bucketUrl,
  configOption,
  defaultDataDir,
  host,
  integerBetween,
  port,
  tlsCaOption,
  UsageError,
} from "../common/mod.ts";
import { type BootstrapMode, bootstrapMode } from "./bootstrap_mode.ts";
import { PROCESS_SETTINGS } from "./process_settings.ts";
import { VERSION } from "../common/version.ts";
import { withSortedPolicies } from "../../server/metadata/mod.ts";
import { clientCertificatesOf, issuersOf, LOGIN_SETTINGS } from "./login_options.ts";
import { REGISTRY_SETTINGS, registryOf } from "./schema_registry.ts";
import { IMAGE_VOLUME_VARIABLE } from "../common/default_data_dir.ts";

const NODE_ID_DEFAULT = 1;
const LOOPBACK = "127.0.0.1";
/**
 * Wildcard listen addresses. They can't be advertised, because a peer would connect to its own
 * host.
 */
const WILDCARD_HOSTS: readonly string[] = ["0.0.0.0", "::"];
const RAFT_PORT_DEFAULT = 6000;
const CLIENT_PORT_DEFAULT = 8080;
/**
 * Default entry limit per segment. It applies only to `PUT`, as in the original Walrus, unless set
 * explicitly.
 */
const TEXT_SEGMENT_ENTRIES_DEFAULT = 1_000_000;

/** The parsed flags. */
export interface ServeFlags {
  dev?: boolean;
  nodeId?: number;
  dataDir?: string;
  raftPort: number;
  raftHost: string;
  raftAdvertiseHost?: string;
  clientPort: number;
  clientHost: string;
  /** Whether `clientHost` is the default of the container image. */
  isImageHost?: boolean;
  clientAdvertiseHost?: string;
  clientAdvertisePort?: number;
  clientListener?: OtherListener[];
  zone?: string;
  machine?: string;
  bucket?: string;
  bootstrap?: BootstrapMode;
  publicMetrics?: boolean;
  allowOrigin?: string[];
  trustedProxy?: TrustedProxies;
  tlsCert?: string;
  tlsKey?: string;
  tlsCa?: string;
  clusterPasswordFile?: string;
  removeClusterPassword?: boolean;
  join?: Address[];
  joinToken?: string;
  logFile?: string;
  logFormat: LogFormat;
  auditLog?: string;
  memory?: number;
  config?: Record<string, string>;
  /** Flags that are generated from node settings. */
  [setting: string]: unknown;
}

/** Human-readable text, or one JSON object per line. */
export type LogFormat = "text" | "json";
const LOG_FORMATS: readonly LogFormat[] = ["text", "json"];

/** Returns the value of an environment variable, or `undefined` if it isn't set. */
export type Environment = (name: string) => string | undefined;

/**
 * The complete configuration of a `walrus serve` process: the node configuration and process-level
 * settings.
 */
export interface ServePlan {
  config: NodeConfig;
  /** `null` selects a temporary directory, which is removed when the node stops. */
  dataDir: string | null;
  /** The flag that shows that this node is meant for a cluster with others, or `null`. */
  joinFlag: "--join" | "--join-token" | null;
  /** `null` disables backups. `bytesPerSecond` is the upload rate limit. */
  bucket: { url: string; bytesPerSecond: number } | null;
  bootstrap: BootstrapMode;
  /** Whether the node listens on all addresses by the image's default, and not by a flag. */
  needsLogin: boolean;
  /** Proxies that are trusted to report client addresses, or `null` if there are none. */
  proxies: TrustedProxies | null;
  /** `null` disables TLS. */
  tls: TlsFiles | null;
  /** File with one cluster password per line, or `null` if the cluster has no password. */
  passwordFile: string | null;
  /**
   * Value of `--memory` in bytes, or `null` to derive the budget from the cgroup limit or host
   * memory.
   */
  memoryBytes: number | null;
  disableUring: boolean;
  logThreshold: LogThreshold;
  logFile: string | null;
  logFormat: LogFormat;
  /** Audit log file for changes to users, ACLs, topics and nodes, or `null` to disable auditing. */
  auditLog: string | null;
  /**
   * Directory for a trace that tests check against the specification, or `null` to disable tracing.
   */
  traceDirectory: string | null;
  /** Absent without a schema registry. */
  openSchemas?: ReturnType<typeof registryOf>;
}

/** Paths of the PEM files that a node needs for TLS. */
export interface TlsFiles {
  certificate: string;
  key: string;
  /** CA certificate that signed the other nodes' certificates, or `null` for a public CA. */
  authority: string | null;
  /** CAs that sign the clients' certificates, if those are logins. */
  clientAuthority?: string;
}

/** Creates the `serve` command and its flags. The caller adds the action. */
export function makeServeCommand(): Command {
  const command = new Command("serve");
  command.createOption = makeOption;
  command.optionsGroup("Common options:")
    .option("--dev", "run a single node with temporary data")
    .option(
      "--node-id <n>",
      "unique id (default: the stored id, or 1)",
      integerBetween(1, NODE_ID_MAX),
    )
    .option("--data-dir <path>", `data directory (default: ${defaultDataDir()})`)
    .option("--client-port <port>", "port for clients; 0 for any", port, CLIENT_PORT_DEFAULT)
    .option("--client-host <host>", "listen address", host, LOOPBACK)
    .option("--join <host:port>", "Raft addresses of the cluster to join", raftAddresses)
    .option("--bucket <url>", "back up to s3://bucket/prefix or file:///path", bucketUrl)
    .option("--memory <size>", "memory, e.g. 2GiB (default: cgroup limit)", memorySize)
    .helpOption("-h, --help");
  command.optionsGroup("Cluster:")
    .option("--join-token <token>", "token for joining a cluster with users", joinToken)
    .option("--cluster-password-file <path>", "cluster passwords, one per line")
    .addOption(
      new Option("--remove-cluster-password", "start without the password that the node had")
        .conflicts("clusterPasswordFile"),
    )
    .option("--raft-port <port>", "port for other nodes", port, RAFT_PORT_DEFAULT)
    .option("--raft-host <host>", "listen address for nodes", host, LOOPBACK)
    .option("--raft-advertise-host <host>", "host advertised to other nodes", host)
    .option("--zone <name>", "rack or zone, for replica placement", domainName)
    .option("--machine <name>", "host, for placement (default: the host name)", domainName)
    .option("--bootstrap <mode>", "guarded (default), empty or restore=<cluster>", bootstrapMode);
  command.optionsGroup("Client network:")
    .option("--client-advertise-host <host>", "host advertised to clients", host)
    .option("--client-advertise-port <port>", "port advertised to clients", port)
    .option("--client-listener <host:port>", "additional advertised listener", otherListeners)
    .option("--allow-origin <origins>", "web pages that may call the HTTP API", origins)
    .option(
      "--trusted-proxy <addresses>",
      "proxies trusted to forward client addresses",
      trustedProxies,
    );
  command.optionsGroup("TLS:")
    .option("--tls-cert <path>", "enable TLS with this certificate")
    .option("--tls-key <path>", "private key of the certificate")
    .addOption(tlsCaOption("CA that signed the other nodes' certificates"));
  command.optionsGroup("Logs and metrics:")
    .addOption(optionOf(PROCESS_SETTINGS.logThreshold))
    .option("--log-file <path>", "log to this file instead of stderr")
    .addOption(makeOption("--log-format <format>", "format").choices(LOG_FORMATS).default("text"))
    .option("--audit-log <path>", "log changes to users, topics and nodes")
    .option("--public-metrics", "serve /metrics without authentication");
  command.optionsGroup("Settings:")
    .addOption(
      configOption("node or cluster setting (see man walrus, or docs/reference/configuration.md)"),
    );
  for (const setting of Object.values<Setting>(NODE_SETTINGS)) {
    if (setting.hasFlag) command.addOption(optionOf(setting));
  }
  command.optionsGroup("Logins with tokens and certificates:");
  for (const setting of Object.values<Setting>(LOGIN_SETTINGS)) {
    command.addOption(optionOf(setting));
  }
  command.optionsGroup("Schema registry:");
  for (const setting of Object.values<Setting>(REGISTRY_SETTINGS)) {
    command.addOption(optionOf(setting));
  }
  return command
    .hook("preAction", maybeUseFreeRaftPort)
    .hook("preAction", maybeUseImageHost)
    .addHelpText(
      "after",
      `
Flags and settings can also be environment variables, such as WALRUS_NODE_ID.

Examples:
  walrus serve                        # a node with its data in ./data
  walrus cli topics create logs
  walrus cli put logs hello
  kcat -C -b 127.0.0.1:8080 -t logs   # any Kafka client works
  walrus serve --dev                  # a node with temporary data`,
    );
}

/**
 * Creates a flag. If it requires a value, it can also be set in the environment, such as
 * `WALRUS_NODE_ID` for `--node-id`. An empty variable counts as unset, because container templates
 * often produce empty values.
 */
function makeOption(flags: string, description?: string): Option {
  const option = new Option(flags, description);
  // Boolean flags have no variable, because `WALRUS_DEV=0` would enable the flag.
  if (!option.required) return option;
  const variable = `WALRUS_${option.long!.slice(2).replaceAll("-", "_").toUpperCase()}`;
  return Deno.env.get(variable) ? option.env(variable) : option;
}

/** A `--dev` node has no peers, so nobody needs to know its Raft port. */
function maybeUseFreeRaftPort(command: Command): void {
  const { dev } = command.opts<ServeFlags>();
  if (dev && command.getOptionValueSource("raftPort") === "default") {
    command.setOptionValue("raftPort", 0);
  }
}

/** A published port can't reach a listener on a container's loopback address. */
function maybeUseImageHost(command: Command): void {
  const isDefault = command.getOptionValueSource("clientHost") === "default";
  if (!isDefault || !Deno.env.get(IMAGE_VOLUME_VARIABLE)) return;
  command.setOptionValue("clientHost", "0.0.0.0").setOptionValue("isImageHost", true);
}

function optionOf(setting: Setting): Option {
  const option = new Option(`${flagOf(setting)} <value>`, setting.description);
  if (setting.type.name !== "list") return option;
  return option.argParser((text: string, earlier?: string) =>
    earlier ? `${earlier},${text}` : text
  );
}

/**
 * An additional client listener, for clients on a different network than those of `--client-port`.
 */
export interface OtherListener {
  port: number;
  /** Address advertised to this listener's clients. */
  advertised: Address;
}

/**
 * Parses additional client listeners, each as `[LISTEN_PORT=]HOST:PORT`. `HOST:PORT` is the
 * advertised address. The node listens on `LISTEN_PORT`, which defaults to `PORT`. The flag can be
 * repeated, and the environment variable accepts a comma-separated list.
 */
function otherListeners(text: string, previous: OtherListener[] = []): OtherListener[] {
  return text.split(",").reduce((listeners, item) => {
    const match = /^(?:(\d+)=)?(.*)$/.exec(item.trim())!;
    const advertised = address(match[2]!);
    const listenPort = match[1] === undefined ? advertised.port : port(match[1]);
    return [...listeners, { port: listenPort, advertised }];
  }, previous);
}

/** Parses a comma-separated list of Raft addresses. */
function raftAddresses(text: string): Address[] {
  return text.split(",").map((item) => address(item.trim(), `db1:${RAFT_PORT_DEFAULT}`));
}

/** Validates the format of a join token. */
function joinToken(text: string): string {
  if (readJoinToken(text) !== null) return text;
  throw new InvalidArgumentError("Expected a token printed by walrus join-token.");
}

/**
 * Parses a comma-separated list of web origins. ⛔ A wildcard would open a node without users to
 * every site.
 */
function origins(text: string, earlier: string[] = []): string[] {
  return earlier.concat(
    text.split(",").map((item) => {
      const url = URL.parse(item);
      if (url !== null && /^https?:\/\/[^/*@]+\/$/.test(url.href)) return url.origin;
      throw new InvalidArgumentError(
        "Expected origins such as http://localhost:3000, without a path or a wildcard.",
      );
    }),
  );
}

/** Parses a comma-separated list of IP addresses and networks. */
function trustedProxies(text: string): TrustedProxies {
  try {
    return new TrustedProxies(text.split(",").map((item) => item.trim()));
  } catch (error) {
    throw new InvalidArgumentError(`${(error as Error).message}.`);
  }
}

/**
 * Parses a size such as `512MiB`. As in systemd, Docker and the JVM, `M` and `G` are powers
 * of 1024.
 */
function memorySize(text: string): number {
  const [, number, prefix = "", suffix = ""] =
    /^(\d+(?:\.\d+)?) ?(?:([KMGT])(iB|i|B)?)?$/i.exec(text) ?? [];
  const base = suffix.toUpperCase() === "B" ? 1000 : 1024;
  const bytes = Math.floor(
    Number(number) * base ** ("KMGT".indexOf(prefix.toUpperCase() || "-") + 1),
  );
  if (Number.isSafeInteger(bytes) && bytes >= MEMORY_BYTES_MIN) return bytes;
  throw new InvalidArgumentError(
    `Expected a size of at least ${MEMORY_BYTES_MIN / 1024 ** 2}MiB, such as 512MiB or 4GiB.`,
  );
}

/** Parses the name of a failure domain (zone or host). */
function domainName(text: string): string {
  if (/^[A-Za-z0-9._-]{1,255}$/.test(text)) return text;
  throw new InvalidArgumentError(
    "Expected 1 to 255 letters, digits, dots, hyphens or underscores.",
  );
}

/**
 * Builds the configuration from flags and environment variables.
 *
 * @throws {UsageError} for conflicting flags or invalid environment variables.
 */
export function planServe(flags: ServeFlags, environment: Environment): ServePlan {
  checkPorts(flags);
  checkDev(flags);
  if (typeof flags.bootstrap === "object" && flags.bucket === undefined) {
    throw new UsageError(
      "--bootstrap restore=<cluster> requires --bucket <url>, as on the original nodes.",
    );
  }
  const raftAdvertiseHost = flags.raftAdvertiseHost ?? flags.raftHost;
  if (isWildcardHost(raftAdvertiseHost)) {
    throw new UsageError(
      `Other nodes can't reach this node at ${raftAdvertiseHost}: specify a routable address ` +
        `with --raft-advertise-host <host>.`,
    );
  }
  const isDev = flags.dev === true;
  const configured: SettingValues = {
    ...isDev && { [NODE_SETTINGS.groupInitialDelayMs.name]: "0" },
    ...configuredValues({ ...NODE_SETTINGS, ...CLUSTER_SETTINGS }, flags, environment),
  };
  const settings = valuesOf(NODE_SETTINGS, configured);
  checkTimeouts(settings);
  const hasEntryLimit = NODE_SETTINGS.maxSegmentEntries.name in configured;
  const { disableUring, logThreshold } = PROCESS_SETTINGS;
  const processValues = configuredValues({
    disableUring,
    logThreshold,
    ...LOGIN_SETTINGS,
    ...REGISTRY_SETTINGS,
  }, {
    ...flags,
    config: {},
  }, environment);
  return {
    config: {
      ...settings,
      nodeId: flags.nodeId ?? NODE_ID_DEFAULT,
      isNodeIdImplicit: flags.nodeId === undefined && !isDev,
      raft: { host: flags.raftHost, port: flags.raftPort },
      raftAdvertiseHost,
      clients: clientListeners(flags, raftAdvertiseHost),
      ...(flags.zone !== undefined && { zone: flags.zone }),
      ...(flags.machine !== undefined && { machine: flags.machine }),
      isAutoCreateForText: isDev,
      ...otherNodes(flags, raftAdvertiseHost),
      ...(flags.joinToken !== undefined && { joinToken: flags.joinToken }),
      ...(flags.removeClusterPassword && { removesPassword: true }),
      bootstrapWaitMs: bootstrapWaitMs(flags, raftAdvertiseHost),
      ...(!hasEntryLimit && { maxTextSegmentEntries: TEXT_SEGMENT_ENTRIES_DEFAULT }),
      maxSegmentBytes: SEGMENT_BYTES_DEFAULT,
      clusterSettings: clusterSettingsIn(configured),
      ...flags.allowOrigin && { allowedOrigins: flags.allowOrigin },
      hasPublicMetrics: flags.publicMetrics === true,
      issuers: issuersOf(processValues),
      clientCertificates: clientCertificatesOf(processValues),
      version: VERSION,
    },
    dataDir: isDev ? null : flags.dataDir ?? defaultDataDir(environment),
    joinFlag: joinFlagOf(flags),
    bucket: flags.bucket === undefined
      ? null
      : { url: flags.bucket, bytesPerSecond: settings.backupBytesPerSecond },
    // Each start with --dev is a new cluster.
    bootstrap: flags.bootstrap ?? (isDev ? "empty" : "guarded"),
    needsLogin: flags.isImageHost === true && !isDev,
    proxies: flags.trustedProxy ?? null,
    tls: tlsFiles(flags, valueOf(LOGIN_SETTINGS.clientCa, processValues)),
    passwordFile: flags.clusterPasswordFile || null,
    memoryBytes: flags.memory ?? null,
    disableUring: valueOf(disableUring, processValues),
    logThreshold: explicitValueOf(logThreshold, processValues) ??
      rustLogThreshold(environment("RUST_LOG") ?? "") ?? logThreshold.default,
    logFile: flags.logFile ?? null,
    logFormat: flags.logFormat,
    auditLog: flags.auditLog || null,
    openSchemas: registryOf(processValues),
    traceDirectory: environment("WALRUS_TRACE") || null,
  };
}

/**
 * Returns the level in `RUST_LOG`, which the original Walrus reads: a list of `LEVEL` or
 * `TARGET=LEVEL`. A level for Walrus overrides the general one. Anything else is ignored, because
 * the variable may be meant for another program.
 */
function rustLogThreshold(text: string): LogThreshold | null {
  const { type } = PROCESS_SETTINGS.logThreshold;
  const directives = text.toLowerCase().split("/")[0]!.split(",").map((item) => item.trim());
  const levelOf = (pattern: RegExp) =>
    directives.map((item) => pattern.exec(item)?.[1]?.replace("trace", "debug") ?? "")
      .findLast(type.isValid);
  const level = levelOf(/^(?:distributed[_-])?walrus(?:[_-]rust)?=(\w+)$/) ?? levelOf(/^(\w+)$/);
  return level === undefined ? null : type.decode(level);
}

/**
 * Returns the client listeners and their advertised addresses. If the node listens on a wildcard
 * address, it advertises its Raft host by default.
 *
 * @throws {UsageError}
 */
function clientListeners(flags: ServeFlags, raftAdvertiseHost: string): ClientListenerConfig[] {
  const { clientAdvertiseHost, clientAdvertisePort, clientHost, clientPort } = flags;
  const host = clientAdvertiseHost ??
    (isWildcardHost(clientHost) ? raftAdvertiseHost : clientHost);
  const others = flags.clientListener ?? [];
  if ([host, ...others.map(({ advertised }) => advertised.host)].some(isWildcardHost)) {
    throw new UsageError(
      "Can't advertise 0.0.0.0 or :: to clients: specify a routable host.",
    );
  }
  return [
    {
      listen: { host: clientHost, port: clientPort },
      advertised: { host, port: clientAdvertisePort ?? clientPort },
    },
    ...others.map(({ port, advertised }) => ({ listen: { host: clientHost, port }, advertised })),
  ];
}

function isWildcardHost(host: string): boolean {
  return WILDCARD_HOSTS.includes(host);
}

/**
 * Returns the addresses in `--join` without this node's own, so that all nodes can share one list.
 * `join` is the first address, and `otherMembers` the rest. If this node is first in the list,
 * `join` is `null`: it bootstraps the cluster, unless one of the others already belongs to one.
 */
function otherNodes(
  { join = [], raftHost, raftPort }: ServeFlags,
  advertiseHost: string,
): Pick<NodeConfig, "join" | "otherMembers"> {
  const isSelf = ({ host, port }: Address) =>
    port === raftPort && [raftHost, advertiseHost].includes(host);
  const isFirst = join.length === 0 || isSelf(join[0]!);
  const others = join.filter((item) => !isSelf(item));
  const first = isFirst ? null : others.shift()!;
  return { join: first, ...(others.length > 0 && { otherMembers: others }) };
}

function joinFlagOf({ join, joinToken }: ServeFlags): ServePlan["joinFlag"] {
  if (join !== undefined) return "--join";
  return joinToken === undefined ? null : "--join-token";
}

/**
 * Returns how long to wait before bootstrapping. With `--dev` there are no other nodes to wait for.
 */
function bootstrapWaitMs({ dev }: ServeFlags, raftAdvertiseHost: string): number {
  if (dev === true) return 0;
  return isLoopback(raftAdvertiseHost) ? BOOTSTRAP_WAIT_LOOPBACK_MS : BOOTSTRAP_WAIT_MS;
}

/** @throws {UsageError} */
function tlsFiles(
  { tlsCert, tlsKey, tlsCa }: ServeFlags,
  clientAuthority: string,
): TlsFiles | null {
  if (!tlsCert && !tlsKey) {
    if (clientAuthority) throw new UsageError("--tls-client-ca requires --tls-cert and --tls-key.");
    if (!tlsCa) return null;
    throw new UsageError(
      "--tls-ca (or WALRUS_TLS_CA) requires --tls-cert and --tls-key: a node is both a TLS server and a TLS client.",
    );
  }
  if (!tlsCert || !tlsKey) {
    throw new UsageError("--tls-cert and --tls-key must be specified together.");
  }
  return {
    certificate: tlsCert,
    key: tlsKey,
    authority: tlsCa || null,
    ...clientAuthority && { clientAuthority },
  };
}

/** @throws {UsageError} if a node's replicas would be replaced before the node is failed over. */
function checkTimeouts({ failureTimeoutMs, repairAfterMs }: NodeSettingValues): void {
  if (failureTimeoutMs < repairAfterMs) return;
  throw new UsageError(
    `${NODE_SETTINGS.repairAfterMs.name} is ${repairAfterMs}, but must exceed ` +
      `${NODE_SETTINGS.failureTimeoutMs.name}, which is ${failureTimeoutMs}: increase it.`,
  );
}

/**
 * Returns the cluster settings among the configured values.
 * @throws {UsageError} if they are contradictory.
 */
function clusterSettingsIn(configured: SettingValues): SettingValues {
  try {
    const defaults = topicDefaultsIn(configured);
    validateSettingsConsistency(defaults);
  } catch (error) {
    throw error instanceof InvalidSettingError ? new UsageError(`${error.message}.`) : error;
  }
  const names: string[] = Object.values(CLUSTER_SETTINGS).map(({ name }) => name);
  return Object.fromEntries(Object.entries(configured).filter(([name]) => names.includes(name)));
}

function checkDev(flags: ServeFlags): void {
  if (flags.dev !== true) return;
  // A cluster must not depend on a node whose data is temporary.
  const conflictingFlag = flags.dataDir !== undefined ? "--data-dir" : flags.join && "--join";
  if (conflictingFlag === undefined) return;
  throw new UsageError(
    `--dev runs a single node with temporary data: omit ${conflictingFlag} or --dev.`,
  );
}

/** @throws {UsageError} if two flags specify the same port. */
function checkPorts(flags: ServeFlags): void {
  const { clientHost, clientListener = [], clientPort, raftHost, raftPort } = flags;
  const ports: [flag: string, port: number | undefined][] = [
    ["--client-port", clientPort],
    ...clientListener.map(({ port }): [string, number] => ["--client-listener", port]),
    ["--raft-port", raftHost === clientHost ? raftPort : undefined],
  ];
  for (const [index, [flag, port]] of ports.entries()) {
    const other = ports.slice(index + 1).find(([, other]) => other === port);
    if (port === undefined || port === 0 || other === undefined) continue;
    throw new UsageError(`${flag} and ${other[0]} are both ${port}: use different ports.`);
  }
}

/**
 * Returns the explicitly configured values of a settings table. The precedence is: the setting's
 * own flag, `--config`, then its environment variable. An empty variable counts as unset.
 *
 * @throws {UsageError}
 */
function configuredValues(
  table: SettingTable,
  flags: ServeFlags,
  environment: Environment,
): SettingValues {
  try {
    const config = parseSettings(table, Object.entries(flags.config ?? {}));
    const values: SettingValues = Object.fromEntries(
      Object.values(table).flatMap((setting) => {
        const flag = setting.hasFlag ? flags[optionOf(setting).attributeName()] : undefined;
        const [name, value] = typeof flag === "string" ? [flagOf(setting), flag] : [
          variableOf(setting),
          config[setting.name] ?? (environment(variableOf(setting)) || undefined),
        ];
        return value !== undefined
          ? [[setting.name, parseValue(setting.type, { name, value })]]
          : [];
      }),
    );
    // Nodes compare their registered values as text.
    return withSortedPolicies(values);
  } catch (error) {
    throw error instanceof InvalidSettingError ? new UsageError(`${error.message}.`) : error;
  }
}

/** Decodes the values of a settings table, and fills in the defaults. */
function valuesOf<Table extends SettingTable>(
  table: Table,
  configured: SettingValues,
): ValuesOf<Table> {
  const entries = Object.entries(table)
    .map(([key, setting]) => [key, explicitValueOf(setting, configured) ?? setting.default]);
  return Object.fromEntries(entries);
}
