/**
 * Consumer groups of all kinds and an idempotent producer, while nodes and members are killed in turns. The Kafka clients
 * are librdkafka, which `tests/conformance/kafka/install.sh python` installs. `WALRUS_TEST_EFFORT=10` makes it ten minutes.
 *
 * @module
 */

import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import { PATIENT } from "../helpers/client/mod.ts";
import { skippable, withinTime } from "../helpers/world/mod.ts";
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
/** Each group's name is the protocol of its members. */
const GROUPS = ["classic", "consumer"] as const;
const MEMBERS = 2;
/** How many messages each group handles between two kills. */
const BETWEEN_KILLS = 300;
/** Rollovers happen all the time: segments are small, and a node that returns soon gets its share to lead. */
const ENVIRONMENT = {
  WALRUS_MAX_SEGMENT_ENTRIES: "1000",
  WALRUS_MONITOR_CHECK_MS: "500",
  WALRUS_BALANCE_AFTER_MS: "1000",
};
const READ_COMMITS_EVERY_MS = 500;
const CLIENT = [PYTHON, clientSource("under_kills.py")];

type GroupName = (typeof GROUPS)[number];

/** The clients, and what they tell. */
class Clients {
  readonly work: Readonly<Record<GroupName, GroupWork>> = {
    classic: new GroupWork(),
    consumer: new GroupWork(),
  };
  /** What the producer was told, by place: `2/17`. */
  readonly acknowledged: Map<string, string> = new Map();
  /** Messages that the producer knows to be stored, but not where. */
  readonly #unplaced: { partition: string; value: string }[] = [];
  /** What the topic has in the end, by place. */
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

  /** Kills the oldest member of a group of Kafka clients, and starts another one. */
  async replaceMember(group: GroupName): Promise<void> {
    const [name, member] = [...this.#members].find(([name]) => name.startsWith(group))!;
    this.#members.delete(name);
    await member.kill("SIGKILL");
    this.work[group].excuse(name);
    this.#startMember(group);
  }

  /** Waits until each group has handled more messages. */
  async untilHandled(more: number, what: string): Promise<void> {
    const goals = GROUPS.map((group) => [group, this.work[group].count + more] as const);
    for (const [group, goal] of goals) await this.#until(group, goal, what);
  }

  /** Waits until each group has handled all that is acknowledged now. So no partition is forgotten. */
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

  /** Resolves when all messages have their places. */
  async stopProducer(): Promise<void> {
    await this.#producer.kill("SIGTERM");
  }

  /**
   * Adds what was acknowledged without a place, where the topic has it. librdkafka takes a batch whose answer was an
   * error for stored if a later one is: only then do its sequence numbers follow.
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

/** Reads all groups' positions again and again. What was committed once must not come again. */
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

/** The node to kill: in turns the coordinator of all groups, and the leader of a partition. */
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

function* rounds(): Generator<number> {
  for (let round = 0;; round++) yield round;
}

/** Kills nodes and members until the time is over. In the end the groups have handled everything. */
async function killInTurns(running: RunningCluster, clients: Clients): Promise<void> {
  for (const round of withinTime(rounds(), { what: "kills", atLeast: 2, seconds: 60 })) {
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
    "Groups of all kinds miss nothing while coordinators, leaders and members are killed",
    await whyNoClient("python"),
  ),
  fn: async (t) => {
    await withCluster(ENVIRONMENT, async (running) => {
      const { addresses } = running.cluster;
      const client = await WalrusClient.connect(addresses, PATIENT);
      await client.register(TOPIC, { partitions: PARTITIONS });
      const clients = new Clients(addresses);
      const ending = new AbortController();
      const following = followCommits(client, clients, ending.signal);
      try {
        await killInTurns(running, clients);
        await clients.stop("SIGTERM");
        for await (const { offset, partition, value } of client.tail(TOPIC, { follow: false })) {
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
        await t.step(`${group}: ${count} messages, ${repeated} of them again`, () => {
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
