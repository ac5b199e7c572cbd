/**
 * Rolls real clients from the classic group protocol to the consumer protocol, and back (KIP-848).
 * With the argument `kafka` (`deno test -A FILE -- kafka`), the test runs on Kafka as a control.
 */

import assert from "node:assert/strict";
import type { KafkaConnection } from "../../server/protocols/kafka/client/mod.ts";
import { Clients, install, type Side } from "../conformance/mirror/clients.ts";
import { KafkaCluster } from "../conformance/mirror/kafka_cluster.ts";
import { type Application, Deployment, type Protocol } from "../conformance/rolling/deployment.ts";
import { installMembers } from "../conformance/rolling/member.ts";
import { connectKafka, stepsOf, until, whileWriting, withCluster } from "./mod.ts";

const IS_KAFKA = Deno.args.includes("kafka");
/**
 * The instance that leads the classic group at its conversion. Instance 4 is librdkafka, which adds
 * user data to cooperative assignments. Kafka refuses to convert such a group.
 */
const LEADER_INDEX = IS_KAFKA ? 5 : 4;
const PARTITIONS = { input: 12, copiers: 2 } as const;
const CREATE_TIMEOUT_MS = 60_000;
const WRITE_INTERVAL_MS = 1000;
/** The coordinator is killed while this instance changes to the consumer protocol. */
const KILL_INDEX = 3;
/** The `memberType` of the consumer protocol in ConsumerGroupDescribe. */
const CONSUMER_MEMBER = 1;
const INSTANCES = [false, true].flatMap((isStatic) =>
  (["java", "librdkafka", "franz-go"] as const).map((client) => ({ client, isStatic }))
);
/**
 * The first instance converts a group, and the last one converts it back. Each is static in one
 * order.
 */
const REVERSED = INSTANCES.toReversed();
const APPLICATIONS: readonly Application[] = [
  { group: "eager", rebalance: "eager", isCopier: false, instances: INSTANCES },
  { group: "cooperative", rebalance: "cooperative", isCopier: false, instances: REVERSED },
  { group: "copiers", rebalance: "cooperative", isCopier: true, instances: INSTANCES },
];

/** Three nodes of Walrus or Kafka. */
interface Brokers extends Side {
  readonly ports: readonly number[];
  kill(index: number): Promise<unknown>;
  restart(index: number): Promise<void>;
}

const installation = await install();
const commands = await installMembers();

Deno.test("Groups roll to the consumer protocol and back, while their coordinator is killed", (t) =>
  withBrokers(async (brokers) => {
    const step = stepsOf(t);
    await using stack = new AsyncDisposableStack();
    const clients = stack.use(new Clients(installation));
    const run = (command: string) => clients.run(brokers, command);
    await createTopics(brokers);
    const deployments = APPLICATIONS.map((application) =>
      stack.use(new Deployment(application, { addresses: brokers.addresses, commands }))
    );
    const deploy = (index: number, protocol: Protocol) =>
      Promise.all(deployments.map((each) => each.deploy(index, protocol)));
    const untilWorking = async (converted: number) => {
      await Promise.all(deployments.map((each) => each.untilProgress()));
      for (const { group } of APPLICATIONS) await untilConverted(brokers, { group, converted });
    };

    const write = () => run("write input none 10");
    await whileWriting({ write, intervalMs: WRITE_INTERVAL_MS }, async () => {
      await step("classic members start", async () => {
        await deploy(LEADER_INDEX, "classic");
        await Promise.all(deployments.map((each) => each.untilProgress()));
        for (const index of INSTANCES.keys()) {
          if (index !== LEADER_INDEX) await deploy(index, "classic");
        }
        await untilWorking(0);
      });
      for (const protocol of ["consumer", "classic"] as const) {
        for (const index of INSTANCES.keys()) {
          await step(`instance ${index} changes to the ${protocol} protocol`, async () => {
            await deploy(index, protocol);
            if (protocol === "consumer" && index === KILL_INDEX) await killCoordinator(brokers);
            await untilWorking(protocol === "consumer" ? index + 1 : INSTANCES.length - index - 1);
          });
        }
      }
    });

    const input = (await run("read input")).map((line) => line.split(" ").slice(1, 3).join("/"));
    for (const deployment of deployments) {
      const { group, isCopier } = deployment.application;
      await t.step(`${group} processes all ${input.length} records`, async () => {
        await until("no record is missing", () => deployment.missing(input).length === 0);
        // Java's classic consumer reports its partitions as lost if it closes during a rebalance,
        // and the first member that stops causes one.
        const losses = deployment.members.flatMap((member) => member.losses);
        await deployment.stop();
        deployment.assertExclusiveOwnership();
        // Kafka may fence a classic member when it converts the group back.
        if (!IS_KAFKA) assert.deepEqual(losses, []);
        if (!isCopier) return;
        const copies = (await run(`read ${group}`)).map((line) => line.split(" ")[6]);
        assert.equal(copies.length, input.length);
        assert.deepEqual(new Set(input).difference(new Set(copies)), new Set());
      });
    }
  }));

async function withBrokers(test: (brokers: Brokers) => Promise<void>): Promise<void> {
  if (!IS_KAFKA) {
    return await withCluster(
      {},
      ({ clientPorts: ports, cluster: { addresses }, nodes, restart }) =>
        test({ addresses, ports, kill: (index) => nodes[index]!.kill(), restart }),
    );
  }
  await using kafka = new KafkaCluster(installation.jars, 3);
  // As in Walrus, all groups have the same coordinator.
  await kafka.start((lines) => [...lines, "offsets.topic.num.partitions=1"]);
  await test({
    addresses: kafka.addresses,
    ports: kafka.ports,
    kill: (index) => kafka.killBroker(index),
    restart: (index) => kafka.startBroker(index),
  });
}

async function ask<T>(port: number, request: (kafka: KafkaConnection) => Promise<T>): Promise<T> {
  const kafka = await connectKafka(port);
  return await request(kafka).finally(() => kafka.close());
}

async function createTopics({ ports }: Brokers): Promise<void> {
  const topics = Object.entries(PARTITIONS).map(([name, numPartitions]) => (
    { name, numPartitions, replicationFactor: -1 }
  ));
  // Kafka rejects the request until all brokers have registered.
  for (const port of ports) {
    await until("the broker has the topics", () =>
      ask(port, async (kafka) => {
        await kafka.ask("CreateTopics", 5, { topics, timeoutMs: CREATE_TIMEOUT_MS });
        const metadata = await kafka.ask("Metadata", 9, { topics, allowAutoTopicCreation: false });
        return metadata.topics.every(({ errorCode }) => errorCode === 0);
      }));
  }
}

async function coordinatorPort(port: number): Promise<number> {
  const key = APPLICATIONS[0]!.group;
  const found = await ask(port, (kafka) => kafka.ask("FindCoordinator", 2, { key }));
  assert.equal(found.errorCode, 0);
  return found.port;
}

/** Kills the coordinator, and restarts it after the failover. */
async function killCoordinator({ kill, ports, restart }: Brokers): Promise<void> {
  const victim = await coordinatorPort(ports[0]!);
  const survivor = ports.find((port) => port !== victim)!;
  await kill(ports.indexOf(victim));
  await until("the coordinator has moved", async () => await coordinatorPort(survivor) !== victim);
  await restart(ports.indexOf(victim));
}

/** Waits until the group has all instances, of which `converted` use the consumer protocol. */
function untilConverted(
  { ports }: Brokers,
  { converted, group }: { group: string; converted: number },
): Promise<void> {
  const isConverted = async (kafka: KafkaConnection) => {
    if (converted === 0) {
      const { groups } = await kafka.ask("DescribeGroups", 5, { groups: [group] });
      return groups[0]!.groupState === "Stable" && groups[0]!.members.length === INSTANCES.length;
    }
    const { groups } = await kafka.ask("ConsumerGroupDescribe", 1, { groupIds: [group] });
    const { members } = groups[0]!;
    return members.length === INSTANCES.length &&
      members.filter(({ memberType }) => memberType === CONSUMER_MEMBER).length === converted;
  };
  return until(
    `${group} has ${converted} members with the consumer protocol`,
    async () => ask(await coordinatorPort(ports[0]!), isConverted),
  );
}
