/**
 * Starts the servers that are measured over TCP.
 *
 * @module
 */

import { findFreePorts, LocalCluster } from "../../../tools/local/mod.ts";
import { requestHttp } from "../../../tests/cluster/reports.ts";
import { type Server, startProcess } from "./server.ts";

/** The paths of the executables. */
export interface Tools {
  /** The load generator. */
  load: string;
  /** The echo server. */
  echo: string;
  redis: string;
  nats: string;
  /** The directory of Kafka's jars. */
  kafka: string;
}

/** A server with its settings. */
export interface ServerKind {
  /** The required tool, or `null` for Walrus. */
  needs: keyof Tools | null;
  /** Whether the server is JIT-compiled, and so needs a longer warm-up. */
  isCompiledLate: boolean;
  start(options: { folder: string; tools: Tools }): Promise<Server>;
}

const READY_TIMEOUT_MS = 30_000;

/** A server that responds to every request without doing any work. */
export const ECHO: ServerKind = {
  needs: "echo",
  isCompiledLate: false,
  start: ({ folder, tools }) => {
    const [port] = findFreePorts(1);
    const args = [`${port}`];
    return startProcess({ command: tools.echo, args, version: "", port: port!, folder });
  },
};

/** Local Walrus nodes. @param source The source directory of another version. */
export function walrus(
  { nodes = 1, source }: { nodes?: number; source?: string } = {},
): ServerKind {
  return {
    needs: null,
    isCompiledLate: true,
    start: async ({ folder }) => {
      const ports = findFreePorts(2 * nodes);
      const [raftPorts, clientPorts] = [ports.slice(0, nodes), ports.slice(nodes)];
      const cluster = new LocalCluster({
        folder,
        raftPorts,
        clientPorts,
        ...source !== undefined && { script: `${source}/main.ts` },
        environment: { WALRUS_GROUP_INITIAL_REBALANCE_DELAY_MS: "0" },
      });
      const stop = async () => {
        await Promise.all(cluster.nodes.map((node) => node.kill()));
        await Deno.remove(folder, { recursive: true });
      };
      try {
        await cluster.start();
        await cluster.nodes[0]!.ready({ timeoutMs: READY_TIMEOUT_MS });
        const { backend } = await requestHttp<{ backend: string }>(clientPorts[0]!, "GET /v1/node");
        const pids = cluster.nodes.map((node) => node.pid!);
        return { version: backend, ports: clientPorts, pids, stop };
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
    isCompiledLate: false,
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

/** NATS JetStream with file storage. */
export function nats(sync: "default" | "always"): ServerKind {
  return {
    needs: "nats",
    isCompiledLate: false,
    start: async ({ folder, tools }) => {
      const [port] = findFreePorts(1);
      const interval = sync === "always" ? ", sync_interval: always" : "";
      const config =
        `host: 127.0.0.1\nport: ${port}\njetstream { store_dir: "${folder}"${interval} }`;
      await Deno.writeTextFile(`${folder}/nats.conf`, config);
      const version = await firstMatch(tools.nats, ["--version"], /v([\d.]+)/);
      const args = ["-c", `${folder}/nats.conf`];
      return startProcess({ command: tools.nats, args, version, port: port!, folder });
    },
  };
}

/** One Kafka broker in combined KRaft mode. @param settings Additional lines for `server.properties`. */
export function kafka(...settings: string[]): ServerKind {
  return {
    needs: "kafka",
    isCompiledLate: true,
    start: async ({ folder, tools }) => {
      const [port, controllerPort] = findFreePorts(2);
      const properties = [
        "process.roles=broker,controller",
        "node.id=1",
        `controller.quorum.voters=1@127.0.0.1:${controllerPort}`,
        `listeners=PLAINTEXT://127.0.0.1:${port},CONTROLLER://127.0.0.1:${controllerPort}`,
        "controller.listener.names=CONTROLLER",
        "offsets.topic.replication.factor=1",
        "transaction.state.log.replication.factor=1",
        "transaction.state.log.min.isr=1",
        "share.coordinator.state.topic.replication.factor=1",
        "share.coordinator.state.topic.min.isr=1",
        "group.initial.rebalance.delay.ms=0",
        `log.dirs=${folder}/data`,
        ...settings,
      ];
      const file = `${folder}/server.properties`;
      await Deno.writeTextFile(file, properties.join("\n"));
      const classes = ["-cp", `${tools.kafka}/*`];
      const clusterId = btoa(folder.slice(-16)).replaceAll("=", "").slice(0, 22);
      const format = [...classes, "kafka.tools.StorageTool", "format", "-t", clusterId, "-c", file];
      await firstMatch("java", format, /Formatting/);
      const args = ["-Xmx1g", "-Xms1g", ...classes, "kafka.Kafka", file];
      const version = kafkaVersion(tools.kafka);
      return startProcess({ command: "java", args, version, port: port!, folder });
    },
  };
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
