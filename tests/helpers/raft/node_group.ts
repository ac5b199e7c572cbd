/**
 * In-process Raft nodes with a simulated clock and a network that can be partitioned, for tests of
 * the driver.
 *
 * @module
 */

import { SeededRandom, SimClock } from "../../sim/world/mod.ts";
import type { LogFields, Logger, LogLevel } from "../../../world/mod.ts";
import { RaftNode, type RaftOptions } from "../../../raft/node.ts";
import { ListMachine } from "./list_machine.ts";
import { MemoryLogStore } from "./memory_log_store.ts";

export interface Member {
  readonly id: number;
  store: MemoryLogStore;
  machine: ListMachine;
  node: RaftNode;
}

/** Stores warnings and errors, so that the test can check them. */
class RecordingLogger implements Logger {
  constructor(readonly lines: string[]) {}

  log(level: LogLevel, message: string, fields?: LogFields): void {
    if (level === "warn" || level === "error") {
      this.lines.push(`${level} ${message} ${JSON.stringify(fields ?? {})}`);
    }
  }
  child(): Logger {
    return this;
  }
}

export class NodeGroup {
  readonly clock = new SimClock();
  readonly random: SeededRandom;
  readonly members = new Map<number, Member>();
  readonly logs: string[] = [];
  /** Blocked links, as `from>to`. A single id blocks all links of that node. */
  readonly cut = new Set<string>();
  messages = 0;
  /** One-way delay of each message. */
  latencyMs = 1;

  constructor(seed: number, readonly options: Partial<RaftOptions> = {}) {
    this.random = new SeededRandom(seed);
  }

  async start(id: number, options: Partial<RaftOptions> = {}): Promise<Member> {
    const store = this.members.get(id)?.store ?? new MemoryLogStore();
    const machine = new ListMachine();
    const node = await RaftNode.open({
      id,
      store: store.asLogStore(),
      clock: this.clock,
      random: this.random,
      logger: new RecordingLogger(this.logs),
      stateMachine: machine,
      send: (to, bytes) => this.#deliver(id, to, bytes),
      ...this.options,
      ...options,
    });
    const member = { id, store, machine, node };
    this.members.set(id, member);
    return member;
  }

  /** Kills a node. Its unsynced writes are lost. */
  crash(id: number): void {
    const member = this.members.get(id)!;
    member.store.crash();
    void member.node.stop();
  }

  #deliver(from: number, to: number, bytes: Uint8Array): void {
    this.messages++;
    if (this.cut.has(`${from}`) || this.cut.has(`${to}`) || this.cut.has(`${from}>${to}`)) return;
    this.clock.after(this.latencyMs, () => this.members.get(to)?.node.step(from, bytes));
  }

  /** Starts a group of `size` voters, led by node 1. */
  static async ofVoters(
    size: number,
    seed: number,
    options?: Partial<RaftOptions>,
  ): Promise<NodeGroup> {
    const group = new NodeGroup(seed, options);
    const { node: first } = await group.start(1, { bootstrap: true });
    await group.until(() => first.status.role === "leader");
    for (let id = 2; id <= size; id++) {
      await group.start(id);
      await group.run(first.addLearner(id, { timeoutMs: 5000 }));
      await group.run(first.promote(id, { timeoutMs: 5000 }));
    }
    return group;
  }

  leader(): Member | undefined {
    let best: Member | undefined;
    for (const member of this.members.values()) {
      const { role, term, failure } = member.node.status;
      if (role !== "leader" || failure) continue;
      if (best === undefined || term > best.node.status.term) best = member;
    }
    return best;
  }

  for(durationMs: number): Promise<void> {
    return this.clock.runFor(durationMs);
  }

  until(isMet: () => boolean, maxMs = 20_000): Promise<void> {
    return this.clock.runUntil(isMet, { maxMs });
  }

  /** Advances the clock until the promise settles. */
  run<T>(promise: Promise<T>): Promise<T> {
    return this.clock.settle(promise);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { node } of this.members.values()) await node.stop();
  }
}
