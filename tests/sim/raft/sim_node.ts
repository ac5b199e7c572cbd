/**
 * One simulated node: a core, its disk, and a state machine whose state is a digest of the applied
 * entries. It mirrors the driver in node.ts, but without promises.
 *
 * @module
 */

import { ByteReader, ByteWriter, type Random } from "../../../world/mod.ts";
import { RaftCore } from "../../../raft/core.ts";
import type { RestoredState } from "../../../raft/core_state.ts";
import type { CoreLimits } from "../../../raft/limits.ts";
import { decodeMessage, encodeMessage } from "../../../raft/message_codec.ts";
import type { Message, Ready } from "../../../raft/messages.ts";
import { chain, type Checker, type Observed } from "./checker.ts";
import { ModelDisk } from "./durable_model.ts";

/** The simulation's interface for a node. */
export interface SimWorld {
  readonly checker: Checker;
  readonly nodes: readonly SimNode[];
  send(message: Message): void;
  /** Called when `node` has started a write. */
  onWrite(node: SimNode): void;
  onRead(node: SimNode, grant: { requestId: number; index: number }): void;
  onLeader(node: SimNode): void;
  onApplied(node: SimNode, index: number, term: number): void;
}

const text = new TextDecoder();

export class SimNode implements Observed {
  readonly id: number;
  core: RaftCore | null = null;
  disk: ModelDisk;
  /** Increases with each start and crash. Events with an older value are ignored. */
  life = 0;
  /** The process is suspended until this time. */
  pausedUntilMs = 0;
  tickMs = 10;
  /** Maximum write latency, in tenths of a millisecond. */
  diskDelayTenths = 1;
  snapshotEvery = 20;
  #digest = 0;
  #applied = 0;
  #sinceSnapshot = 0;
  #waiting: Message[][] = [];
  #ledTerm = 0;
  readonly #world: SimWorld;
  readonly #random: Random;
  readonly #limits: Partial<CoreLimits>;

  constructor(options: {
    id: number;
    world: SimWorld;
    random: Random;
    limits: Partial<CoreLimits>;
    initial: RestoredState;
  }) {
    this.id = options.id;
    this.disk = new ModelDisk(options.initial);
    this.#world = options.world;
    this.#random = options.random;
    this.#limits = options.limits;
  }

  start(): void {
    this.life++;
    this.#world.checker.onStart(this);
    const restored = this.disk.durable;
    this.core = new RaftCore({
      id: this.id,
      random: this.#random,
      restored,
      limits: this.#limits,
    });
    this.#waiting = [];
    this.#digest = 0;
    this.#applied = 0;
    this.#sinceSnapshot = 0;
    if (restored.snapshot !== null) this.#restore(restored.snapshot.data, restored.snapshot.index);
    this.drain();
  }

  crash(keptWrites: number): void {
    this.disk.crash(keptWrites);
    this.core = null;
    this.life++;
  }

  /** Processes the core's output until there is none left. */
  drain(): void {
    const core = this.core!;
    this.#world.checker.onStep(this, this.#world.nodes);
    if (core.role === "leader" && core.term > this.#ledTerm) {
      this.#ledTerm = core.term;
      this.#world.onLeader(this);
    }
    for (let ready = core.takeReady(); ready !== null; ready = core.takeReady()) {
      this.#handle(ready);
      this.#world.checker.onStep(this, this.#world.nodes);
    }
  }

  /** Called when the oldest write is durable. */
  onDurable(): void {
    const persist = this.disk.complete();
    this.#world.checker.onDurable(this);
    const messages = this.#waiting.shift()!;
    this.core!.onPersisted(persist.completion);
    for (const message of messages) this.#send(message);
    this.drain();
  }

  #handle(ready: Ready): void {
    const { checker } = this.#world;
    for (const message of ready.messages) this.#send(message);
    if (ready.persist !== null) {
      checker.onEntries(this, ready.persist.entries);
      this.disk.write(ready.persist);
      this.#waiting.push([...ready.messagesWhenDurable]);
      this.#world.onWrite(this);
    } else if (this.#waiting.length > 0) {
      this.#waiting[this.#waiting.length - 1]!.push(...ready.messagesWhenDurable);
    } else {
      for (const message of ready.messagesWhenDurable) this.#send(message);
    }
    if (ready.install !== null) this.#restore(ready.install.data, ready.install.index);
    for (const entry of ready.committed) {
      checker.onApplied(this, entry);
      const data = entry.kind === "command" ? text.decode(entry.data) : `<${entry.kind}>`;
      this.#digest = chain(this.#digest, `${entry.term}:${data}`);
      this.#applied = entry.index;
      this.#sinceSnapshot++;
      this.#world.onApplied(this, entry.index, entry.term);
    }
    for (const grant of ready.reads) this.#world.onRead(this, grant);
    if (this.#sinceSnapshot >= this.snapshotEvery) {
      this.#sinceSnapshot = 0;
      this.core!.compact(this.#applied, this.#snapshot());
    }
  }

  /** Encodes and decodes each message, so that the codec is tested, too. */
  #send(message: Message): void {
    this.#world.send(decodeMessage(encodeMessage(message)));
  }

  #snapshot(): Uint8Array {
    const writer = new ByteWriter();
    writer.u64(this.#applied);
    writer.u32(this.#digest);
    for (let i = this.#applied % 5; i > 0; i--) writer.u64(i);
    return writer.copy();
  }

  #restore(snapshot: Uint8Array, index: number): void {
    const reader = new ByteReader(snapshot);
    this.#applied = reader.u64();
    this.#digest = reader.u32();
    this.#sinceSnapshot = 0;
    this.#world.checker.onInstalled(this, index, this.#digest);
  }
}
