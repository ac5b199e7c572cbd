/**
 * A careless operator, who upgrades nodes, rolls them back and finalizes at random times, while the
 * nemesis injects faults. It checks rules UP1 to UP4 of docs/internals/metadata.md.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import type { Broker } from "../../../server/broker/mod.ts";
import { formatMaxOf, type MetadataState } from "../../../server/metadata/mod.ts";
import { sleep } from "../../../world/mod.ts";
import type { NextBroker } from "../../compatibility/next_build.ts";
import { administer } from "../clients/administer.ts";
import type { Build, BuildPair } from "../build.ts";
import { type Machine, TOO_OLD } from "../machine.ts";
import type { Transcript } from "../transcript.ts";
import type { SeededRandom, SimClock } from "../world/mod.ts";

const POLL_MS = 50;
/** Maximum time between two actions, in milliseconds. */
const ACTION_MS_MAX = 1000;
/** Probability that an action is a rollback, while a node has the older build. */
const ROLLBACK_CHANCE = 0.3;

/** Dependencies of {@link Upgrader}. */
export interface UpgraderDeps extends BuildPair {
  clock: SimClock;
  random: SeededRandom;
  transcript: Transcript;
  machines: readonly Machine[];
  /** The committed metadata. */
  state: MetadataState;
  onFailure: (message: string) => void;
}

/** Decides which build each machine runs. All machines begin with the older one. */
export class Upgrader {
  /** Coverage counters. */
  readonly reached = { upgrades: 0, rollbacks: 0, races: 0, tooOld: 0, finalized: 0, endsMixed: 0 };
  readonly #deps: UpgraderDeps;
  readonly #calls: Promise<unknown>[] = [];
  #isRunning = false;

  constructor(deps: UpgraderDeps) {
    this.#deps = deps;
    for (const machine of deps.machines) machine.build = deps.older;
  }

  get #isFinalized(): boolean {
    return this.#deps.state.format > this.#deps.older.metadata.METADATA_FORMAT;
  }

  start(): void {
    this.#isRunning = true;
    this.#calls.push(this.#run());
  }

  /**
   * Checks UP1 and UP2, and upgrades each node that has exited because it is too old. Call it
   * periodically.
   */
  check(): void {
    const { machines, newer, onFailure, state } = this.#deps;
    for (const node of state.nodes.values().filter((node) => formatMaxOf(node) < state.format)) {
      onFailure(`UP2: node ${node.id} is registered without metadata version ${state.format}`);
    }
    for (const machine of machines.filter(({ state }) => state === "refused")) {
      if (!TOO_OLD.test(machine.refusal)) onFailure(`${machine.host}: ${machine.refusal}`);
      // An older node may be the first to apply `raiseFormat`. `finish()` checks that case.
      if (!this.#isFinalized && !machine.refusal.includes("metadata log has")) {
        onFailure(`UP1: ${machine.host} exited before the finalization: ${machine.refusal}`);
      }
      this.reached.tooOld++;
      this.#restart(machine, newer);
    }
  }

  /**
   * Call it after the faults. Completes the upgrade, or leaves the builds as they are for the final
   * checks.
   */
  async finish(): Promise<void> {
    const { machines, newer, older, onFailure, random } = this.#deps;
    this.#isRunning = false;
    await Promise.all(this.#calls);
    // After one more command, the outcome of each earlier finalization is known.
    await this.#until(() => this.#call((broker) => broker.expectNodes(machines.length)));
    if (!this.#isFinalized) {
      if (this.reached.tooOld > 0) onFailure("UP1: a node was too old before the finalization");
      if (older.metadata.METADATA_FORMAT === newer.metadata.METADATA_FORMAT || random.chance(0.5)) {
        this.reached.endsMixed = new Set(machines.map(({ build }) => build)).size - 1;
        return await this.#until(() => machines.every(({ state }) => state === "up"));
      }
      for (const machine of machines) if (machine.build === older) this.#restart(machine, newer);
      await this.#until(async () => await this.#finalize() && this.#isFinalized);
    }
    this.reached.finalized++;
    // UP3: an older node exits by itself, and `check()` upgrades it.
    await this.#untilAllFinalized();
    await this.#until(() => this.#useNewFeature());
    await this.#checkRefusal(random.pick(machines));
    await this.#untilAllFinalized();
  }

  async #run(): Promise<void> {
    const { clock, machines, newer, older, random } = this.#deps;
    // Most seeds would otherwise finalize early, and spend little time with two builds.
    const finalizes = random.chance(0.5);
    for (; this.#isRunning; await sleep(clock, random.between(0, ACTION_MS_MAX))) {
      const outdated = machines.filter(({ build }) => build === older);
      const isRollback = outdated.length === 0 || random.chance(ROLLBACK_CHANCE);
      if (finalizes && outdated.length === 0 && !this.#isFinalized) await this.#race();
      else if (isRollback) this.#restart(random.pick(machines), older);
      else this.#restart(random.pick(outdated), newer);
      if (!this.#isRunning) return;
      this.#calls.push(this.#useNewFeature());
      if (!finalizes) continue;
      this.#calls.push(sleep(clock, random.between(0, ACTION_MS_MAX)).then(() => this.#finalize()));
    }
  }

  /** Finalizes and rolls a node back at almost the same time, in either order. */
  async #race(): Promise<void> {
    const { clock, machines, newer, older, random, state } = this.#deps;
    const isUpgraded = () =>
      state.nodes.values().every(({ build }) => build?.version === newer.name);
    await this.#until(() => !this.#isRunning || isUpgraded());
    if (!this.#isRunning) return;
    this.reached.races++;
    const delay = () => sleep(clock, 300 ** random.between(0, 1));
    this.#calls.push(delay().then(() => this.#finalize()));
    await delay();
    this.#restart(random.pick(machines), older);
  }

  #restart(machine: Machine, build: Build): void {
    const { newer, random, transcript } = this.#deps;
    if (machine.build !== build) this.reached[build === newer ? "upgrades" : "rollbacks"]++;
    transcript.add("upgrader", `${machine.host} gets the build ${build.name}`);
    machine.build = build;
    if (machine.state === "up" && !machine.isPaused && random.chance(0.3)) machine.stop();
    else if (machine.state !== "off") machine.kill();
    machine.start();
  }

  #finalize(): Promise<boolean> {
    return this.#call((broker) => broker.finalizeUpgrade());
  }

  /** Only the next build has a feature that the simulation knows to be new. */
  #useNewFeature(): Promise<boolean> {
    const { clock, onFailure } = this.#deps;
    return this.#call(async (broker: Broker & Partial<NextBroker>) => {
      if (broker.labelCluster === undefined) return;
      await broker.labelCluster(`at ${clock.nowMs()}`);
      if (!this.#isFinalized) onFailure("UP1: a new command was committed before the finalization");
    });
  }

  /** UP4. */
  async #checkRefusal(machine: Machine): Promise<void> {
    const { older, onFailure } = this.#deps;
    const { drive } = machine;
    const files = () => drive.names().map((name) => [name, drive.copyFile(name)]);
    machine.stop();
    await this.#until(() => machine.state !== "stopping");
    // A late restart by the nemesis may have started it again.
    if (machine.state !== "off") machine.kill();
    const before = files();
    machine.build = older;
    machine.start();
    await machine.started;
    if (machine.state === "refused" && isDeepStrictEqual(files(), before)) return;
    onFailure(`UP4: the older build has changed the finalized directory of ${machine.host}`);
  }

  #untilAllFinalized(): Promise<void> {
    const { machines, newer, state: { format } } = this.#deps;
    return this.#until(() =>
      machines.every(({ build, node, state }) =>
        build === newer && state === "up" && node!.inspect().metadata.format === format
      )
    );
  }

  /** Calls a random node, and returns whether the call succeeded. */
  #call(call: (broker: Broker) => Promise<unknown>): Promise<boolean> {
    const { clock, machines, onFailure, random, transcript } = this.#deps;
    return administer(clock, random.pick(machines), call).then(() => true, (error) => {
      if (error instanceof TypeError) onFailure(`${error.stack}`);
      transcript.add("upgrader", error.message);
      return false;
    });
  }

  async #until(condition: () => boolean | Promise<boolean>): Promise<void> {
    while (!await condition()) await sleep(this.#deps.clock, POLL_MS);
  }
}
