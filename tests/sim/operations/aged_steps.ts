/**
 * The test steps for an aged cluster (`aged_cluster.ts`): a restart, a zone outage, full disks, a
 * join and a restore. They run in this order on one cluster, because its startup takes seconds.
 * Each step ends by reading back all acknowledged messages.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { Broker } from "../../../server/broker/mod.ts";
import { messagesOf } from "../../../server/records/mod.ts";
import { totalSegmentsOf } from "../../../server/metadata/mod.ts";
import { problemsOf } from "../../../server/reports/mod.ts";
import {
  Backup,
  planInPlace,
  planRestore,
  restore,
} from "../../../server/features/backup/restore/mod.ts";
import { crc32cByTables as crc32c } from "../../../storage/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { AGED_FIRST_OFFSET, AGED_TOPIC } from "../../helpers/aged/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { AGED_NODES, type AgedCluster } from "./aged_cluster.ts";
import type { Machine } from "../machine.ts";
import { SeededRandom } from "../world/mod.ts";
import { problemLine } from "../../../server/common/mod.ts";

const MIB = 2 ** 20;
/** Timeout of one wait, and the retry interval, in simulated milliseconds. */
const WAIT_MS_MAX = 300_000;
const RETRY_MS = 500;
/**
 * All partitions must accept writes within this time after a zone fails, in simulated milliseconds.
 */
const FAILOVER_MS_MAX = 5000;
const FILLER = keyedBatch([{ key: null, value: "x".repeat(200_000) }]);

/** Runs the steps and tracks the messages that they produce. */
export class AgedSteps {
  readonly #cluster: AgedCluster;
  readonly #old: readonly Machine[];
  readonly #partitions: readonly string[];
  readonly #acknowledged: { partition: string; offset: number; value: string }[] = [];
  /** The partition whose old messages were deleted. */
  #trimmed: string | null = null;

  constructor(cluster: AgedCluster) {
    this.#cluster = cluster;
    this.#old = cluster.machines.slice(0, AGED_NODES.length);
    this.#partitions = [...cluster.aged.state.partitions.keys()];
  }

  /** The steps by name, in execution order. */
  get all(): [name: string, run: () => Promise<void>][] {
    return [
      ["it starts, and serves old and new messages", () => this.#start()],
      ["a node restarts after a stop, and one after a power loss", () => this.#restart()],
      ["all partitions take messages while a zone is down", () => this.#failOver()],
      ["full disks are freed by a trim after a restart", () => this.#fillDisks()],
      ["a node joins, and serves old messages", () => this.#join()],
      ["a restore has all messages, and downloads no old segments", () => this.#restore()],
    ];
  }

  async #start(): Promise<void> {
    const { aged, segments: { held, offloaded } } = this.#cluster;
    await this.#startAll(this.#old);
    await this.#write(this.#old[0]!);
    const nextOffset = AGED_FIRST_OFFSET + (offloaded + held) * aged.segmentEntries;
    assert.deepEqual(
      new Set(this.#acknowledged.map(({ offset }) => offset)),
      new Set([nextOffset]),
    );
    await this.#mustBeWhole(this.#old[1]!);
  }

  async #restart(): Promise<void> {
    const [first, second] = this.#old as [Machine, Machine];
    first.stop();
    await this.#until("node 1 stops", () => first.state === "off");
    await this.#startAll([first]);
    await this.#write(first);
    second.crash("lost");
    await this.#startAll([second]);
    await this.#write(second);
    await this.#mustBeWhole(second);
  }

  async #failOver(): Promise<void> {
    const { clock } = this.#cluster;
    const startMs = clock.nowMs();
    const leader = this.#old.find(({ node }) => node!.inspect().raft.role === "leader")!;
    const other = this.#old.find((machine) => machine !== leader)!;
    leader.kill();
    await this.#write(other);
    assert.ok(clock.nowMs() - startMs <= FAILOVER_MS_MAX, `${clock.nowMs() - startMs} ms`);
    await this.#mustRead(other);
    await this.#startAll([leader]);
    await this.#mustBeWhole(leader);
  }

  async #fillDisks(): Promise<void> {
    const first = this.#old[0]!;
    const partition = this.#partitions[0]!;
    const settings = { "backup.enable": "false" };
    await this.#insist(first, (broker) => broker.register("filler", { partitions: 1, settings }));
    for (const { drive } of this.#old) drive.capacityBytes = drive.usedBytes;
    const fill = (broker: Broker) => broker.openAppends().append("filler", FILLER);
    const isRefused = () =>
      this.#cluster.administer(fill).then(() => false, ({ message }) => /disk.*full/.test(message));
    const fillUp = async () => {
      for (let appends = 0; !await isRefused(); appends++) assert.ok(appends < 500, "never full");
    };
    await fillUp();
    for (const machine of this.#old) machine.kill();
    await this.#startAll(this.#old);
    await fillUp();

    const { offset } = this.#acknowledged.find((message) => message.partition === partition)!;
    this.#trimmed = partition;
    await this.#insist(first, (broker) => broker.deleteRecords(partition, offset));
    const { aged, segments: { held } } = this.#cluster;
    const trimmedBytes = held * aged.logsOf(1).next().value!.bytes;
    const isFreed = ({ drive, node }: Machine) =>
      drive.capacityBytes - drive.usedBytes + node!.inspect().store.unusedBytes >=
      0.9 * trimmedBytes;
    await this.#until("the space is free", () => this.#old.every(isFreed));
    await this.#insist(first, fill);
    await this.#insist(first, (broker) => broker.deleteTopic("filler"));
    await this.#write(first);
    await this.#mustBeWhole(first);
  }

  async #join(): Promise<void> {
    const added = this.#cluster.machines[AGED_NODES.length]!;
    await this.#startAll([added]);
    await this.#write(added);
    await this.#mustBeWhole(added);
    const { segments } = this.#cluster;
    const partition = this.#partitions.at(-1)!;
    const known = added.node!.inspect().metadata.partitions.get(partition)!;
    assert.ok(totalSegmentsOf(known) > segments.offloaded + segments.held);
  }

  async #restore(): Promise<void> {
    const { clock, clusterId, machines, store } = this.#cluster;
    const target = machines.at(-1)!;
    const writtenMs = clock.nowMs();
    await this.#until("the backup has all messages", () => {
      const { backup } = machines[0]!.node!.inspect();
      return backup!.restorePointMs !== null && backup!.backupLagMs < clock.nowMs() - writtenMs;
    });
    for (const machine of machines) machine.kill();
    const restored = Backup.open({ store, clock, crc32c }, { clusterId })
      .then((backup) => planRestore(backup, {})).then(planInPlace).then((plan) => {
        assert.ok(plan.bytes < 16 * MIB, `it downloads ${plan.bytes} bytes`);
        const world = { disk: target.drive.mount(), clock, random: new SeededRandom("restore") };
        return restore(plan, world, { nodeId: target.nodeId });
      });
    assert.deepEqual((await clock.settle(restored, { maxMs: WAIT_MS_MAX })).holes, []);
    target.drive.crash("lost");
    await this.#startAll([target]);
    await this.#mustRead(target);
    await this.#write(target);
  }

  async #startAll(machines: readonly Machine[]): Promise<void> {
    for (const machine of machines) machine.start();
    await this.#until("nodes start", () =>
      machines.every(({ refusal, state }) => {
        assert.equal(refusal, "");
        return state === "up";
      }));
  }

  /** Appends one message to each partition. */
  async #write(machine: Machine): Promise<void> {
    const value = `message ${this.#acknowledged.length}`;
    await this.#settle(Promise.all(this.#partitions.map(async (partition) => {
      const batch = keyedBatch([{ key: null, value, timestampMs: this.#cluster.clock.wallMs() }]);
      const offset = await this.#retry(machine, (b) => b.openAppends().append(partition, batch));
      this.#acknowledged.push({ partition, offset, value });
    })));
  }

  /** Reads all acknowledged messages, and an offloaded one. */
  async #mustRead(machine: Machine): Promise<void> {
    const { aged, segments } = this.#cluster;
    const old = {
      partition: `${AGED_TOPIC}/1`,
      offset: AGED_FIRST_OFFSET + Math.floor(segments.offloaded / 2) * aged.segmentEntries + 7,
      value: "x".repeat(1024),
    };
    const read = async ({ offset, partition, value }: typeof old) => {
      const { bytes, firstOffset } = await this.#retry(
        machine,
        (broker) => broker.fetch(partition, { offset, count: 1, maxBytes: 1 }),
      );
      const [message] = messagesOf({ bytes, firstOffset: firstOffset ?? offset }, { offset });
      const found = [message?.offset, new TextDecoder().decode(message?.value ?? undefined)];
      assert.deepEqual(found, [offset, value], partition);
    };
    await this.#settle(Promise.all([old, ...this.#acknowledged].map(read)));
  }

  /**
   * Verifies that all messages are readable, `check` reports no problems, and the old replicas are
   * unchanged.
   */
  async #mustBeWhole(machine: Machine): Promise<void> {
    await this.#mustRead(machine);
    await this.#insist(machine, async (broker) => {
      const [statuses, overview] = [await broker.allStatuses(), await broker.overview()];
      const queriedNode = statuses.find(({ id }) => id === machine.nodeId)!;
      const view = { queriedNode, statuses, nodes: await broker.nodes() };
      const problems = problemsOf({ ...overview, ...view });
      assert.deepEqual(problems.filter(({ severity }) => severity !== "note").map(problemLine), []);
    });
    const { aged, segments } = this.#cluster;
    const kept = (this.#partitions.length - Number(this.#trimmed !== null)) * segments.held;
    for (const { node, nodeId } of this.#old) {
      const { store } = node!.inspect();
      const logs = aged.logsOf(nodeId).map(({ name }) => store.get(name));
      const whole = logs.filter((log) => log?.damage.length === 0).toArray();
      assert.equal(whole.length, kept, `old replicas of node ${nodeId}`);
      assert.ok(
        store.stats.coldLogs >= kept,
        `node ${nodeId} has ${store.stats.coldLogs} cold logs`,
      );
    }
    assert.deepEqual([this.#cluster.failures, aged.bucket.deleted.size], [[], 0]);
  }

  /** Retries a call until it succeeds, as a client does. */
  async #retry<T>(machine: Machine, call: (broker: Broker) => Promise<T>): Promise<T> {
    const { clock } = this.#cluster;
    for (const endMs = clock.nowMs() + WAIT_MS_MAX / 4;; await sleep(clock, RETRY_MS)) {
      try {
        return await call(machine.node!.broker);
      } catch (error) {
        if (clock.nowMs() > endMs) throw error;
      }
    }
  }

  #insist<T>(machine: Machine, call: (broker: Broker) => Promise<T>): Promise<T> {
    return this.#settle(this.#retry(machine, call));
  }

  #settle<T>(work: Promise<T>): Promise<T> {
    return this.#cluster.clock.settle(work, { maxMs: WAIT_MS_MAX });
  }

  async #until(what: string, isReached: () => boolean): Promise<void> {
    const { clock } = this.#cluster;
    for (const endMs = clock.nowMs() + WAIT_MS_MAX; !isReached(); await clock.runFor(100)) {
      assert.ok(clock.nowMs() < endMs, `not in time: ${what}`);
    }
  }
}
