/**
 * `walrus serve`: runs a node with the real clock, network and disk, until it stops.
 *
 * @module
 */

import { resolve } from "node:path";
import {
  type ConsoleFiles,
  loadHttpCode,
  membersOf,
  type Node,
  type NodeWorld,
  Passwords,
  startNode,
} from "../../server/mod.ts";
import {
  type Identity,
  needsCluster,
  readIdentity,
} from "../../server/cluster/membership/identity.ts";
import { openDisk } from "../../storage/disk/mod.ts";
import type { BackgroundJob } from "../../server/common/mod.ts";
import { DiskError, formatAddress, isLoopback, type Logger } from "../../world/mod.ts";
import {
  bootId,
  LineLogger,
  LogFile,
  readConfigFile,
  RealClock,
  RealNetwork,
  RealRandom,
  resolveHost,
  scratchIn,
  sendHttpRequest,
  sha256InBackground,
  type TlsSettings,
  unblockedStderrSink,
} from "../../world/real/mod.ts";
import type { UnixListener } from "../../world/real/unix_socket.ts";
import {
  chainExpiryMs,
  parseClientAuthorities,
  parseIdentity,
  warnIfExpiring,
  watchCertificate,
} from "./certificate.ts";
import { openFileLimit } from "../process/open_file_limit.ts";
import { startCleanerThread } from "../workers/cleaner_thread.ts";
import {
  describeError,
  EXIT,
  FailureError,
  listenOnOwnerSocket,
  readPasswords,
  readPem,
  systemReason,
  UsageError,
  writeOwnerToken,
} from "../common/mod.ts";
import {
  chooseMemoryBytes,
  GarbageCollector,
  logCrashes,
  type ProcessSignals,
  readMemoryLimits,
  StopRequest,
  watchMemory,
} from "../process/mod.ts";
import { prepareDataDirectory, volumeOf } from "../common/data_directory.ts";
import { firstSteps } from "./first_steps.ts";
import { chooseNodeId } from "./node_id.ts";
import { describeProcess, RecentLog } from "./process_report.ts";
import {
  FileChanges,
  RELOAD_JOB,
  type ReloadedFile,
  reloadFiles,
  watchFiles,
} from "./reloaded_files.ts";
import { openSockets } from "./sockets.ts";
import { openTraceFile } from "./segment_trace_file.ts";
import type { ServePlan, TlsFiles } from "./serve_options.ts";
import { withSingleNodeRemedy } from "../restore/start_remedy.ts";
import { VERSION } from "../common/version.ts";
import type { WorkerSource } from "../workers/mod.ts";
import { processMetrics } from "./process_metrics.ts";

const DEV_DATA_PREFIX = "walrus-dev-";

/** Resources that are bundled in the executable, but loaded from files when running from source. */
export interface BundledResources {
  /** Returns the files of the web console. Called on the first browser request. */
  loadConsole: () => Promise<ConsoleFiles>;
  worker: WorkerSource;
}

/**
 * Runs a node until a signal or a failure stops it, and returns the exit code.
 *
 * @param options `program` is the command that invokes this program, for the hints in the log.
 * @throws the error that prevented the node from starting, or that stopped it.
 */
export async function serve(
  plan: ServePlan,
  signals: ProcessSignals,
  { program, ...bundled }: BundledResources & { program: string },
): Promise<number> {
  // Prepare the directory first, because it may contain the log files.
  if (plan.dataDir !== null) {
    await prepareDataDirectory(plan.dataDir, [plan.logFile, plan.auditLog]);
  }
  const log = openLog(plan);
  const { logger } = log;
  logCrashes(logger);
  signals.stop.addEventListener("abort", () => {
    const signal = signals.stop.reason.message;
    logger.log("info", `Stopping (${signal}). Send a second signal to exit immediately`);
  });
  signals.onKill((reason) => {
    logger.log("warn", "Forced exit; the next startup will run crash recovery", { reason });
  });
  const deps = { ...log, ...bundled, signals };
  if (plan.dataDir !== null) {
    return await serveFrom({ ...plan, dataDir: plan.dataDir, program }, deps)
      .catch((error) => {
        // The caller writes the error to stderr, which may be unmonitored if there is a log file.
        const reason = describeError(error, { withStack: true });
        if (log.logFile !== null) {
          logger.log("error", "fatal error; the node is exiting", { reason });
        }
        throw error;
      });
  }
  const dataDir = await Deno.makeTempDir({ prefix: DEV_DATA_PREFIX });
  // This listener also runs when a second Ctrl-C forces an exit.
  globalThis.addEventListener("unload", () => removeDevData(dataDir, logger));
  logger.log("info", "--dev: the data directory is temporary, and will be deleted at shutdown");
  return await serveFrom({ ...plan, dataDir, program }, deps);
}

function removeDevData(directory: string, logger: Logger): void {
  try {
    Deno.removeSync(directory, { recursive: true });
  } catch (error) {
    logger.log("warn", "failed to delete the temporary data directory", { reason: `${error}` });
  }
}

interface ResolvedPlan extends ServePlan {
  dataDir: string;
  /** The program name for the getting-started hints. */
  program: string;
}

async function serveFrom(
  plan: ResolvedPlan,
  { auditLog, loadConsole, logger, logFile, recentLog, signals, worker }: Log & BundledResources & {
    signals: ProcessSignals;
  },
): Promise<number> {
  const { bootstrap, dataDir, traceDirectory, passwordFile } = plan;
  const tlsChanges = await FileChanges.of(Object.values(plan.tls ?? {}));
  const passwordChanges = await FileChanges.of([passwordFile]);
  const tls = plan.tls && readTls(plan.tls, logger);
  const passwords = new Passwords(
    passwordFile === null ? [] : readPasswords("--cluster-password-file", passwordFile),
  );
  const { disableUring } = plan;
  const { reactor, clock, tcp, shimPath, reason } = await openSockets({ isDisabled: disableUring });
  if (reactor === null) logger.log("debug", "Using the runtime's sockets", { reason });
  else logger.log("debug", "Using native sockets");
  // Every package sets this variable, and has a shim for Linux.
  if (
    reactor === null && !disableUring && Deno.build.os === "linux" && Deno.env.get("WALRUS_SHIM")
  ) {
    logger.log("warn", "the native shim is unavailable; the node will use more CPU", { reason });
  }
  const network = new RealNetwork(tls?.settings, tcp, { proxies: plan.proxies });
  const disk = await openDisk({
    directory: dataDir,
    disableUring,
    watcher: reactor,
    ...(shimPath && { shimPath }),
  }).catch((error) => {
    if (error instanceof DiskError && error.code === "Denied") {
      throw new FailureError(`${error.message} This process runs as uid ${Deno.uid()}.`);
    }
    if (!(error instanceof DiskError) || error.code !== "Locked") throw error;
    throw new FailureError(
      `The data directory ${resolve(dataDir)} is in use by another process. ` +
        "Stop that process, or give this node its own --data-dir, --client-port and --raft-port.",
    );
  });
  const objectStore = plan.bucket &&
    (await import("../workers/bucket_thread.ts")).openBucket(plan.bucket.url, worker, {
      ...plan.bucket,
      dataDir,
    });
  const world: NodeWorld = {
    clock,
    random: new RealRandom(),
    network,
    disk,
    logger,
    crc32c: disk.crc32c,
    bootId: bootId(),
    scratch: scratchIn(dataDir),
    readConfigFile,
    resolveHost,
    http: sendHttpRequest,
    openSchemas: plan.openSchemas,
    openFilesMax: openFileLimit(),
    startCleaner: () => startCleanerThread(worker),
    ...(objectStore &&
      { objectStore, buildObject: objectStore.buildObject, sha256: sha256InBackground }),
    ...(objectStore && bootstrap === "guarded" && {
      requireNoBackup: async () => (await import("./bootstrap.ts")).requireNoBackup(objectStore),
    }),
    ...(objectStore && typeof bootstrap === "object" && {
      beforeBootstrap: async (hasCluster) => {
        const { restoreBackup } = await import("./bootstrap.ts");
        const deps = { disk, hasCluster, logger, objectStore, worker };
        await restoreBackup({ ...plan, bootstrap }, deps);
        if (plan.needsLogin) requireLogin(plan, await readIdentity(disk));
      },
    }),
    volume: () => volumeOf(dataDir),
    describeProcess: () => describeProcess(plan, recentLog),
    ...(auditLog !== null && { auditLogger: auditLoggerTo(auditLog) }),
  };
  let endMs = tls && tls.certificateExpiryMs;
  const reloadableFiles: ReloadedFile[] = [];
  if (logFile !== null) reloadableFiles.push({ name: "log file", read: () => logFile.reopen() });
  if (auditLog !== null) reloadableFiles.push({ name: "audit log", read: () => auditLog.reopen() });
  if (plan.tls !== null) {
    const files = plan.tls;
    const read = () => {
      const { settings, certificateExpiryMs } = readTls(files, logger);
      network.replaceTls(settings);
      endMs = certificateExpiryMs;
    };
    reloadableFiles.push({ name: "certificates", read, changes: tlsChanges });
  }
  if (passwordFile !== null) {
    const read = () => passwords.replace(readPasswords("--cluster-password-file", passwordFile));
    reloadableFiles.push({ name: "passwords", read, changes: passwordChanges });
  }
  let reloadJob: BackgroundJob | null = null;
  signals.onReload(() => reloadFiles(reloadableFiles, { cause: "SIGHUP", job: reloadJob, logger }));
  const fileWatch = watchFiles(reloadableFiles, {
    clock,
    reload: (file) => reloadFiles([file], { cause: "file changed", job: reloadJob, logger }),
  });
  const certificateWatch = watchCertificate({ clock, endMs: () => endMs ?? Infinity, logger });
  let ownerListener: UnixListener | null = null;
  try {
    // UP4. Refuse the directory of a newer release before its owner token is replaced.
    const identity = await readIdentity(disk);
    const nodeId = chooseNodeId(plan, identity);
    // A backup may have users, so a node that must restore one is checked after the restore.
    const mustRestore = world.beforeBootstrap && membersOf(plan.config).length === 0 &&
      await needsCluster(disk);
    if (plan.needsLogin && !mustRestore) requireLogin(plan, identity);
    plan = { ...plan, config: { ...plan.config, nodeId } };
    logger.log("info", `Walrus ${VERSION}`, { node: nodeId, dataDir: resolve(dataDir) });
    if (traceDirectory !== null) world.segmentEvents = openTraceFile(traceDirectory, nodeId);
    // A node with peers loads its HTTP code now, instead of at the first request. Loading blocks
    // the event loop, and on a busy host the peers would take that pause for a failure.
    const peers = [...membersOf(plan.config), ...identity?.peers ?? []];
    if (peers.length > 0) await loadHttpCode();
    const memoryBytes = chooseMemoryBytes(plan.memoryBytes, { ...readMemoryLimits(), logger });
    const collector = new GarbageCollector();

    watchMemory(memoryBytes, { collector, logger, scheduler: clock.scheduler });
    const config = {
      ...plan.config,
      memoryBytes,
      loadConsole,
      certificateExpiryMs: () => endMs,
      residentBytes: () => Deno.memoryUsage().rss,
      passwords,
      ...(plan.proxies && { isProxy: (host: string) => plan.proxies!.has(host) }),
      ...createOwnerToken(dataDir, logger),
    };
    // Open the data directory's Unix socket only after this start's superuser token is written to
    // the directory. Otherwise a waiting CLI would connect with the previous token, and its login
    // would fail.
    ownerListener = await openOwnerSocket(dataDir, logger);
    if (ownerListener !== null) world.ownerListener = ownerListener;
    const node = await startNode(config, world, { signal: signals.stop }).catch((error) => {
      const refused = { dataDir, bucketUrl: plan.bucket?.url ?? null, wallMs: clock.wallMs() };
      throw identity === null ? error : withSingleNodeRemedy(error, { ...refused, identity });
    });
    node.metrics.register({ metrics: processMetrics(config.certificateExpiryMs) });
    reloadJob = node.jobs.register(RELOAD_JOB);
    const { listen, advertised = listen } = plan.config.clients[0]!;
    if (!isLoopback(listen.host) && isLoopback(advertised.host)) {
      logger.log(
        "info",
        `Kafka clients are sent to ${formatAddress(node.clientAddress)}. If they use another ` +
          "host or port, set --client-advertise-host <host> --client-advertise-port <port>",
      );
    }
    signals.stop.addEventListener("abort", () => node.stop());
    // The signal may have arrived after startup finished but before the listener was added.
    if (signals.stop.aborted) node.stop();
    const { isAutoCreateForText, isNodeIdImplicit } = plan.config;
    const showsFirstSteps = Boolean(isAutoCreateForText || isNodeIdImplicit) &&
      !identity?.clusterId;
    return await runNode(node, plan, { logger, showsFirstSteps });
  } catch (error) {
    if (error instanceof StopRequest) return EXIT.ok;
    throw error;
  } finally {
    certificateWatch.cancel();
    fileWatch.cancel();
    objectStore?.close();
    // Remove the socket while the directory is locked. Afterwards it may belong to the next
    // process.
    await ownerListener?.[Symbol.asyncDispose]();
    await disk.close();
    reactor?.close();
  }
}

/** @throws {UsageError} if any client would have full access. */
function requireLogin({ config, passwordFile }: ServePlan, identity: Identity | null): void {
  const { clientCertificates, issuers = [], joinToken } = config;
  const hasUsers = identity?.clusterId ? identity.hadUsers : joinToken !== undefined;
  // The node itself explains a missing password.
  const hasPassword = passwordFile !== null || (identity?.hadPassword && !config.removesPassword);
  if (hasUsers || hasPassword || clientCertificates || issuers.length > 0) return;
  throw new UsageError(
    "In a container, the node listens on all addresses, but it has no login: pass --cluster-password-file <path>. " +
      "To give every client full access, pass --client-host 0.0.0.0, or --dev for temporary data.",
  );
}

/**
 * Creates the owner socket. The node runs without it if the disk is full, read-only or doesn't
 * support sockets.
 */
function openOwnerSocket(dataDir: string, logger: Logger): Promise<UnixListener | null> {
  return listenOnOwnerSocket(dataDir).catch((error) => {
    logger.log("warn", "failed to create the owner socket; walrus cli --data-dir will not work", {
      reason: error.message,
    });
    return null;
  });
}

/** Writes the owner token. The node runs without it if the disk is full or read-only. */
function createOwnerToken(dataDir: string, logger: Logger): { localToken?: string } {
  try {
    return { localToken: writeOwnerToken(dataDir) };
  } catch (error) {
    const reason = (error as Error).message;
    logger.log("warn", "failed to write the owner token; walrus cli --data-dir will not work", {
      reason,
    });
    return {};
  }
}

/** Reads the TLS files, and warns if a certificate expires soon. @throws {FailureError} */
function readTls(
  files: TlsFiles,
  logger: Logger,
): { settings: TlsSettings; certificateExpiryMs: number } {
  const identity = parseIdentity({
    certificate: readPem("--tls-cert", files.certificate),
    key: readPem("--tls-key", files.key),
  });
  const authorities = files.authority === null ? [] : [readPem("--tls-ca", files.authority)];
  const endMs = chainExpiryMs(identity.certificate, authorities);
  warnIfExpiring({ clock: new RealClock(), endMs: () => endMs, logger });
  const clientAuthorities = files.clientAuthority === undefined
    ? undefined
    : parseClientAuthorities(readPem("--tls-client-ca", files.clientAuthority));
  return { settings: { identity, authorities, clientAuthorities }, certificateExpiryMs: endMs };
}

async function runNode(
  node: Node,
  plan: ResolvedPlan,
  { logger, showsFirstSteps }: { logger: Logger; showsFirstSteps: boolean },
): Promise<number> {
  const address = formatAddress(node.clientAddress);
  const others = node.clientAddresses.slice(1).map(formatAddress);
  // `performance.now()` counts from process start. Users' tests parse this line: see
  // docs/guides/frameworks.md.
  logger.log("info", `Ready in ${Math.round(performance.now())} ms`, {
    clients: address,
    raft: formatAddress(node.raftAddress),
    ...others.length > 0 && { otherClients: others.join(",") },
  });
  if (showsFirstSteps) {
    const createsTopics = plan.config.isAutoCreateForText === true;
    logger.log("info", `The data is in ${resolve(plan.dataDir)}`);
    for (const line of firstSteps(plan.program, { ...plan, address, createsTopics })) {
      logger.log("info", line);
    }
  }
  const failure = await node.stopped;
  if (failure !== null) throw new FailureError(`The node stopped: ${failure.message}`);
  return EXIT.ok;
}

interface Log {
  logger: Logger;
  /** `null` if the log goes to stderr. */
  logFile: LogFile | null;
  auditLog: LogFile | null;
  recentLog: RecentLog;
}

/** @throws {FailureError} */
function openLog(plan: ServePlan): Log {
  const logFile = openLogFile(plan.logFile);
  const write = logFile?.sink ?? unblockedStderrSink();
  const recentLog = new RecentLog();
  const sink = (line: string) => {
    write(line);
    recentLog.add(line);
  };
  const { logFormat: format, logThreshold: threshold } = plan;
  const logger = new LineLogger({ threshold, format, sink, clock: new RealClock() });
  return { logger, logFile, recentLog, auditLog: openLogFile(plan.auditLog) };
}

/** @throws {FailureError} */
function openLogFile(path: string | null): LogFile | null {
  try {
    return path === null ? null : new LogFile(path);
  } catch (error) {
    throw new FailureError(`Can't write the log file ${path}: ${systemReason(error)}.`);
  }
}

/**
 * Creates the audit logger. Programs parse its output, so it is always JSON and ignores
 * `WALRUS_LOG_LEVEL`.
 */
function auditLoggerTo({ sink }: LogFile): Logger {
  return new LineLogger({ format: "json", threshold: "info", sink, clock: new RealClock() });
}
