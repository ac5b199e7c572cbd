/**
 * A Kafka 2.8 broker with ZooKeeper, which has a second listener 30 ms away.
 *
 * @module
 */

import { runProgram } from "../../processes.ts";
import { findFreePorts } from "../../../tools/local/mod.ts";
import { DelayingProxy } from "../../cluster/delaying_proxy.ts";
import { startKafka } from "../../cluster/kafka_broker.ts";

/** Installs and starts it, and returns both addresses. `cleanup` stops it. */
export async function startOldKafka(
  cleanup: AsyncDisposableStack,
): Promise<{ addresses: string; far: string }> {
  const jars = (await runProgram("bash", [`${import.meta.dirname}/install_old.sh`])).trim();
  const folder = await Deno.makeTempDir({ prefix: "walrus-test-kafka-" });
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  const [zookeeper, near, proxied, far] = findFreePorts(4) as [number, number, number, number];
  const start = async (main: string, { lines, port }: { lines: string[]; port: number }) => {
    const file = `${folder}/${port}.properties`;
    await Deno.writeTextFile(file, lines.join("\n"));
    const program = await startKafka(file, { jars, main, port });
    cleanup.defer(() => program.kill("SIGKILL"));
  };
  await start("org.apache.zookeeper.server.ZooKeeperServerMain", {
    port: zookeeper,
    lines: [
      `clientPort=${zookeeper}`,
      "clientPortAddress=127.0.0.1",
      `dataDir=${folder}/zookeeper`,
      "admin.enableServer=false",
    ],
  });
  await start("kafka.Kafka", {
    port: near,
    lines: [
      `zookeeper.connect=127.0.0.1:${zookeeper}`,
      `log.dirs=${folder}/kafka`,
      `listeners=NEAR://127.0.0.1:${near},FAR://127.0.0.1:${proxied}`,
      `advertised.listeners=NEAR://127.0.0.1:${near},FAR://127.0.0.1:${far}`,
      "listener.security.protocol.map=NEAR:PLAINTEXT,FAR:PLAINTEXT",
      "inter.broker.listener.name=NEAR",
      "offsets.topic.replication.factor=1",
      "log.cleaner.backoff.ms=200",
      "log.retention.check.interval.ms=500",
    ],
  });
  const proxy = new DelayingProxy(far, { delayMs: 15 });
  cleanup.defer(() => proxy.close());
  await proxy.listen(proxied);
  return { addresses: `127.0.0.1:${near}`, far: `127.0.0.1:${far}` };
}
