/**
 * Starts the servers that are measured over TCP.
 *
 * @module
 */

import { findFreePorts, LocalCluster } from "../../../tools/local/mod.ts";
import { WalrusClient } from "../../../client/mod.ts";
import { makeCertificates } from "../../../tests/cluster/certificates.ts";
import { formatKafka, kafkaProperties, startKafka } from "../../../tests/cluster/kafka_broker.ts";
import { startServer } from "../../../tests/processes.ts";
import type { Server } from "./server.ts";

/** The paths of the executables. */
export interface Tools {
  redis: string;
  /** The directory of Kafka's jars. */
  kafka: string;
}

/** A server with its settings. */
export interface ServerKind {
  /** The required tool, or `null` for Walrus. */
  needs: keyof Tools | null;
  /** The server's warm-up time, as a multiple of `--warm-up`. With 0, it warms up for one turn. */
  warmUpFactor: number;
  start(options: { folder: string; tools: Tools }): Promise<Server>;
}

/** The options that Walrus and Kafka share. */
export interface Deployment {
  nodes?: number;
  hasTls?: boolean;
}

const READY_TIMEOUT_MS = 30_000;
/** The JVM options of Kafka's start script. */
const KAFKA_JVM = [
  "-Xmx1g",
  "-Xms1g",
  "-XX:+UseG1GC",
  "-XX:MaxGCPauseMillis=20",
  "-XX:InitiatingHeapOccupancyPercent=35",
];

/** Local Walrus nodes. @param source The source directory of another version. */
export function walrus(
  { nodes = 1, hasTls, source, environment }: Deployment & {
    source?: string;
    environment?: Record<string, string>;
  } = {},
): ServerKind {
  return {
    needs: null,
    warmUpFactor: nodes === 1 ? 1 : 2,
    start: async ({ folder }) => {
      const tls = hasTls ? await makeCertificates(folder) : undefined;
      const access = tls ? { tls: { authority: await Deno.readTextFile(tls.authority) } } : {};
      const gcLog = `${folder}/gc.log`;
      // V8 traces to stdout, and does not flush it.
      const prefix = ["sh", "-c", 'exec stdbuf -oL "$@" >> "$0"', gcLog];
      const ports = findFreePorts(2 * nodes);
      const [raftPorts, clientPorts] = [ports.slice(0, nodes), ports.slice(nodes)];
      const cluster = new LocalCluster({
        folder,
        raftPorts,
        clientPorts,
        ...source !== undefined && { script: `${source}/main.ts` },
        access,
        namespaceOf: () => ({ host: "127.0.0.1", joinHost: "127.0.0.1", prefix }),
        environment: {
          WALRUS_GROUP_INITIAL_REBALANCE_DELAY_MS: "0",
          DENO_V8_FLAGS: [Deno.env.get("DENO_V8_FLAGS"), "--trace-gc"].filter(Boolean).join(),
          ...tls &&
            {
              WALRUS_TLS_CA: tls.authority,
              WALRUS_TLS_CERT: tls.certificate,
              WALRUS_TLS_KEY: tls.key,
            },
          ...environment,
        },
      });
      const stop = async () => {
        await Promise.all(cluster.nodes.map((node) => node.kill()));
        await Deno.remove(folder, { recursive: true });
      };
      try {
        await cluster.start();
        await cluster.nodes[0]!.ready({ timeoutMs: READY_TIMEOUT_MS });
        await using client = await WalrusClient.connect(cluster.addresses, access);
        const { backend } = await client.http<{ backend: string }>("GET /v1/node");
        const pids = cluster.nodes.map((node) => node.pid!);
        return {
          version: backend,
          ports: clientPorts,
          pids,
          authority: tls?.authority,
          fullCollections: () => countMatches([gcLog], /Mark-Compact/g),
          stop,
        };
      } catch (error) {
        await stop();
        throw error;
      }
    },
  };
}

/** Redis Streams, with the append-only file. */
export function redis(appendfsync: "always" | "everysec"): ServerKind {
  return {
    needs: "redis",
    warmUpFactor: 0,
    start: async ({ folder, tools }) => {
      const [port] = findFreePorts(1);
      const args = ["--port", `${port}`, "--bind", "127.0.0.1", "--dir", folder, "--save", ""];
      args.push("--appendonly", "yes", "--appendfsync", appendfsync);
      args.push("--auto-aof-rewrite-percentage", "0");
      const version = await firstMatch(tools.redis, ["--version"], /v=([\d.]+)/);
      await using stack = new AsyncDisposableStack();
      stack.defer(() => Deno.remove(folder, { recursive: true }));
      const server = await startServer([tools.redis, ...args], port!);
      stack.defer(() => server.kill("SIGKILL"));
      const running = stack.move();
      return { version, ports: [port!], pids: [server.pid], stop: () => running.disposeAsync() };
    },
  };
}

/**
 * Kafka brokers in combined KRaft mode.
 * @param settings Additional lines for `server.properties`.
 */
export function kafka(
  { nodes = 1, hasTls, settings = [] }: Deployment & { settings?: readonly string[] } = {},
): ServerKind {
  return {
    needs: "kafka",
    warmUpFactor: nodes === 1 ? 3 : 6,
    start: async ({ folder, tools }) => {
      await using stack = new AsyncDisposableStack();
      stack.defer(() => Deno.remove(folder, { recursive: true }));
      const tls = hasTls ? await makeCertificates(folder) : undefined;
      const ports = findFreePorts(2 * nodes);
      const controllerPorts = ports.splice(nodes);
      const version = kafkaVersion(tools.kafka);
      const clusterId = btoa(folder.slice(-16)).replaceAll("=", "").slice(0, 22);
      // A broker listens only when a majority of the controllers is running.
      const starts = ports.map(async (port, id) => {
        const own = `${folder}/${id}`;
        const file = `${own}/server.properties`;
        const properties = kafkaProperties({ id, port, controllerPorts, tls });
        await Deno.mkdir(own);
        await Deno.writeTextFile(
          file,
          [...properties, `log.dirs=${own}/data`, ...settings].join("\n"),
        );
        await formatKafka(file, { clusterId, jars: tools.kafka });
        const jvm = [...KAFKA_JVM, `-Xlog:gc:${own}/gc.log`];
        const broker = await startKafka(file, { jars: tools.kafka, jvm, port });
        stack.defer(() => broker.kill("SIGKILL"));
        return broker.pid;
      });
      // If one broker fails, the stack must contain the others.
      await Promise.allSettled(starts);
      const pids = await Promise.all(starts);
      const running = stack.move();
      const gcLogs = ports.map((_, id) => `${folder}/${id}/gc.log`);
      return {
        version,
        ports,
        pids,
        authority: tls?.authority,
        // Each concurrent marking of the whole heap has one remark pause.
        fullCollections: () => countMatches(gcLogs, /Pause (Full|Remark)/g),
        stop: () => running.disposeAsync(),
      };
    },
  };
}

function countMatches(files: readonly string[], pattern: RegExp): number {
  return files.flatMap((file) => Deno.readTextFileSync(file).match(pattern) ?? []).length;
}

function kafkaVersion(jars: string): string {
  const names = [...Deno.readDirSync(jars)].map((entry) => entry.name);
  return /kafka-clients-([\d.]+)\.jar/.exec(names.join(" "))?.[1] ?? "?";
}

/** Returns the matching part of a program's output. @throws {Error} if there is no match. */
async function firstMatch(command: string, args: string[], pattern: RegExp): Promise<string> {
  const { stdout, stderr } = await new Deno.Command(command, { args }).output();
  const decoder = new TextDecoder();
  const text = decoder.decode(stdout) + decoder.decode(stderr);
  const match = pattern.exec(text);
  if (match === null) {
    throw new Error(`${command} ${args.join(" ")} printed: ${text.slice(0, 500)}`);
  }
  return match[1] ?? match[0];
}
