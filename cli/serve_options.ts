/**
 * The flags and environment variables of `walrus serve`, and the node configuration that results from them.
 *
 * @module
 */

import { Command, InvalidArgumentError, Option } from "commander";
import {
  BOOTSTRAP_WAIT_LOOPBACK_MS,
  BOOTSTRAP_WAIT_MS,
  type ClientListenerConfig,
  explicitValueOf,
  FAILOVER_MS_DEFAULT,
  flagOf,
  InvalidSettingError,
  MEMORY_BYTES_MIN,
  NODE_ID_MAX,
  NODE_SETTINGS,
  type NodeConfig,
  parseSettings,
  parseValue,
  type Setting,
  type SettingTable,
  type SettingValues,
  valueOf,
  type ValuesOf,
  variableOf,
} from "../server/common/mod.ts";
import { readJoinToken } from "../server/cluster/membership/cluster_keys.ts";
import { type LogThreshold, TrustedProxies } from "../world/real/mod.ts";
import { type Address, isLoopback } from "../world/mod.ts";
import {
  address,
  bucketUrl,
  configOption,
  host,
  integerBetween,
  passwordFileOption,
  port,
  tlsCaOption,
  UsageError,
} from "./common/mod.ts";
import { PROCESS_SETTINGS } from "./process_settings.ts";
import { VERSION } from "./version.ts";

const DATA_DIR_DEFAULT = "./data";
const DEV_NODE_ID = 1;
const LOOPBACK = "127.0.0.1";
/** Addresses to listen on, meaning all of the machine's. A node that connects to one of them reaches itself. */
const EVERYWHERE: readonly string[] = ["0.0.0.0", "::"];
const RAFT_PORT_DEFAULT = 6000;
const CLIENT_PORT_DEFAULT = 8080;
/** Unless `max.segment.entries` is set, only `PUT` seals at this count, as in the original Walrus. */
const TEXT_SEGMENT_ENTRIES_DEFAULT = 1_000_000;

/** The flags as the parser returns them. */
export interface ServeFlags {
  dev?: boolean;
  nodeId?: number;
  dataDir?: string;
  raftPort: number;
  raftHost: string;
  raftAdvertiseHost?: string;
  clientPort: number;
  clientHost: string;
  clientAdvertiseHost?: string;
  clientAdvertisePort?: number;
  clientListener?: OtherListener[];
  zone?: string;
  machine?: string;
  bucket?: string;
  publicMetrics?: boolean;
  trustedProxy?: TrustedProxies;
  tlsCert?: string;
  tlsKey?: string;
  tlsCa?: string;
  passwordFile?: string;
  join?: Address[];
  joinToken?: string;
  logFile?: string;
  logFormat: LogFormat;
  auditLog?: string;
  memory?: number;
  config?: Record<string, string>;
  /** The flags of node settings. */
  [setting: string]: unknown;
}

/** Text for people, or one JSON object per line. */
export type LogFormat = "text" | "json";
const LOG_FORMATS: readonly LogFormat[] = ["text", "json"];

/** Returns the value of an environment variable, or `undefined` if it isn't set. */
export type Environment = (name: string) => string | undefined;

/** All settings of a `walrus serve` process: the node's configuration, and those of the process around it. */
export interface ServePlan {
  config: NodeConfig;
  /** `null`: a temporary directory, which is removed when the node stops. */
  dataDir: string | null;
  /** `null`: there is no backup. `bytesPerSecond` limits uploads; 0: nothing does. */
  bucket: { url: string; bytesPerSecond: number } | null;
  /** Proxies that may name their clients; `null`: there are none. */
  proxies: TrustedProxies | null;
  /** `null`: all connections are plain TCP. */
  tls: TlsFiles | null;
  /** File with one password per line; `null`: anyone who reaches a port has full access. */
  passwordFile: string | null;
  /** Value of `--memory`, in bytes; `null`: derive the budget from the cgroup or the machine. */
  memoryBytes: number | null;
  disableUring: boolean;
  logThreshold: LogThreshold;
  logFile: string | null;
  logFormat: LogFormat;
  /** File for changes of users, rights, topics and nodes; `null`: they are not recorded. */
  auditLog: string | null;
  /** Folder for a trace that is checked against the specification (spec/DESIGN.md); `null`: no trace. */
  traceFolder: string | null;
}

/** Paths of the PEM files that a node needs for TLS. */
export interface TlsFiles {
  certificate: string;
  key: string;
  /** Certificate of the CA that signed the other nodes' certificates; `null`: a public CA did. */
  authority: string | null;
}

/** Makes the command with its flags. The caller adds the action. */
export function makeServeCommand(): Command {
  const command = new Command("serve");
  command.createOption = makeOption;
  command
    .option("--dev", "run a node with temporary data, to try Walrus")
    .option(
      "--node-id <n>",
      "unique number of this node; --dev needs none",
      integerBetween(1, NODE_ID_MAX),
    )
    .option("--data-dir <path>", `directory for its data (default: ${DATA_DIR_DEFAULT})`)
    .option("--join <host:port>", "raft addresses of nodes of its cluster", raftAddresses)
    .option("--join-token <token>", "lets a new node join a cluster with users", joinToken)
    .option("--zone <name>", "rack or data centre, to spread replicas over", domainName)
    .option("--machine <name>", "machine, for the same (default: the host name)", domainName)
    .option("--bucket <url>", "back up to s3://name/folder or file:///path", bucketUrl)
    .option("--memory <size>", "such as 2GiB (default: the cgroup's limit)", memorySize)
    .option("--client-port <port>", "port for clients", port, CLIENT_PORT_DEFAULT)
    .option("--client-host <host>", "listen address", host, LOOPBACK)
    .option("--client-advertise-host <host>", "host that clients are told to use", host)
    .option("--client-advertise-port <port>", "port that clients are told to use", port)
    .option("--client-listener <host:port>", "another address, for another network", otherListeners)
    .option("--raft-port <port>", "port for other nodes", port, RAFT_PORT_DEFAULT)
    .option("--raft-host <host>", "listen address for nodes", host, LOOPBACK)
    .option("--raft-advertise-host <host>", "host that nodes are told to use", host)
    .option("--public-metrics", "serve /metrics without a login")
    .option("--trusted-proxy <addresses>", "proxies that name their clients", trustedProxies)
    .option("--tls-cert <path>", "use TLS, with this certificate")
    .option("--tls-key <path>", "private key of the certificate")
    .addOption(tlsCaOption("CA that signed the other nodes' certificates"))
    .addOption(passwordFileOption("passwords of clients and nodes, one per line"))
    .option("--log-file <path>", "write the log to this file, not to stderr")
    .addOption(makeOption("--log-format <format>", "log as").choices(LOG_FORMATS).default("text"))
    .option("--audit-log <path>", "record who changes users, topics and nodes")
    .addOption(configOption("any node setting: man walrus lists them"));
  for (const setting of Object.values<Setting>(NODE_SETTINGS)) {
    if (setting.hasFlag) command.addOption(optionOf(setting));
  }
  return command
    .addHelpText(
      "after",
      `
Each flag and setting can be an environment variable, like WALRUS_NODE_ID.

Examples:
  walrus serve --dev                  # a node to try; the next two use it
  walrus cli put logs hello
  kcat -C -b 127.0.0.1:8080 -t logs   # any Kafka client works
  walrus serve --node-id 1            # a node that keeps its data`,
    );
}

/**
 * Makes a flag that the environment can set, too: `WALRUS_NODE_ID` for `--node-id`. An empty variable counts as unset:
 * templates for containers leave it so.
 */
function makeOption(flags: string, description?: string): Option {
  const option = new Option(flags, description);
  // A switch has no value, so `WALRUS_DEV=0` would turn it on.
  if (!option.required) return option;
  const variable = `WALRUS_${option.long!.slice(2).replaceAll("-", "_").toUpperCase()}`;
  return Deno.env.get(variable) ? option.env(variable) : option;
}

function optionOf(setting: Setting): Option {
  return new Option(`${flagOf(setting)} <value>`, setting.description);
}

/** A listener for clients in another network than those of `--client-port`. */
export interface OtherListener {
  port: number;
  /** Where clients reach it. */
  advertised: Address;
}

/**
 * Parses `HOST:PORT`, the address where clients reach the node; it listens on the same port. If something between them
 * translates ports, `PORT=HOST:PORT` also says on which one it listens. The flag may be repeated; an environment variable
 * separates several with commas.
 */
function otherListeners(text: string, before: OtherListener[] = []): OtherListener[] {
  return text.split(",").reduce((listeners, one) => {
    const match = /^(?:(\d+)=)?(.*)$/.exec(one.trim())!;
    const advertised = address(match[2]!);
    const own = match[1] === undefined ? advertised.port : port(match[1]);
    return [...listeners, { port: own, advertised }];
  }, before);
}

/** Parses addresses where nodes listen for other nodes, separated by commas. */
function raftAddresses(text: string): Address[] {
  return text.split(",").map((one) => address(one.trim(), `db1:${RAFT_PORT_DEFAULT}`));
}

/** Checks a token of `walrus join-token`. */
function joinToken(text: string): string {
  if (readJoinToken(text) !== null) return text;
  throw new InvalidArgumentError("It is not what walrus join-token prints.");
}

/** Parses addresses and networks, separated by commas. */
function trustedProxies(text: string): TrustedProxies {
  try {
    return new TrustedProxies(text.split(",").map((one) => one.trim()));
  } catch (error) {
    throw new InvalidArgumentError(`${(error as Error).message}.`);
  }
}

/** Parses a size such as `512MiB`. As in systemd, Docker and the JVM, `M` and `G` are powers of 1024. */
function memorySize(text: string): number {
  const [, number, prefix = "", suffix = ""] =
    /^(\d+(?:\.\d+)?) ?(?:([KMGT])(iB|i|B)?)?$/i.exec(text) ?? [];
  const base = suffix.toUpperCase() === "B" ? 1000 : 1024;
  const bytes = Math.floor(
    Number(number) * base ** ("KMGT".indexOf(prefix.toUpperCase() || "-") + 1),
  );
  if (Number.isSafeInteger(bytes) && bytes >= MEMORY_BYTES_MIN) return bytes;
  throw new InvalidArgumentError(
    `It must be a size of at least ${MEMORY_BYTES_MIN / 1024 ** 2}MiB, such as 512MiB or 4GiB.`,
  );
}

/** Parses the name of a zone or a machine. */
function domainName(text: string): string {
  if (/^[A-Za-z0-9._-]{1,255}$/.test(text)) return text;
  throw new InvalidArgumentError("It must have 1 to 255 letters, digits, dots, dashes or _.");
}

/**
 * Turns flags and environment variables into settings.
 *
 * @throws {UsageError} for flags that contradict each other, and for bad environment variables.
 */
export function planServe(flags: ServeFlags, environment: Environment): ServePlan {
  checkPorts(flags);
  checkDev(flags);
  const raftAdvertiseHost = flags.raftAdvertiseHost ?? flags.raftHost;
  if (isEverywhere(raftAdvertiseHost)) {
    throw new UsageError(
      `Other nodes can't reach this one at ${raftAdvertiseHost}: give the address that they can use ` +
        `with --raft-advertise-host <host>.`,
    );
  }
  const isDev = flags.dev === true;
  const given = {
    ...isDev && { [NODE_SETTINGS.groupInitialDelayMs.name]: "0" },
    ...givenValues(NODE_SETTINGS, flags, environment),
  };
  const settings = valuesOf(NODE_SETTINGS, given);
  const hasEntryLimit = NODE_SETTINGS.maxSegmentEntries.name in given;
  const bucket = { everyMs: settings.backupIntervalMs, keepMs: settings.backupRetentionMs };
  const { disableUring, logThreshold } = PROCESS_SETTINGS;
  const ofProcess = givenValues({ disableUring, logThreshold }, null, environment);
  return {
    config: {
      ...settings,
      nodeId: flags.nodeId ?? DEV_NODE_ID,
      raft: { host: flags.raftHost, port: flags.raftPort },
      raftAdvertiseHost,
      clients: clientListeners(flags, raftAdvertiseHost),
      ...(flags.zone !== undefined && { zone: flags.zone }),
      ...(flags.machine !== undefined && { machine: flags.machine }),
      isAutoCreateForText: isDev,
      ...otherNodes(flags, raftAdvertiseHost),
      ...(flags.joinToken !== undefined && { joinToken: flags.joinToken }),
      bootstrapWaitMs: bootstrapWaitMs(flags, raftAdvertiseHost),
      ...(!hasEntryLimit && { maxTextSegmentEntries: TEXT_SEGMENT_ENTRIES_DEFAULT }),
      failoverMs: FAILOVER_MS_DEFAULT,
      ...(flags.bucket !== undefined && { bucket }),
      hasPublicMetrics: flags.publicMetrics === true,
      version: VERSION,
    },
    dataDir: isDev ? null : flags.dataDir ?? DATA_DIR_DEFAULT,
    bucket: flags.bucket === undefined
      ? null
      : { url: flags.bucket, bytesPerSecond: settings.backupBytesPerSecond },
    proxies: flags.trustedProxy ?? null,
    tls: tlsFiles(flags),
    passwordFile: flags.passwordFile || null,
    memoryBytes: flags.memory ?? null,
    disableUring: valueOf(disableUring, ofProcess),
    logThreshold: valueOf(logThreshold, ofProcess),
    logFile: flags.logFile ?? null,
    logFormat: flags.logFormat,
    auditLog: flags.auditLog || null,
    traceFolder: environment("WALRUS_TRACE") || null,
  };
}

/**
 * Where to listen for clients, and what to tell them. If the node listens on all addresses of its machine, the host where
 * other nodes reach it is the best guess.
 *
 * @throws {UsageError}
 */
function clientListeners(flags: ServeFlags, raftAdvertiseHost: string): ClientListenerConfig[] {
  const { clientAdvertiseHost, clientAdvertisePort, clientHost, clientPort } = flags;
  const host = clientAdvertiseHost ??
    (isEverywhere(clientHost) ? raftAdvertiseHost : clientHost);
  const others = flags.clientListener ?? [];
  if ([host, ...others.map(({ advertised }) => advertised.host)].some(isEverywhere)) {
    throw new UsageError(
      "Clients can't connect to 0.0.0.0 or ::, so don't advertise it: give a host that they can use.",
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

function isEverywhere(host: string): boolean {
  return EVERYWHERE.includes(host);
}

/**
 * The nodes to join. Nodes that are made from one template all get the same `--join`, and ignore their own addresses. The
 * one that comes first there creates the cluster, if none of the others belongs to one.
 */
function otherNodes(
  { join = [], raftHost, raftPort }: ServeFlags,
  advertiseHost: string,
): Pick<NodeConfig, "join" | "otherMembers"> {
  const isOwn = ({ host, port }: Address) =>
    port === raftPort && [raftHost, advertiseHost].includes(host);
  const isFirst = join.length === 0 || isOwn(join[0]!);
  const others = join.filter((one) => !isOwn(one));
  const first = isFirst ? null : others.shift()!;
  return { join: first, ...(others.length > 0 && { otherMembers: others }) };
}

/** With `--dev` there is no other node. */
function bootstrapWaitMs({ dev }: ServeFlags, raftAdvertiseHost: string): number {
  if (dev === true) return 0;
  return isLoopback(raftAdvertiseHost) ? BOOTSTRAP_WAIT_LOOPBACK_MS : BOOTSTRAP_WAIT_MS;
}

/** @throws {UsageError} */
function tlsFiles({ tlsCert, tlsKey, tlsCa }: ServeFlags): TlsFiles | null {
  if (!tlsCert && !tlsKey) {
    if (!tlsCa) return null;
    throw new UsageError(
      "--tls-ca (or WALRUS_TLS_CA) needs --tls-cert and --tls-key: a node is server and client in TLS.",
    );
  }
  if (!tlsCert || !tlsKey) {
    throw new UsageError("--tls-cert and --tls-key belong together: give both.");
  }
  return { certificate: tlsCert, key: tlsKey, authority: tlsCa || null };
}

function checkDev(flags: ServeFlags): void {
  if (flags.dev !== true) {
    if (flags.nodeId !== undefined) return;
    throw new UsageError(
      "walrus serve needs --node-id <n>, a number that no other node of the cluster has. " +
        "To just try it, use --dev.",
    );
  }
  // A cluster must not rely on a node whose data is temporary.
  const clash = flags.dataDir !== undefined ? "--data-dir" : flags.join && "--join";
  if (clash === undefined) return;
  throw new UsageError(
    `--dev runs a single node with temporary data: leave ${clash} out, or use --node-id <n> instead of --dev.`,
  );
}

/** @throws {UsageError} if two flags have the same port. */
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
    throw new UsageError(`${flag} and ${other[0]} are both ${port}: they must differ.`);
  }
}

/**
 * Returns the values that are set for a table. A setting's own flag comes first, then `--config`, then its environment
 * variable. An empty variable counts as unset.
 *
 * @throws {UsageError}
 */
function givenValues(
  table: SettingTable,
  flags: ServeFlags | null,
  environment: Environment,
): SettingValues {
  try {
    const config = parseSettings(table, Object.entries(flags?.config ?? {}));
    return Object.fromEntries(
      Object.values(table).flatMap((setting) => {
        const flag = setting.hasFlag ? flags?.[optionOf(setting).attributeName()] : undefined;
        const [name, value] = typeof flag === "string"
          ? [flagOf(setting), flag]
          : [variableOf(setting), config[setting.name] ?? environment(variableOf(setting))];
        return value ? [[setting.name, parseValue(setting.type, { name, value })]] : [];
      }),
    );
  } catch (error) {
    throw error instanceof InvalidSettingError ? new UsageError(`${error.message}.`) : error;
  }
}

/** Decodes the values of a table, or takes their defaults. */
function valuesOf<Table extends SettingTable>(table: Table, given: SettingValues): ValuesOf<Table> {
  const entries = Object.entries(table)
    .map(([key, setting]) => [key, explicitValueOf(setting, given) ?? setting.default]);
  return Object.fromEntries(entries);
}
