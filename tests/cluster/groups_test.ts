import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import type { KafkaConnection } from "../../server/protocols/kafka/client/mod.ts";
import { RealClock } from "../../world/real/mod.ts";
import { sleep } from "../../world/mod.ts";
import { connectKafka, registerTopics, until, withCluster } from "./mod.ts";

const GROUP = "billing";
const TOPIC = "logs";
const KILLS = 3;
/** Number of commits between two kills. */
const BETWEEN_KILLS = 50;
const RETRY_MS = 20;
const NONE = 0;
const MEMBER_ID_REQUIRED = 79;
const NON_EMPTY_GROUP = 68;
const GROUP_ID_NOT_FOUND = 69;

/** A group member. Like any Kafka client, it rediscovers the coordinator after losing it. */
class Member {
  readonly #ports: readonly number[];
  readonly #clock = new RealClock();
  #coordinator: KafkaConnection | null = null;
  #memberId = "";
  generation = -1;

  constructor(ports: readonly number[]) {
    this.#ports = ports;
  }

  /** Sends a request to the coordinator, and retries until it responds. */
  async #ask<T extends { errorCode: number }>(
    request: (coordinator: KafkaConnection) => Promise<T>,
  ): Promise<T> {
    for (;;) {
      try {
        const response = await request(this.#coordinator ??= await this.#find());
        const { errorCode } = response;
        if (errorCode === NONE || errorCode === MEMBER_ID_REQUIRED) return response;
        // Error codes 14 to 16: the coordinator is loading, is unavailable, or has moved.
        assert.ok(errorCode >= 14 && errorCode <= 16, `error ${errorCode}`);
      } catch (error) {
        if (error instanceof assert.AssertionError) throw error;
      }
      this.close();
      await sleep(this.#clock, RETRY_MS);
    }
  }

  async #find(): Promise<KafkaConnection> {
    for (const port of this.#ports) {
      const kafka = await connectKafka(port).catch(() => null);
      const found = await kafka?.ask("FindCoordinator", 2, { key: GROUP }).catch(() => null);
      kafka?.close();
      if (found?.errorCode === NONE) return await connectKafka(found.port);
    }
    throw new Error("no node names a coordinator");
  }

  /** Returns the coordinator's port. */
  async coordinatorPort(): Promise<number> {
    const kafka = await connectKafka(this.#ports[0]!);
    const { port } = await kafka.ask("FindCoordinator", 2, { key: GROUP });
    kafka.close();
    return port;
  }

  async join(): Promise<void> {
    const protocols = [{ name: "range", metadata: new Uint8Array(0) }];
    for (let errorCode = MEMBER_ID_REQUIRED; errorCode !== NONE;) {
      const joined = await this.#ask((coordinator) =>
        coordinator.ask("JoinGroup", 5, {
          groupId: GROUP,
          sessionTimeoutMs: 30_000,
          rebalanceTimeoutMs: 30_000,
          memberId: this.#memberId,
          protocolType: "consumer",
          protocols,
        })
      );
      ({ errorCode, memberId: this.#memberId, generationId: this.generation } = joined);
    }
    const assignments = [{ memberId: this.#memberId, assignment: new Uint8Array(1) }];
    await this.#ask((coordinator) =>
      coordinator.ask("SyncGroup", 3, { ...this.#identity, assignments })
    );
  }

  get #identity() {
    return { groupId: GROUP, memberId: this.#memberId, generationId: this.generation };
  }

  async commit(committedOffset: number): Promise<void> {
    const { groupId, memberId, generationId: generationIdOrMemberEpoch } = this.#identity;
    const partition = { partitionIndex: 0, committedOffset, committedMetadata: "mine" };
    const topics = [{ name: TOPIC, partitions: [partition] }];
    await this.#ask(async (coordinator) => {
      const request = { groupId, memberId, generationIdOrMemberEpoch, topics };
      const response = await coordinator.ask("OffsetCommit", 7, request);
      return response.topics[0]!.partitions[0]!;
    });
  }

  async leave(): Promise<void> {
    const members = [{ memberId: this.#memberId }];
    await this.#ask((coordinator) => coordinator.ask("LeaveGroup", 3, { groupId: GROUP, members }));
  }

  async committed(): Promise<number> {
    const topics = [{ name: TOPIC, partitionIndexes: [0] }];
    const response = await this.#ask((coordinator) =>
      coordinator.ask("OffsetFetch", 5, { groupId: GROUP, topics })
    );
    return response.topics![0]!.partitions[0]!.committedOffset;
  }

  close(): void {
    this.#coordinator?.close();
    this.#coordinator = null;
  }
}

Deno.test("After kill -9 of coordinators, a group member resumes with all its committed offsets", async (t) => {
  const environment = { WALRUS_GROUP_INITIAL_REBALANCE_DELAY_MS: "0" };
  await withCluster(environment, async ({ clientPorts, nodes, restart }) => {
    await registerTopics(clientPorts[0]!, [TOPIC]);
    const clock = new RealClock();
    const member = new Member(clientPorts);
    await member.join();
    const { generation } = member;
    let committed = 0;
    let pauseMs = 0;
    let isStopping = false;
    const work = (async () => {
      while (!isStopping) {
        const startMs = clock.nowMs();
        await member.commit(committed + 1);
        committed++;
        pauseMs = Math.max(pauseMs, clock.nowMs() - startMs);
        assert.ok(await member.committed() >= committed, `${committed} was committed`);
      }
    })();
    for (let kill = 0; kill < KILLS; kill++) {
      const enough = committed + BETWEEN_KILLS;
      await until("offsets are committed", () => committed >= enough);
      const port = await member.coordinatorPort();
      await nodes[clientPorts.indexOf(port)]!.kill();
      const more = committed + BETWEEN_KILLS;
      await until("offsets are committed without the coordinator", () => committed >= more);
      await restart();
    }
    isStopping = true;
    await work;
    await t.step(`The slowest commit took ${Math.round(pauseMs)} ms`, () => {});
    assert.equal(member.generation, generation, "it never had to join again");

    // The TypeScript client reads the same offset, but only members may commit while the group is
    // not empty.
    const client = await WalrusClient.connect(`127.0.0.1:${clientPorts[1]}`, LONG_TIMEOUT);
    assert.equal((await client.offsets(TOPIC, { group: GROUP }))[0]!.committedOffset, committed);
    await assert.rejects(client.commit(TOPIC, 0, { group: GROUP }), /is not empty/);
    await member.leave();
    await client.commit(TOPIC, 0, { group: GROUP });
    assert.equal(await member.committed(), 0);
    await client.close();
    member.close();
  });
});

Deno.test("Every node serves group queries and requests from non-members", async () => {
  await withCluster({ WALRUS_GROUP_INITIAL_REBALANCE_DELAY_MS: "0" }, async ({ clientPorts }) => {
    await registerTopics(clientPorts[0]!, [TOPIC]);
    const member = new Member(clientPorts);
    await member.join();
    await member.commit(7);
    const nodes = await Promise.all(clientPorts.map((port) => connectKafka(port)));
    const everywhere = async <T>(ask: (node: KafkaConnection) => Promise<T>) => {
      const answers = await Promise.all(nodes.map(ask));
      for (const answer of answers) assert.deepEqual(answer, answers[0]);
      return answers[0]!;
    };
    const other = "tools";
    const topicsWith = (partition: object) => [
      { name: TOPIC, partitions: [{ partitionIndex: 0, ...partition }] },
    ];
    const commit = async (node: KafkaConnection, committedOffset: number) => {
      const { topics } = await node.ask("OffsetCommit", 7, {
        groupId: other,
        memberId: "",
        generationIdOrMemberEpoch: -1,
        topics: topicsWith({ committedOffset, committedMetadata: "note" }),
      });
      assert.equal(topics[0]!.partitions[0]!.errorCode, NONE);
    };
    for (const [i, node] of nodes.entries()) {
      await commit(node, i);
      const topics = [{ name: TOPIC, partitionIndexes: [0] }];
      const fetched = await node.ask("OffsetFetch", 5, { groupId: other, topics });
      const partition = fetched.topics![0]!.partitions[0]!;
      assert.deepEqual([partition.committedOffset, partition.metadata], [i, "note"]);
      const forgotten = await node.ask("OffsetDelete", 0, {
        groupId: other,
        topics: topicsWith({}),
      });
      assert.deepEqual(
        [forgotten.errorCode, forgotten.topics[0]!.partitions[0]!.errorCode],
        [0, 0],
      );
    }
    await commit(nodes[0]!, 1);
    const { groups } = await everywhere((node) =>
      node.ask("DescribeGroups", 5, { groups: [GROUP, other, "missing"] })
    );
    const states = groups.map((group) => [
      group.errorCode,
      group.groupState,
      group.members.length,
    ]);
    assert.deepEqual(states, [[NONE, "Stable", 1], [NONE, "Empty", 0], [NONE, "Dead", 0]]);
    const consumers = await everywhere((node) =>
      node.ask("ConsumerGroupDescribe", 0, { groupIds: [GROUP] })
    );
    assert.equal(consumers.groups[0]!.errorCode, GROUP_ID_NOT_FOUND, "it uses the other protocol");
    const inUse = await everywhere((node) => node.ask("DeleteGroups", 2, { groupsNames: [GROUP] }));
    assert.equal(inUse.results[0]!.errorCode, NON_EMPTY_GROUP);
    const missing = await everywhere((node) =>
      node.ask("DeleteGroups", 2, { groupsNames: ["missing"] })
    );
    assert.equal(missing.results[0]!.errorCode, GROUP_ID_NOT_FOUND);
    for (const node of nodes) node.close();
    member.close();
  });
});
