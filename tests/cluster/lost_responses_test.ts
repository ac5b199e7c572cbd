/**
 * Runs Java and librdkafka behind a proxy that loses requests and responses, while all processes
 * stay alive. The clients have their default timeouts.
 */

import assert from "node:assert/strict";
import type { KafkaConnection } from "../../server/protocols/kafka/client/mod.ts";
import { findFreePorts } from "../../tools/local/mod.ts";
import { Deployment } from "../conformance/rolling/deployment.ts";
import { type Commands, installMembers } from "../conformance/rolling/member.ts";
import { type Loss, LossyProxy } from "./lossy_proxy.ts";
import { connectKafka, produceValues, stepsOf, until, whileWriting, withCluster } from "./mod.ts";

const GROUP = "lossy";
/** The `resourceType` of a group in IncrementalAlterConfigs. */
const GROUP_RESOURCE = 32;
const DELIVERY_LIMIT = 5;
const GROUP_SETTINGS = {
  "consumer.heartbeat.interval.ms": "500",
  // A member must outlast the start of another one, also on a slow host. The sessions are longer
  // than the timeout of `until`, so no expiry can end a stall that the test looks for.
  "consumer.session.timeout.ms": "300000",
  "share.session.timeout.ms": "300000",
  "share.heartbeat.interval.ms": "500",
  "share.auto.offset.reset": "earliest",
  "share.delivery.count.limit": `${DELIVERY_LIMIT}`,
  "share.record.lock.duration.ms": "5000",
};
const TOPICS = [{ name: "input", numPartitions: 2 }, { name: "other", numPartitions: 1 }];
const CREATE_TIMEOUT_MS = 60_000;
const WRITE_INTERVAL_MS = 100;
const FAULTS = [
  { message: "request", closes: "both" },
  { message: "response", closes: "both" },
  { message: "response", closes: "client" },
] as const;

/** One group on one node, whose members connect through the proxy. */
interface Scene {
  readonly proxy: LossyProxy;
  readonly deployment: Deployment;
  /** A connection that bypasses the proxy. */
  readonly kafka: KafkaConnection;
  /** Writes one record to a partition such as `input/0`, and returns its position. */
  write(partition: string, value: string): Promise<string>;
  /** Waits until all records that have been written so far are processed. */
  untilProcessed(): Promise<void>;
}

const commands = await installMembers();

for (const client of ["java", "librdkafka"] as const) {
  Deno.test(`A KIP-848 group of ${client} survives lost requests and responses`, (t) =>
    withScene({ client, partitions: ["input/0", "input/1"] }, async (scene) => {
      const { deployment, proxy } = scene;
      const step = stepsOf(t);
      await step("a member joins", async () => {
        const apis = ["FindCoordinator", "ConsumerGroupHeartbeat", "OffsetFetch"] as const;
        const losses = apis.flatMap((api) => FAULTS.map((fault) => proxy.lose({ api, ...fault })));
        await deployment.deploy(0, "consumer");
        for (const loss of losses) await loss.untilLost();
        await scene.untilProcessed();
      });
      await step("it consumes and commits", () => loseEach(scene, ["Fetch", "OffsetCommit"]));
      await step("it hands a partition to a second member", () => loseHandover(scene));
      await step("a partition of a lost assignment is consumed", () => loseAssignment(scene));
      await step("all records are processed, and no partition had two owners", async () => {
        await scene.untilProcessed();
        await deployment.stop();
        deployment.assertExclusiveOwnership();
        assert.deepEqual(deployment.members.flatMap(({ losses }) => losses), []);
      });
    }));

  Deno.test(`A share group of ${client} survives lost requests and responses`, (t) =>
    withScene({ client, partitions: ["input/0", "other/0"] }, async (scene) => {
      const step = stepsOf(t);
      await scene.deployment.deploy(0, "share");
      await step("a member joins", () => loseEach(scene, ["ShareGroupHeartbeat"]));
      await step("it consumes", () => loseEach(scene, ["ShareFetch", "ShareAcknowledge"]));
      await step("a last attempt doesn't wait for lost records", () => loseRecords(scene));
      await scene.deployment.stop();
    }));
}

/** Applies each fault to each API. The group must catch up after each. */
async function loseEach(scene: Scene, apis: readonly Loss["api"][]): Promise<void> {
  for (const api of apis) {
    for (const fault of FAULTS) {
      await scene.proxy.lose({ api, ...fault }).untilLost();
      await scene.untilProcessed();
    }
  }
}

/** Starts a second member. The revocation and its confirmation are both lost once. */
async function loseHandover({ deployment, proxy }: Scene): Promise<void> {
  const revocation = proxy.lose({
    api: "ConsumerGroupHeartbeat",
    message: "response",
    closes: "client",
    matches: (_, response) => countOf(response?.assignment?.topicPartitions) === 1,
  });
  const confirmation = proxy.lose({
    api: "ConsumerGroupHeartbeat",
    message: "request",
    closes: "client",
    matches: ({ topicPartitions }) => countOf(topicPartitions) === 1,
  });
  await deployment.deploy(1, "consumer");
  await revocation.untilLost();
  await confirmation.untilLost();
  await deployment.untilProgress();
}

/**
 * Restarts the second member, with this schedule:
 *
 * 1. The second member leaves. The response that assigns its partition to the first one is lost.
 * 2. The second member joins again, before a retry of the first one arrives.
 * 3. The first member is told to keep what it has, so it has no revocation to confirm.
 *
 * A coordinator that waits for a confirmation blocks the partition for `max.poll.interval.ms`,
 * which is longer than the timeout of `until`.
 */
async function loseAssignment({ deployment, kafka, proxy }: Scene): Promise<void> {
  const assignment = proxy.lose({
    api: "ConsumerGroupHeartbeat",
    message: "response",
    closes: "both",
    matches: (_, response) => countOf(response?.assignment?.topicPartitions) === 2,
  });
  {
    using _retries = proxy.lose({
      api: "ConsumerGroupHeartbeat",
      message: "request",
      closes: "both",
      isRepeated: true,
      matches: ({ memberId }) => memberId === assignment.requests[0]?.memberId,
    });
    await deployment.members[1]!.stop();
    await assignment.untilLost();
    await deployment.deploy(1, "consumer");
    await until("each member has one partition as its target", async () => {
      const { groups } = await kafka.ask("ConsumerGroupDescribe", 1, { groupIds: [GROUP] });
      const targets = groups[0]!.members.map((member) => member.targetAssignment.topicPartitions);
      return targets.length === 2 && targets.every((target) => countOf(target) === 1);
    });
  }
  await deployment.untilProgress();
}

/**
 * Loses a response with records, and then lets one record fail until its last attempt. That attempt
 * waits until the member holds no other record. A node that still counts the lost records as held
 * blocks the partition for as long as the topic `other` keeps the member busy.
 */
async function loseRecords({ deployment, proxy, untilProcessed, write }: Scene): Promise<void> {
  await proxy.lose({
    api: "ShareFetch",
    message: "response",
    // If the node saw the connection close, it would end the member's share session.
    closes: "client",
    matches: (_, response) =>
      response!.responses.some(({ partitions }) =>
        partitions.some(({ acquiredRecords }) => acquiredRecords.length > 0)
      ),
  }).untilLost();
  await untilProcessed();
  const poison = await write("input/0", "poison");
  const { processed } = deployment.members[0]!;
  await until(
    "the failing record has its last attempt",
    () => processed.filter((position) => position === poison).length >= DELIVERY_LIMIT,
  );
  await write("input/0", "after the last attempt");
  await untilProcessed();
}

function countOf(topics: readonly { partitions: readonly number[] }[] | null | undefined): number {
  return topics?.flatMap(({ partitions }) => partitions).length ?? 0;
}

/** Runs `test` on a new node, while each of the partitions receives records. */
async function withScene(
  { client, partitions }: { client: keyof Commands; partitions: readonly string[] },
  test: (scene: Scene) => Promise<void>,
): Promise<void> {
  const [proxyPort] = findFreePorts(1) as [number];
  await withCluster({ WALRUS_CLIENT_ADVERTISE_PORT: `${proxyPort}` }, async ({ clientPorts }) => {
    const port = clientPorts[0]!;
    using proxy = new LossyProxy(proxyPort);
    await proxy.listen(port);
    await using stack = new AsyncDisposableStack();
    const kafka = stack.adopt(await connectKafka(port), (connection) => connection.close());
    await createTopicsAndGroup(kafka);
    const instance = { client, isStatic: false };
    const deployment = stack.use(
      new Deployment(
        { group: GROUP, rebalance: "eager", isCopier: false, instances: [instance, instance] },
        { addresses: `127.0.0.1:${proxyPort}`, commands },
      ),
    );
    const written: string[] = [];
    const write = async (partition: string, value: string) => {
      const offset = await produceValues(port, partition, [value]);
      assert.notEqual(offset, null, `a write to ${partition} failed`);
      // Members omit the topic `input` from their positions.
      const position = `${partition.replace("input/", "")}/${offset}`;
      written.push(position);
      return position;
    };
    const writeToAll = () => Promise.all(partitions.map((each) => write(each, "job")));
    const untilProcessed = async () => {
      // With new records, the wait needs progress on each partition.
      await writeToAll();
      const positions = [...written];
      await until("all records are processed", () => deployment.missing(positions).length === 0);
    };
    await whileWriting(
      { write: writeToAll, intervalMs: WRITE_INTERVAL_MS },
      () => test({ deployment, kafka, proxy, untilProcessed, write }),
    );
  }, { nodes: 1 });
}

async function createTopicsAndGroup(kafka: KafkaConnection): Promise<void> {
  const { topics } = await kafka.ask("CreateTopics", 5, {
    topics: TOPICS.map((topic) => ({ ...topic, replicationFactor: -1 })),
    timeoutMs: CREATE_TIMEOUT_MS,
  });
  const configs = Object.entries(GROUP_SETTINGS).map(([name, value]) => ({ name, value }));
  const { responses } = await kafka.ask("IncrementalAlterConfigs", 1, {
    resources: [{ resourceType: GROUP_RESOURCE, resourceName: GROUP, configs }],
  });
  assert.deepEqual([...topics, ...responses].filter(({ errorCode }) => errorCode !== 0), []);
}
