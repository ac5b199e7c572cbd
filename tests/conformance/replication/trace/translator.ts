/**
 * Translates the trace events of one partition to steps of `spec/Walrus.tla`:
 *
 * - A batch becomes one step per record.
 * - A metadata command commits when the first node applies it.
 * - A fence response arrives as soon as it is sent.
 * - Changes to sealed segments by repair and retention are omitted.
 *
 * The translation stops before the first event that the specification does not model, such as an uncertain replica or a
 * deleted partition.
 *
 * @module
 */

import type { TraceEvent } from "../../../../server/replication/segment/mod.ts";
import { type MetaCommand, SpecLog, UntranslatableError } from "./spec_log.ts";
import { type ActionName, type SpecStep, type SpecTrace, stepOf } from "./spec_step.ts";

/** A trace event of the given kind. */
type EventOf<K extends TraceEvent["kind"]> = Extract<TraceEvent, { kind: K }>;

interface NodeState {
  isUp: boolean;
  incarnation: string;
  /** Number of metadata commands that the node has applied. */
  applied: number;
  /** The segment for which the node holds a lease, or 0. */
  lease: number;
  recovering: number;
  responders: Set<number>;
  asked: Set<number>;
  /** The length of each segment's replica. */
  lengths: Map<number, number>;
  /** Segments with copied records that were not synced yet. */
  copying: Set<number>;
  /** Lengths copied from a sender that had applied the seal. The node catches up once it applies the seal too. */
  late: Map<number, number>;
  /** Segments whose replica is being deleted by repair. Their events are no longer translated. */
  gone: Set<number>;
}

/** The options of a translation. */
export interface TranslateOptions {
  partition: string;
  stepsMax: number;
  /**
   * Whether a restarted process starts from the metadata on its disk and applies the remainder. Otherwise it starts
   * with the current metadata.
   */
  restartsKnowLess?: boolean;
}

/** Translates the events of one partition, up to `stepsMax` steps. */
export function translate(events: readonly TraceEvent[], options: TranslateOptions): SpecTrace {
  return new Translator(events, options).run();
}

class Translator {
  readonly #events: readonly TraceEvent[];
  readonly #options: TranslateOptions;
  readonly #steps: SpecStep[] = [];
  readonly #log: SpecLog;
  readonly #nodes: Map<number, NodeState> = new Map();
  readonly #incarnations: Map<number, string> = new Map();
  readonly #counted: Set<number> = new Set();
  readonly #committed: Map<number, number> = new Map();
  /** The position of each segment's last cursor move. */
  readonly #moves: Map<number, number> = new Map();

  constructor(events: readonly TraceEvent[], options: TranslateOptions) {
    this.#events = events;
    this.#options = options;
    this.#log = new SpecLog(events, options.partition);
  }

  run(): SpecTrace {
    let end: string | null = null;
    const { stepsMax } = this.#options;
    for (const [at, event] of this.#events.entries()) {
      if (this.#steps.length >= stepsMax) {
        end = `${stepsMax} steps`;
        break;
      }
      const before = this.#steps.length;
      try {
        this.#take(event, at);
      } catch (error) {
        if (!(error instanceof UntranslatableError)) throw error;
        this.#steps.length = before;
        end = `${error.message}: ${JSON.stringify(event).slice(0, 200)}`;
        break;
      }
    }
    const { commands } = this.#log;
    return {
      nodes: [...this.#nodes.keys()],
      firstLeader: commands[0]?.leader ?? 0,
      firstReplicas: commands[0]?.replicas ?? [],
      // The model's last segment is never sealed.
      segments: 2 + commands.filter(({ op }) => op === "seal").length,
      steps: this.#steps,
      end,
    };
  }

  #take(event: TraceEvent, at: number): void {
    if (event.kind === "learn") return this.#learn(event);
    if (this.#log.commands.length === 0) {
      if (event.kind === "restart") this.#incarnations.set(event.node, event.incarnation);
      return;
    }
    if (event.kind === "restore") return this.#learnUpTo(event.node, event.index);
    if (event.kind === "refreshLease") return this.#refreshLease(event);
    if (event.kind === "crash") return this.#crash(event.node, at);
    if (event.kind === "restart") return this.#restart(event, at);
    if (event.kind === "remember" || event.kind === "ready") return this.#mustBeCertain(event);
    if (event.partition === this.#options.partition) this.#takeOfPartition(event, at);
  }

  #takeOfPartition(event: Extract<TraceEvent, { partition: string }>, at: number): void {
    const { node, segment } = event;
    switch (event.kind) {
      case "openWriter":
        return this.#openWriter(event);
      case "append":
        return this.#append(event);
      case "close":
        return this.#push("Close", { node, segment });
      case "replicaAppend":
        return this.#replicaAppend(event);
      case "copy":
        return this.#copy(event);
      case "takeBack":
        return this.#takeBack(event);
      case "acknowledge":
        return this.#push("Acknowledge", { node, segment, to: event.length });
      case "sync":
        return this.#sync(event);
      case "commit":
        return this.#commit(event);
      case "read":
        return this.#read(event);
      case "takeCount":
        return this.#takeCount(event);
      case "startRecovery":
        return this.#startRecovery(node, segment);
      case "fence":
        return this.#push("Fence", { node, segment });
      case "handleFence":
        return this.#answer(event, at);
      case "decide":
        must(this.#node(node).recovering === segment, "the recovery has no start event");
        this.#node(node).asked = new Set(event.answers.map((answer) => answer.node));
        return this.#push("Decide", { node, segment, to: event.length });
      case "proposeSeal": {
        const next = this.#log.sealOf(segment, "failover");
        return this.#push("ProposeSeal", { node, segment, ...next, to: event.count });
      }
      case "discard":
      case "delete":
        this.#node(node).gone.add(segment);
    }
  }

  #push(action: ActionName, parts: Partial<Omit<SpecStep, "action">>): void {
    this.#steps.push(stepOf(action, parts));
  }

  #node(id: number): NodeState {
    let node = this.#nodes.get(id);
    if (!node) {
      node = {
        isUp: true,
        incarnation: this.#incarnations.get(id) ?? "",
        applied: 1,
        lease: 0,
        recovering: 0,
        responders: new Set(),
        asked: new Set(),
        lengths: new Map(),
        copying: new Set(),
        late: new Map(),
        gone: new Set(),
      };
      this.#nodes.set(id, node);
    }
    return node;
  }

  #length(node: number, segment: number): number {
    return this.#node(node).lengths.get(segment) ?? 0;
  }

  #learn(event: EventOf<"learn">): void {
    if (!this.#log.learn(event)) return;
    const { node, index } = event;
    const at = this.#log.commands.findIndex((command) => command.index === index);
    const command = this.#log.commands[at]!;
    if (at === 0) {
      for (const id of command.replicas) this.#node(id);
      this.#node(node);
      return;
    }
    if (!command.isTold) {
      command.isTold = true;
      const { segment, leader: other, replicas: set, count: to } = command;
      if (command.op === "begin") this.#push("CommitBegin", { segment });
      else this.#push("CommitSeal", { segment, other, set, to });
    }
    const state = this.#node(node);
    if (state.applied > at) return; // already applied at the restart
    must(state.applied === at, "a node applies a command out of order");
    this.#know(node, command);
  }

  #know(node: number, command: MetaCommand): void {
    const state = this.#node(node);
    this.#push("Learn", { node, segment: command.segment });
    state.applied++;
    if (command.op !== "seal") return;
    const { segment } = command;
    knowSeal(state, command);
    this.#catchUp(node, segment, state.late.get(segment) ?? 0);
  }

  #catchUp(node: number, segment: number, end: number): void {
    for (let to = this.#length(node, segment) + 1; to <= end; to++) {
      this.#push("CatchUp", { node, segment, to });
      this.#node(node).lengths.set(segment, to);
    }
  }

  /** Applies the commands in a snapshot. */
  #learnUpTo(node: number, index: number): void {
    const state = this.#node(node);
    for (const command of this.#log.commands.slice(state.applied)) {
      if (command.index <= index) this.#know(node, command);
    }
  }

  #refreshLease({ node, isHeld }: EventOf<"refreshLease">): void {
    const state = this.#node(node);
    const segment = isHeld ? this.#log.ledBy(node, state.applied) : 0;
    if (segment === state.lease) return;
    state.lease = segment;
    this.#push("RefreshLease", { node, segment });
  }

  #openWriter({ node, segment, length }: EventOf<"openWriter">): void {
    this.#push("OpenWriter", { node, segment });
    if (length === 0) return;
    // A single replica resumes, which commits all its records.
    must(length === this.#length(node, segment), "unexpected log length on a writer");
    this.#push("Sync", { node, segment, to: length });
    this.#commit({ node, segment, length });
  }

  #append({ node, segment, position, records }: EventOf<"append">): void {
    must(position === this.#length(node, segment), "unexpected append position on a writer");
    this.#log.append(segment, position, records);
    for (const [i, record] of records.entries()) {
      const to = position + i + 1;
      if (record > 0) this.#push("AppendMessage", { node, segment, to });
      else this.#move({ node, segment, position: to }, -record - 1);
      this.#node(node).lengths.set(segment, to);
    }
  }

  /** If the previous move is not committed, its GET has timed out with an unknown outcome. */
  #move(
    { node, segment, position }: { node: number; segment: number; position: number },
    to: number,
  ): void {
    const before = this.#moves.get(segment) ?? 0;
    if (before > (this.#committed.get(segment) ?? 0)) this.#push("TimeOutGet", { node, segment });
    this.#push("Consume", { node, segment, to });
    this.#moves.set(segment, position);
  }

  #replicaAppend({ node, segment, position, records }: EventOf<"replicaAppend">): void {
    must(position === this.#length(node, segment), "unexpected append position on a replica");
    for (let to = position + 1; to <= position + records.length; to++) {
      this.#push("ReplicaAppend", { node, segment, to });
      this.#node(node).lengths.set(segment, to);
    }
  }

  #copy(event: EventOf<"copy">): void {
    const { node, segment, position, records } = event;
    const state = this.#node(node);
    const isRepair = state.gone.has(segment) || !this.#log.holds(node, segment);
    if (isRepair) return;
    state.copying.add(segment);
    if (this.#log.isSealedAt(segment, state.applied)) {
      must(position === this.#length(node, segment), "unexpected append position on a replica");
      return this.#catchUp(node, segment, position + records.length);
    }
    const recoverer = [...this.#nodes].find(([, other]) =>
      other.recovering === segment && other.asked.has(node)
    );
    const to = position + records.length;
    if (recoverer === undefined && this.#log.lengthOf(segment) >= to) {
      state.late.set(segment, to);
      return;
    }
    must(recoverer !== undefined, "no recovery requested this copy");
    must(position === this.#length(node, segment), "unexpected append position on a replica");
    this.#push("CopyTail", { node: recoverer![0], other: node, segment, to });
    state.lengths.set(segment, to);
  }

  #takeBack({ node, segment, length }: EventOf<"takeBack">): void {
    if (length >= this.#length(node, segment)) return;
    this.#node(node).lengths.set(segment, length);
    if (this.#log.isAlone(segment)) this.#log.truncate(segment, length);
    this.#push("RollBack", { node, segment, to: length });
  }

  #sync({ node, segment, length }: EventOf<"sync">): void {
    const state = this.#node(node);
    state.copying.delete(segment);
    if (state.gone.has(segment) || !this.#log.holds(node, segment)) return;
    this.#push("Sync", { node, segment, to: Math.min(length, this.#length(node, segment)) });
  }

  #commit({ node, segment, length }: { node: number; segment: number; length: number }): void {
    for (let to = (this.#committed.get(segment) ?? 0) + 1; to <= length; to++) {
      this.#push("Commit", { node, segment, to });
      this.#committed.set(segment, to);
    }
  }

  /** Translates a read, unless the specification does not model its replica. */
  #read({ node, segment, offset, records }: EventOf<"read">): void {
    const state = this.#node(node);
    if (state.gone.has(segment) || !this.#log.holds(node, segment)) return;
    const list = this.#log.entriesOf(segment, offset, records);
    this.#push("Read", { node, segment, to: offset + records.length, list });
  }

  #takeCount({ node, segment, count }: EventOf<"takeCount">): void {
    if (this.#counted.has(segment)) return;
    this.#counted.add(segment);
    this.#push("ProposeRollover", {
      node,
      segment,
      ...this.#log.sealOf(segment, "leader"),
      to: count,
    });
  }

  #startRecovery(node: number, segment: number): void {
    const state = this.#node(node);
    if (this.#log.openAt(state.applied) !== segment) return; // the segment is already sealed
    if (state.recovering !== 0) this.#push("AbortRecovery", { node, segment });
    state.recovering = segment;
    state.responders = new Set();
    state.asked = new Set();
    this.#push("StartRecovery", { node, segment });
  }

  /** Delivers the response to the node that uses it in its decision, if there is one. */
  #answer(event: EventOf<"handleFence">, at: number): void {
    const { node, segment, length, isCertain } = event;
    must(isCertain, "a replica is uncertain");
    must(length === this.#length(node, segment), "a replica reports fewer records than it has");
    const decision = this.#events.slice(at).find((later) =>
      later.kind === "decide" && later.partition === event.partition && later.segment === segment &&
      later.answers.some((answer) => answer.node === node && answer.length === length)
    );
    if (decision === undefined) return;
    const recoverer = this.#node(decision.node);
    if (recoverer.recovering !== segment || recoverer.responders.has(node)) return;
    recoverer.responders.add(node);
    this.#push("HandleFence", { node: decision.node, other: node, segment, to: length });
  }

  /** A process takes no steps until it has determined its uncertain segments. To other nodes, it appears slow. */
  #mustBeCertain(event: EventOf<"remember"> | EventOf<"ready">): void {
    const open = this.#log.openAt(this.#log.commands.length);
    const isOpen = ({ partition, segment }: { partition: string; segment: number }) =>
      partition === this.#options.partition && segment >= open;
    must(!event.uncertain.some(isOpen), "a replica is uncertain");
  }

  #crash(id: number, at: number): void {
    const state = this.#node(id);
    if (!state.isUp) return;
    const restart = this.#events.slice(at).find((event) =>
      event.kind === "restart" && event.node === id
    );
    const logs = restart?.kind === "restart" ? restart.logs : null;
    const list = Array.from({ length: this.#log.commands.length + 1 }, (_, i) => {
      const segment = i + 1;
      const length = state.lengths.get(segment) ?? 0;
      const log = logs?.find((held) =>
        held.partition === this.#options.partition && held.segment === segment
      );
      const isFollowed = logs !== null && this.#log.holds(id, segment) && !state.gone.has(segment);
      const isTrimmed = log === undefined && this.#log.isTrimmed(segment);
      if (!isFollowed || isTrimmed) return length;
      const left = log?.length ?? 0;
      must(
        left <= length || this.#log.isSealedAt(segment, state.applied),
        "rolled-back records reappeared",
      );
      must(left >= length || !state.copying.has(segment), "a crash lost copied records");
      return Math.min(length, left);
    });
    for (const [i, length] of list.entries()) {
      state.lengths.set(i + 1, length);
      if (this.#log.isAlone(i + 1)) this.#log.truncate(i + 1, length);
    }
    Object.assign(state, { isUp: false, recovering: 0, lease: 0 });
    this.#push("Crash", { node: id, list });
  }

  #restart({ node: id, incarnation }: EventOf<"restart">, at: number): void {
    const state = this.#node(id);
    if (state.incarnation === "") {
      // The node's first process. In a merged trace, other nodes may have created the partition earlier.
      state.incarnation = incarnation;
      if (state.isUp) return;
    }
    must(state.incarnation === incarnation, "a disk is lost");
    // A killed process emits no crash event.
    this.#crash(id, at);
    state.isUp = true;
    const { commands } = this.#log;
    state.applied = this.#options.restartsKnowLess ? 1 : commands.length;
    for (const command of commands.slice(0, state.applied)) {
      if (command.op === "seal") knowSeal(state, command);
    }
    this.#push("Restart", { node: id, to: state.applied });
  }
}

function knowSeal(state: NodeState, { segment, length }: MetaCommand): void {
  state.lengths.set(segment, Math.min(state.lengths.get(segment) ?? 0, length));
  if (state.recovering === segment) state.recovering = 0;
}

function must(condition: boolean, why: string): void {
  if (!condition) throw new UntranslatableError(why);
}
