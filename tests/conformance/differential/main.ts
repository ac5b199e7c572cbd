/**
 * The differential test. It sends the same generated requests to one Kafka broker and to four
 * Walrus nodes, and fails on any difference that `intended.ts` doesn't list. Run
 * `deno task test:differential --help`.
 *
 * @module
 */

// deno-lint-ignore-file no-console
import { Argument, Command } from "commander";
import fc from "fast-check";
import { kafka, type Tools } from "../../../bench/peers/wire/servers.ts";
import { STOP_TIMEOUT_MS, withCluster } from "../../cluster/running_cluster.ts";
import { exportLastRelease } from "../../compatibility/builds.ts";
import { firstTestSeed } from "../../helpers/world/test_effort.ts";
import { ACLS, SETTINGS, TOPICS } from "./admin_requests.ts";
import type { Difference } from "./comparison.ts";
import { CLASSIC_GROUPS, CONSUMER_GROUPS, OFFSETS } from "./group_requests.ts";
import { INTENDED } from "./intended.ts";
import { COMPACTED, LOG } from "./log_requests.ts";
import { MIGRATIONS } from "./migration_requests.ts";
import { IDEMPOTENCE, transactions } from "./producer_requests.ts";
import { type Pair, play } from "./sequence.ts";
import { Server } from "./server.ts";
import { type Area, NODES, type Step, textOf, weighted } from "./steps.ts";
import { WalrusClient } from "../../../client/mod.ts";
import { usersBy } from "../../helpers/users.ts";

const AREAS: Readonly<Record<string, Area>> = {
  "topics": TOPICS,
  "settings": SETTINGS,
  "log": LOG,
  "compacted": COMPACTED,
  "idempotence": IDEMPOTENCE,
  "offsets": OFFSETS,
  "classic-groups": CLASSIC_GROUPS,
  "consumer-groups": CONSUMER_GROUPS,
  ...MIGRATIONS,
  "transactions": transactions("newest"),
  "old-transactions": transactions("oldest"),
  "acls": ACLS,
};
const STEPS_MAX = 60;
/** A restart takes as long as hundreds of requests. */
const REQUESTS_PER_RESTART = 500;
const KAFKA_SETTINGS = [
  "auto.create.topics.enable=false",
  "num.partitions=1",
  "offsets.topic.num.partitions=1",
  "transaction.state.log.num.partitions=1",
  "group.initial.rebalance.delay.ms=0",
  "group.consumer.assignment.interval.ms=0",
  "group.consumer.assignor.offload.enable=false",
  "controller.quorum.append.linger.ms=0",
  "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
  "super.users=User:ANONYMOUS",
];
const PASSWORD = "differential-test-password";
const passwordFile = Deno.makeTempFileSync();
Deno.writeTextFileSync(passwordFile, PASSWORD);
const WALRUS_SETTINGS = {
  WALRUS_CLUSTER_PASSWORD_FILE: passwordFile,
  WALRUS_AUTO_CREATE_TOPICS_ENABLE: "false",
  WALRUS_GROUP_INITIAL_REBALANCE_DELAY_MS: "0",
  WALRUS_MAX_SEGMENT_ENTRIES: "5",
  WALRUS_ZONE: "zone",
};

const command = new Command("deno task test:differential")
  .description("Compare Walrus's responses with Kafka's. WALRUS_TEST_SEED sets the first seed.")
  .addArgument(new Argument("[areas...]", "default: all").choices(Object.keys(AREAS)))
  .option("--seconds <n>", "duration of the search; 0 plays one seed", Number, 600)
  .option("--shrink-seconds <n>", "time to shrink each difference", Number, 30)
  .option("--last-release", "test the last release instead of the working tree")
  .option("--kafka-port <port>", "use a running broker with this test's settings", Number)
  .parse(Deno.args, { from: "user" });
const flags = command.opts<
  { seconds: number; shrinkSeconds: number; lastRelease?: true; kafkaPort?: number }
>();
const reported = new Set<string>();

function kindOf({ api, field, kafka, walrus }: Difference): string {
  return `${api} ${field} ${field === "error" ? [kafka, walrus] : [kafka?.error, walrus?.error]}`;
}

/** Plays one seed. Shrinks and prints its first difference of a new kind. */
async function search(pair: Pair, { name, seed }: { name: string; seed: number }): Promise<void> {
  const area = AREAS[name]!;
  const step = weighted([REQUESTS_PER_RESTART, area.steps], [1, { restart: fc.nat(NODES - 1) }]);
  let smallest: { difference: Difference; steps: Step[] } | undefined;
  let endMs = Infinity;
  const isWanted = (each: Difference) =>
    smallest ? kindOf(each) === kindOf(smallest.difference) : !reported.has(kindOf(each));
  const property = fc.property(
    fc.noBias(fc.array(step, { maxLength: STEPS_MAX, size: "max" })),
    async (steps) => {
      if (performance.now() >= endMs) return true;
      const difference = (await play(pair, { area, steps })).find(isWanted);
      if (difference === undefined) return true;
      smallest = { difference, steps: steps.slice(0, difference.stepCount) };
      endMs = Math.min(endMs, performance.now() + 1000 * flags.shrinkSeconds);
      return false;
    },
  );
  await fc.assert(property, { seed, numRuns: 1 }).catch((error) => {
    if (smallest === undefined) throw error;
  });
  if (smallest === undefined) return;
  const { difference, difference: { api, field, item, kafka, walrus }, steps } = smallest;
  reported.add(kindOf(difference));
  console.log(`\nWALRUS_TEST_SEED=${seed} deno task test:differential ${name} --seconds 0`);
  for (const each of steps) {
    console.log(
      "api" in each
        ? `  ${each.api} (${each.version}, node ${each.node + 1}) ${textOf(each.body)}`
        : `  restart node ${each.restart + 1}`,
    );
  }
  console.log(
    `DIFFERENT ${api} ${item} ${field}: Kafka ${textOf(kafka)}, Walrus ${textOf(walrus)}`,
  );
}

async function startKafka(stack: AsyncDisposableStack): Promise<number> {
  const args = [
    "-c",
    '. "$0" && kafka_server_jars >&2 && echo "$KAFKA_SERVER"',
    `${import.meta.dirname}/../kafka/lib.sh`,
  ];
  const { stdout, success } = await new Deno.Command("bash", { args, stderr: "inherit" }).output();
  if (!success) throw new Error("Failed to download Kafka. It needs Java and Maven.");
  const tools = { kafka: new TextDecoder().decode(stdout).trim() } as Tools;
  const broker = await kafka({ settings: KAFKA_SETTINGS }).start({
    folder: await Deno.makeTempDir(),
    tools,
  });
  stack.defer(() => broker.stop());
  return broker.ports[0]!;
}

await using stack = new AsyncDisposableStack();
stack.defer(() => Deno.remove(passwordFile));
const kafkaPort = flags.kafkaPort ?? await startKafka(stack);
await withCluster(WALRUS_SETTINGS, async ({ clientPorts, nodes, restart }) => {
  const owner = await WalrusClient.connect(nodes[0]!.clientAddress, { password: PASSWORD });
  await usersBy(owner).setPassword("admin", PASSWORD);
  await usersBy(owner).grant("admin", [{ operation: "alter", resource: "cluster", name: "" }]);
  owner.close();
  const servers = [new Server([kafkaPort]), new Server(clientPorts, PASSWORD)] as const;
  const counts: Pair["counts"] = { requests: 0, restarts: 0, intended: new Map() };
  const pair: Pair = {
    servers,
    counts,
    async restart(node) {
      counts.restarts++;
      servers[1].disconnect();
      await nodes[node]!.stop({ timeoutMs: STOP_TIMEOUT_MS });
      await restart();
    },
  };
  for (const server of servers) await server.prepare();
  const endMs = performance.now() + 1000 * flags.seconds;
  let seed = firstTestSeed();
  do {
    for (const name of command.args.length > 0 ? command.args : Object.keys(AREAS)) {
      await search(pair, { name, seed });
    }
    seed++;
  } while (performance.now() < endMs);
  for (const server of servers) server.disconnect();
  for (const each of INTENDED) {
    console.log(`${counts.intended.get(each) ?? 0}\tlisted: ${each.request}`);
  }
  console.log(
    `${counts.restarts} restarts, ${reported.size} kinds of unlisted differences`,
  );
  console.log(`Covered ${seed - firstTestSeed()} seeds, with ${counts.requests} requests`);
}, {
  nodes: NODES,
  access: { password: PASSWORD },
  ...flags.lastRelease && { script: `${exportLastRelease()}/main.ts` },
});
Deno.exitCode = Number(reported.size > 0);
