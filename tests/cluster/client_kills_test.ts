/**
 * Runs consumer groups of both protocols and an idempotent producer, while nodes and members are
 * killed alternately. The clients use librdkafka, which `tests/conformance/kafka/install.sh python`
 * installs. With `WALRUS_TEST_EFFORT=10` the test runs for ten minutes.
 *
 * @module
 */

import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { skippable, testRounds } from "../helpers/world/mod.ts";
import { GroupWork } from "../checkers/group_work.ts";
import {
  clientSource,
  connectKafka,
  pause,
  type Program,
  PYTHON,
  type RunningCluster,
  startProgram,
  stateOf,
  until,
  whyNoClient,
  withCluster,
} from "./mod.ts";

const TOPIC = "orders";
const PARTITIONS = 4;
/** Each group is named after its group protocol. */
const GROUPS = ["classic", "consumer"] as const;
const MEMBERS = 2;
/** Number of messages that each group processes between two kills. */
const BETWEEN_KILLS = 300;
/** Causes constant rollovers: segments are small, and a restarted node soon regains leadership. */
const ENVIRONMENT = {
  WALRUS_MAX_SEGMENT_ENTRIES: "1000",
  WALRUS_MONITOR_CHECK_MS: "500",
  WALRUS_BALANCE_AFTER_MS: "1000",
};
const READ_COMMITS_EVERY_MS = 500;
const CLIENT = [PYTHON, clientSource("under_kills.py")];

type GroupName = (typeof GROUPS)[number];

/** Runs the client processes, and records their reports. */
class Clients {
  readonly work: Readonly<Record<GroupName, GroupWork>> = {
    classic: new GroupWork(),
    consumer: new GroupWork(),
  };
  /** Acknowledged values, by partition and offset, such as `2/17`. */
  readonly acknowledged: Map<string, string> = new Map();
  /** Messages that were acknowledged without an offset. */
  readonly #unplaced: { partition: string; value: string }[] = [];
  /** The final content of the topic, by partition and offset. */
  readonly read: Map<string, string> = new Map();
  readonly errors: string[] = [];
  readonly #addresses: string;
  readonly #members: Map<string, Program> = new Map();
  readonly #producer: Program;
  #lives = 0;

  constructor(addresses: string) {
    this.#addresses = addresses;
    this.#producer = startProgram([...CLIENT, addresses, TOPIC, "produce"], (words) => {
      const [what, partition, offset, value] = words;
      if (what === "stored" && offset === "None") {
        this.#unplaced.push({ partition: partition!, value: value! });
      } else if (what === "stored") this.acknowledged.set(`${partition}/${offset}`, value!);
      else this.errors.push(`producer: ${words.join(" ")}`);
    });
    for (const group of GROUPS) for (let i = 0; i < MEMBERS; i++) this.#startMember(group);
  }

  #startMember(group: GroupName): void {
    const name = `${group}-${++this.#lives}`;
    this.#members.set(name, this.#startKafka(group, name));
  }

  #startKafka(group: GroupName, name: string): Program {
    const work = this.work[group];
    return startProgram([...CLIENT, this.#addresses, TOPIC, group, group], (words) => {
      const [what, partition, offset] = [words[0], Number(words[1]), Number(words[2])];
      if (what === "assigned") work.assigned(name, partition);
      else if (what === "handled") work.handled(name, partition, offset);
      else if (what === "committed") work.committed(partition, offset);
      else if (what === "lost" || what === "uncommitted") work.excuse(name);
      else if (what !== "revoked") this.errors.push(`${name}: ${words.join(" ")}`);
    });
  }

  /** Kills the oldest member of a group, and starts a new one. */
  async replaceMember(group: GroupName): Promise<void> {
    const [name, member] = [...this.#members].find(([name]) => name.startsWith(group))!;
    this.#members.delete(name);
    await member.kill("SIGKILL");
    this.work[group].excuse(name);
    this.#startMember(group);
  }

  /** Waits until each group has processed `more` additional messages. */
  async untilHandled(more: number, what: string): Promise<void> {
    const goals = GROUPS.map((group) => [group, this.work[group].count + more] as const);
    for (const [group, goal] of goals) await this.#until(group, goal, what);
  }

  /**
   * Waits until each group has processed all messages acknowledged so far, which proves that no
   * partition is stuck.
   */
  async untilCaughtUp(): Promise<void> {
    const size = this.acknowledged.size + this.#unplaced.length;
    for (const group of GROUPS) await this.#until(group, size, "up to the end");
  }

  #until(group: GroupName, count: number, what: string): Promise<void> {
    return until(`${group} handles messages ${what}`, () => {
      assert.deepEqual([...this.errors, ...this.work[group].failures], []);
      return this.work[group].count >= count;
    });
  }

  /** Stops the producer. Resolves when it has reported the outcome of every message. */
  async stopProducer(): Promise<void> {
    await this.#producer.kill("SIGTERM");
  }

  /**
   * Looks up the offsets of messages that were acknowledged without one. librdkafka treats a failed
   * batch as stored if a later batch succeeds, because the later sequence numbers couldn't have
   * been accepted otherwise.
   */
  placeAll(): void {
    for (const { partition, value } of this.#unplaced) {
      const place = [...this.read].find(([at, read]) =>
        read === value && at.startsWith(`${partition}/`) && !this.acknowledged.has(at)
      );
      this.acknowledged.set(place?.[0] ?? `${partition}/nowhere: ${value}`, value);
    }
  }

  async stop(signal: Deno.Signal): Promise<void> {
    const programs = [this.#producer, ...this.#members.values()];
    await Promise.all(programs.map((program) => program.kill(signal)));
  }
}

/**
 * Polls the committed offsets of all groups, to check that committed messages are never
 * redelivered.
 */
async function followCommits(
  client: WalrusClient,
  clients: Clients,
  signal: AbortSignal,
): Promise<void> {
  for (; !signal.aborted; await pause(READ_COMMITS_EVERY_MS)) {
    for (const group of GROUPS) {
      for (
        const { committedOffset, partition } of await client.offsets(TOPIC, { group }).catch(
          () => [],
        )
      ) {
        if (committedOffset !== null) clients.work[group].committed(partition, committedOffset);
      }
    }
  }
}

/**
 * Selects the node to kill: alternately the coordinator of all groups and the leader of a
 * partition.
 */
async function nextVictim(round: number, { clientPorts, nodes }: RunningCluster) {
  if (round % 2 === 0) {
    const kafka = await connectKafka(clientPorts[0]!);
    const { port } = await kafka.ask("FindCoordinator", 2, { key: GROUPS[0] });
    kafka.close();
    return nodes[clientPorts.indexOf(port)]!;
  }
  const { leader_node } = await stateOf(clientPorts[0]!, `${TOPIC}/${round % PARTITIONS}`);
  return nodes.find(({ options }) => options.nodeId === leader_node)!;
}

/** Kills nodes and members. Then waits until the groups have processed all messages. */
async function killAlternately(running: RunningCluster, clients: Clients): Promise<void> {
  for (const round of testRounds(4)) {
    await clients.untilHandled(BETWEEN_KILLS, "with all nodes");
    const victim = await nextVictim(round, running);
    await victim.kill();
    if (round % 3 === 1) await clients.replaceMember(GROUPS[round % 2]!);
    await clients.untilHandled(BETWEEN_KILLS, `without node ${victim.options.nodeId}`);
    await running.restart();
    await clients.untilCaughtUp();
  }
  await clients.stopProducer();
  await clients.untilCaughtUp();
}

Deno.test({
  ...skippable(
    "Groups of both protocols miss no message while coordinators, leaders and members are killed",
    await whyNoClient("python"),
  ),
  fn: async (t) => {
    await withCluster(ENVIRONMENT, async (running) => {
      const { addresses } = running.cluster;
      const client = await WalrusClient.connect(addresses, LONG_TIMEOUT);
      await client.createTopic(TOPIC, { partitions: PARTITIONS });
      const clients = new Clients(addresses);
      const ending = new AbortController();
      const following = followCommits(client, clients, ending.signal);
      try {
        await killAlternately(running, clients);
        await clients.stop("SIGTERM");
        for await (
          const { offset, partition, value } of client.tail(TOPIC, {
            from: "earliest",
            follow: false,
          })
        ) {
          clients.read.set(`${partition}/${offset}`, new TextDecoder().decode(value!));
        }
      } finally {
        await clients.stop("SIGKILL");
        ending.abort();
        await following;
        await client.close();
      }
      clients.placeAll();
      const { acknowledged, errors, read, work } = clients;
      for (const group of GROUPS) {
        const { count, failures, repeated } = work[group];
        await t.step(`${group}: ${count} messages, ${repeated} redelivered`, () => {
          assert.deepEqual(failures, []);
          assert.equal(count, acknowledged.size);
        });
      }
      assert.deepEqual(errors, []);
      assert.deepEqual(read, acknowledged);
      assert.equal(new Set(read.values()).size, read.size, "no message is there twice");
    });
  },
});
