/**
 * The scenario `aging` runs months of background work on a cluster with a bucket in seconds.
 *
 * | work          | trigger                                                                       | seeds |
 * | ------------- | ----------------------------------------------------------------------------- | ----- |
 * | replica moves | three nodes have sealed segments, and one or two nodes are added              | all   |
 * | folds         | the topic `offloaded` seals segments often, and retains none locally          | all   |
 * | cold logs     | checkpoints are frequent                                                      | all   |
 * | power losses  | on one node or all, within milliseconds of a step of a move or a fold         | all   |
 * | reassignments | a topic gets a new replication factor or new replicas, up to two times        | 1/2   |
 * | offloading    | local retention is enabled on the topic `kept` while its segments move        | 1/4   |
 * | erasure       | the topic `personal` is deleted; no file or object may still contain its data | 1/5   |
 * | repair        | a node is declared lost soon after its failover                               | 1/5   |
 *
 * @module
 */

import { type Command, isFolded } from "../../../server/metadata/mod.ts";
import { sleep } from "../../../world/mod.ts";
import type { Machine } from "../machine.ts";
import { findPartialReplicaOf, readReplicas } from "../checks/replicas_checker.ts";
import type { SeededRandom } from "../world/mod.ts";
import type { BackedUpSite } from "./backed_up_site.ts";
import { ORDERS } from "./clients.ts";
import { ReplicaChanges } from "./replica_changes.ts";

const KEPT = "kept";
const OFFLOADED = "offloaded";
const PERSONAL = "personal";
/** Every value in the topic `personal` contains this string. */
const MARK = "personal-data";
const NO_LOCAL_COPIES = { "local.retention.bytes": "0" };
/**
 * Zone layouts, with one letter per node. An added node starts a new zone or joins an existing one.
 */
const ZONE_LAYOUTS: readonly string[] = ["", "abcab", "abcca", "aabcc", "abacb"];
/** Number of sealed segments in each of these topics before the faults start. */
const FIRST_SEGMENTS = 4;
/** Values for `repairAfterMs`: slightly longer than a failover, or longer than any run. */
const REPAIR_AFTER_MS = { soon: 1100, never: 3_600_000 } as const;
/**
 * Metadata commands that can trigger a power loss. Manifest uploads and replica copy chunks are
 * also triggers.
 */
const TRIGGERS: ReadonlySet<Command["kind"]> = new Set([
  "addReplica",
  "dropReplica",
  "foldSegments",
  "trimFolded",
  "unfoldSegments",
  "reassignTopic",
]);
/** Time to wait after the faults for a replica move if none has happened yet, in milliseconds. */
const FIRST_MOVE_MS_MAX = 2500;
/** Probability that a trigger causes a power loss. */
const CUT_CHANCE = 0.15;
/**
 * Maximum number of triggered power losses. With more, the cluster would spend most of its time
 * starting.
 */
const CUTS_MAX = 2;

/** Drives and checks the background work of one simulation. Create it before the nodes start. */
export class Aging {
  readonly #site: BackedUpSite;
  readonly #random: SeededRandom;
  readonly #replicaChanges: ReplicaChanges;
  readonly #erases: boolean;
  readonly #counts = { folds: 0, unfolds: 0, reassignments: 0, erasures: 0, triggeredCuts: 0 };
  /** Operator actions in progress. */
  readonly #operations: Promise<unknown>[] = [];
  #hasFaults = false;

  constructor(site: BackedUpSite) {
    this.#site = site;
    const { history, machines } = this.#site;
    const random = site.random.fork("aging");
    this.#random = random;
    const zones = random.pick(ZONE_LAYOUTS);
    const mayLoseNodes = random.chance(0.2);
    this.#erases = random.chance(0.2);
    for (const [at, machine] of machines.entries()) {
      if (zones !== "") machine.location = { zone: zones[at]! };
      machine.settings = { repairAfterMs: REPAIR_AFTER_MS[mayLoseNodes ? "soon" : "never"] };
    }
    const { state } = history.truth;
    const onFailure = (message: string) => site.fail(message);
    this.#replicaChanges = new ReplicaChanges({ state, machines, mayLoseNodes, onFailure });
    history.onCommand = (command) => this.#onCommand(command);
  }

  /** Counts for each kind of background work. */
  get counts(): Record<string, number> {
    const coldLogs = this.#site.machines.reduce((sum, each) => sum + each.coldLogsAtPowerCuts, 0);
    return { ...this.#counts, moves: this.#replicaChanges.moves, coldLogsAtPowerCuts: coldLogs };
  }

  /** Creates sealed segments on the initial nodes, then starts the other nodes. */
  async prepare(): Promise<void> {
    const site = this.#site;
    const random = this.#random;
    const fill = async (topic: string, settings: Record<string, string>) => {
      await site.broker.createTopic(topic, { partitions: 1, settings });
      if (topic === OFFLOADED && random.chance(0.5)) await this.#abortTransaction(topic);
      for (let left = FIRST_SEGMENTS; left > 0; left--) {
        await this.#untilDone(() => this.#appendSegment(topic, random));
      }
    };
    const filled = Promise.all([
      fill(KEPT, {}),
      fill(OFFLOADED, NO_LOCAL_COPIES),
      this.#erases && fill(PERSONAL, random.pick([{}, NO_LOCAL_COPIES])),
    ]);
    await site.settle("the first segments are sealed", filled);
    // `Site.start()` would wait for all nodes to become voters, which doesn't happen with zones.
    for (const machine of site.machines) machine.start();
    await site.until("the added nodes run", () => site.machines.every(({ node }) => node !== null));
  }

  /**
   * Starts the clients, the operator and the power losses. Call it after the other faults install
   * their hooks.
   */
  start(): void {
    const site = this.#site;
    const random = this.#random;
    const { bucket, clients, onMessage } = site;
    this.#hasFaults = true;
    clients.repeat(OFFLOADED, 1.5, (random) => this.#appendSegment(OFFLOADED, random));
    clients.repeat(KEPT, 4, (random) => this.#appendSegment(KEPT, random));
    site.onMessage = (method, from, to) => {
      if (method === "copySlice") this.#maybeCutPower();
      return onMessage(method, from, to);
    };
    const { onChange } = bucket;
    bucket.onChange = (request, ...rest) => {
      onChange(request, ...rest);
      if (request.kind === "put" && request.name.includes("/manifests/")) this.#maybeCutPower();
    };
    for (let left = random.pick([0, 0, 1, 2]); left > 0; left--) {
      this.#later(() => this.#reassign());
    }
    if (random.chance(0.25)) {
      this.#later(() =>
        site.call(random, (broker) => broker.changeSettings(KEPT, NO_LOCAL_COPIES))
      );
    }
    if (this.#erases) this.#later(() => this.#deletePersonal());
  }

  /** Stops the power losses. Injects one now if there has been none. */
  endFaults(): void {
    this.#hasFaults = false;
    const { machines } = this.#site;
    if (machines.every(({ powerCuts }) => powerCuts === 0)) this.#cutPower(machines);
  }

  /**
   * Checks the replicas and erasure. Call it when all nodes are up and the clients have stopped.
   */
  async check(): Promise<void> {
    const site = this.#site;
    const { history: { truth: { state } }, machines } = site;
    await site.settle("the operator is done", Promise.all(this.#operations));
    // Faults may have prevented all moves. A reassignment or offloading may have made them
    // unnecessary.
    const untilMs = site.clock.nowMs() + FIRST_MOVE_MS_MAX;
    await site.until(
      "a segment moves",
      () => this.#replicaChanges.moves > 0 || site.clock.nowMs() > untilMs,
    );
    const findPartial = () =>
      state.partitions.values().map((each) => findPartialReplicaOf(each, machines)).find(Boolean);
    await site.poll(() => `sealed replicas are whole (${findPartial()})`, () => !findPartial());
    const problems: string[] = [];
    const compared = [KEPT, ORDERS].flatMap((name) =>
      state.partitions.get(name)!.segments.slice(0, -1).filter((each) => !isFolded(each))
        .map((segment) => readReplicas(machines, name, segment, problems))
    );
    await site.settle("replicas are compared", Promise.all(compared));
    for (const problem of problems) site.fail(problem);
    if (!this.#erases) return;
    await site.poll(
      () => `the deleted values leave ${site.search(MARK)}`,
      () => site.search(MARK).length === 0,
    );
    this.#counts.erasures++;
  }

  #onCommand(command: Command): void {
    this.#replicaChanges.onCommand(command);
    if (command.kind === "foldSegments") this.#counts.folds++;
    if (command.kind === "unfoldSegments") this.#counts.unfolds++;
    if (command.kind === "reassignTopic") this.#counts.reassignments++;
    if (TRIGGERS.has(command.kind)) this.#maybeCutPower();
  }

  #maybeCutPower(): void {
    const { clock, machines } = this.#site;
    const random = this.#random;
    if (!this.#hasFaults || !random.chance(CUT_CHANCE)) return;
    clock.after(random.pick([0, random.between(0, 3), random.between(0, 20)]), () => {
      if (!this.#hasFaults || this.#counts.triggeredCuts === CUTS_MAX) return;
      this.#counts.triggeredCuts++;
      this.#cutPower(random.chance(0.3) ? machines : [random.pick(machines)]);
    });
  }

  #cutPower(machines: readonly Machine[]): void {
    const random = this.#random;
    for (const machine of machines.filter(({ state }) => state !== "off")) {
      machine.crash(random.pick(["lost", undefined]));
      this.#site.clock.after(random.between(0, 100), () => machine.start());
    }
  }

  /** Appends one batch that fills a segment. */
  #appendSegment(topic: string, random: SeededRandom): Promise<void> {
    const { clients, shape } = this.#site;
    const writer = topic === PERSONAL ? MARK : topic;
    return clients.append(topic, Array(shape.maxSegmentEntries).fill({ writer }), random);
  }

  /** Aborts a transaction. Its message must still be filtered after its segment is folded. */
  async #abortTransaction(topic: string): Promise<void> {
    const { broker: { transactionAdmin }, clients } = this.#site;
    const producer = await transactionAdmin.init(topic, { timeoutMs: 10_000 });
    const content = { writer: topic, transaction: { sentMs: Infinity, doneMs: Infinity } };
    await this.#untilDone(() => clients.append(topic, [content], this.#random, producer));
    await transactionAdmin.end(producer, { isCommit: false });
  }

  /** Retries a call, which fails if it picks a node that has not been added yet. */
  async #untilDone(call: () => Promise<void>): Promise<void> {
    while (!await call().then(() => true, () => false)) await sleep(this.#site.clock, 1);
  }

  /** Runs an operator action at a random time during the fault phase. The action may fail. */
  #later(step: () => Promise<unknown>): void {
    const { clock, shape, transcript } = this.#site;
    const due = sleep(clock, this.#random.between(0, 0.8 * shape.faultPhaseMs));
    this.#operations.push(
      due.then(step).catch(({ message }) => transcript.add("operator", message)),
    );
  }

  #reassign(): Promise<void> {
    const site = this.#site;
    const random = this.#random;
    const topic = random.pick([KEPT, KEPT, OFFLOADED, ORDERS]);
    const replicationFactor = random.pick([1, 2, 2, 3, 4, 4]);
    const first = random.below(site.machines.length);
    const nodes = Array.from(
      { length: replicationFactor },
      (_, at) => 1 + (first + at) % site.machines.length,
    );
    const assignments = replicationFactor === 3 || random.chance(0.3)
      ? [{ index: 0, nodes }]
      : null;
    return site.call(
      random,
      (broker) => broker.reassign(topic, { replicationFactor, assignments }),
    );
  }

  #deletePersonal(): Promise<void> {
    const site = this.#site;
    if (site.search(MARK).length === 0) site.fail("the search finds no value before the deletion");
    return site.insist(this.#random, async (broker) => {
      if (site.history.truth.state.topics.has(PERSONAL)) await broker.deleteTopic(PERSONAL);
    });
  }
}
