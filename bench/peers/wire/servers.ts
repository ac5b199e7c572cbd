/**
 * Starts the servers that are measured over TCP.
 *
 * @module
 */

import { findFreePorts, LocalCluster } from "../../../tools/local/mod.ts";
import { WalrusClient } from "../../../client/mod.ts";
import { type Certificates, makeCertificates } from "../../../tests/cluster/certificates.ts";
import { type Server, startProcess } from "./server.ts";

/** The paths of the executables. */
export interface Tools {
  /** The load generator. */
  load: string;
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
      return startProcess({ command: tools.redis, args, version, port: port!, folder });
    },
  };
}

/** Kafka brokers in combined KRaft mode. @param settings Additional lines for `server.properties`. */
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
      const classes = ["-cp", `${tools.kafka}/*`];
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
        const format = [
          ...classes,
          "kafka.tools.StorageTool",
          "format",
          "-t",
          clusterId,
          "-c",
          file,
        ];
        await firstMatch("java", ["-XX:TieredStopAtLevel=1", ...format], /Formatting/);
        const args = [...KAFKA_JVM, `-Xlog:gc:${own}/gc.log`, ...classes, "kafka.Kafka", file];
        const broker = await startProcess({ command: "java", args, version, port, folder: own });
        stack.defer(broker.stop);
        return broker.pids;
      });
      // If one broker fails, the stack must contain the others.
      await Promise.allSettled(starts);
      const pids = (await Promise.all(starts)).flat();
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

/** Returns the lines of `server.properties` for one broker, except for `log.dirs`. */
export function kafkaProperties({ id, port, controllerPorts, tls }: {
  id: number;
  port: number;
  controllerPorts: readonly number[];
  tls: Certificates | undefined;
}): string[] {
  const nodes = controllerPorts.length;
  const majority = Math.floor(nodes / 2) + 1;
  const pem = (path: string) => Deno.readTextFileSync(path).replaceAll("\n", "\\n");
  return [
    "process.roles=broker,controller",
    `node.id=${id}`,
    `controller.quorum.voters=${controllerPorts.map((port, id) => `${id}@127.0.0.1:${port}`)}`,
    `listeners=BROKER://127.0.0.1:${port},CONTROLLER://127.0.0.1:${controllerPorts[id]}`,
    `listener.security.protocol.map=BROKER:${tls ? "SSL" : "PLAINTEXT"},CONTROLLER:PLAINTEXT`,
    "inter.broker.listener.name=BROKER",
    "controller.listener.names=CONTROLLER",
    `default.replication.factor=${nodes}`,
    `min.insync.replicas=${majority}`,
    `offsets.topic.replication.factor=${nodes}`,
    `transaction.state.log.replication.factor=${nodes}`,
    `transaction.state.log.min.isr=${majority}`,
    `share.coordinator.state.topic.replication.factor=${nodes}`,
    `share.coordinator.state.topic.min.isr=${majority}`,
    "group.initial.rebalance.delay.ms=0",
    ...tls === undefined ? [] : [
      "ssl.keystore.type=PEM",
      `ssl.keystore.key=${pem(tls.key)}`,
      `ssl.keystore.certificate.chain=${pem(tls.certificate)}`,
      "ssl.truststore.type=PEM",
      `ssl.truststore.location=${tls.authority}`,
    ],
  ];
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
