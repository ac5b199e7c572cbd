/**
 * Runs a test with Kafka as the source of a mirror, and Walrus as its target.
 *
 * @module
 */

import assert from "node:assert/strict";
import { MirrorOperator } from "../../cluster/mirror_operator.ts";
import { type RunningCluster, until, withCluster } from "../../cluster/mod.ts";
import { Clients, install } from "./clients.ts";
import { KafkaCluster } from "./kafka_cluster.ts";

/** Both clusters and their clients. No mirror is started yet. */
export interface MirrorSite {
  readonly kafka: KafkaCluster;
  readonly walrus: RunningCluster;
  readonly clients: Clients;
  readonly operator: MirrorOperator;
  /** Runs commands of `Mirror.java` on Kafka, in order. */
  onKafka(...commands: string[]): Promise<void>;
  /**
   * Waits for equal start offsets and last stable offsets, and compares the records. Returns their
   * number.
   */
  assertCopied(...topics: string[]): Promise<number>;
}

/**
 * Starts two clusters of equal size, runs the test, and always stops them. `environment` is for
 * Walrus.
 */
export async function withMirrorSite(
  environment: Record<string, string>,
  test: (site: MirrorSite) => Promise<void>,
  { nodes = 3 }: { nodes?: number } = {},
): Promise<void> {
  const installation = await install();
  await using kafka = new KafkaCluster(installation.jars, nodes);
  await using clients = new Clients(installation);
  await kafka.start();
  await withCluster(environment, (walrus) =>
    test({
      kafka,
      walrus,
      clients,
      operator: new MirrorOperator(walrus.cluster.addresses),
      async onKafka(...commands) {
        for (const command of commands) await clients.run(kafka, command);
      },
      async assertCopied(...topics) {
        await until("both sides have the same offsets", async () => {
          const expected = await clients.run(kafka, `offsets ${topics}`);
          assert.deepEqual(await clients.run(walrus.cluster, `offsets ${topics}`), expected);
          return true;
        });
        return clients.assertSameRecords(topics, { source: kafka, target: walrus.cluster });
      },
    }), { nodes });
}
