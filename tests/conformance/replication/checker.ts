/**
 * Validates the nodes' traces against `spec/Walrus.tla`. Each event must correspond to an action
 * that is enabled in the model's state, and must have the same effect.
 *
 * @module
 */

import type { TraceEvent } from "../../../server/replication/segment/mod.ts";
import * as failover from "./failover_rules.ts";
import * as metadata from "./metadata_rules.ts";
import { Model } from "./model.ts";
import * as process from "./process_rules.ts";
import { RejectedEventError, ViolatedPropertyError } from "./violation.ts";
import * as replica from "./replica_rules.ts";
import * as writer from "./writer_rules.ts";

/** Number of recent events that a report includes. */
const EVENTS_KEPT = 40;

/** The reason why an event was rejected. */
export interface Violation {
  /** The violated rule or property, by its name in the specification if it has one. */
  rule: string;
  why: string;
  /**
   * Whether the event violates a safety property. If so, no other event order would be accepted
   * either.
   */
  isFinal: boolean;
}

/** Checks the events of one simulation or one real cluster. */
export class ConformanceChecker {
  readonly model = new Model();
  #last: TraceEvent[] = [];
  #count = 0;

  /** Number of accepted events. */
  get count(): number {
    return this.#count;
  }

  /**
   * Checks one event. Returns `null` if the specification allows it. A rejected event does not
   * change the model.
   */
  accept(event: TraceEvent): Violation | null {
    try {
      step(this.model, event);
    } catch (error) {
      if (error instanceof RejectedEventError || error instanceof ViolatedPropertyError) {
        const isFinal = error instanceof ViolatedPropertyError;
        return { rule: error.rule, why: error.message, isFinal };
      }
      throw error;
    }
    this.#count++;
    this.#last.push(event);
    if (this.#last.length >= 2 * EVENTS_KEPT) this.#last = this.#last.slice(-EVENTS_KEPT);
    return null;
  }

  /** Formats a violation: the event, the model state, and the preceding events. */
  describe(event: TraceEvent, violation: Violation): string {
    const around = "partition" in event
      ? this.#last.filter((other) => !("partition" in other) || other.partition === event.partition)
      : this.#last;
    return [
      `event ${this.#count + 1} violates the specification: ${violation.why}`,
      `  event: ${JSON.stringify(event)}`,
      ...describeState(this.model, event).map((line) => `  state: ${line}`),
      ...around.slice(-EVENTS_KEPT).map((other) => `  before: ${JSON.stringify(other)}`),
    ].join("\n");
  }
}

function step(model: Model, event: TraceEvent): void {
  switch (event.kind) {
    case "restart":
      return process.restart(model, event);
    case "remember":
      return process.remember(model, event);
    case "ready":
      return process.ready(model, event);
    case "crash":
      return process.crash(model, event);
    case "learn":
      return metadata.learn(model, event);
    case "restore":
      return metadata.restore(model, event);
    case "openWriter":
      return writer.openWriter(model, event);
    case "append":
      return writer.append(model, event);
    case "take":
      return writer.take(model, event);
    case "doNotWait":
      return writer.doNotWait(model, event);
    case "read":
      return replica.read(model, event);
    case "refreshLease":
      return process.refreshLease(model, event);
    case "commit":
      return writer.commit(model, event);
    case "close":
      return writer.close(model, event);
    case "abandon":
      return writer.abandon(model, event);
    case "takeCount":
      return writer.takeCount(model, event);
    case "replicaAppend":
      return replica.replicaAppend(model, event);
    case "copy":
      return replica.copy(model, event);
    case "acknowledge":
      return replica.acknowledge(model, event);
    case "sync":
      return replica.sync(model, event);
    case "takeBack":
      return replica.takeBack(model, event);
    case "cut":
    case "cutUnsynced":
      return replica.cut(model, event);
    case "discard":
      return replica.discard(model, event);
    case "deleted":
      return replica.deleted(model, event);
    case "delete":
      return replica.remove(model, event);
    case "startRecovery":
      return failover.startRecovery(model, event);
    case "fence":
      return failover.fence(model, event);
    case "handleFence":
      return failover.handleFence(model, event);
    case "decide":
      return failover.decide(model, event);
    case "proposeSeal":
      return failover.proposeSeal(model, event);
  }
}

/** Formats the state of the event's node and of all replicas of its segment. */
function describeState(model: Model, event: TraceEvent): string[] {
  const node = model.nodes.get(event.node);
  const lines = node
    ? [
      `node ${node.id} ${node.isUp ? "up" : "down"}, epoch ${node.run}, applied index ` +
      `${node.applied}${node.hasUnclearedPowerLoss ? ", may have lost data" : ""}`,
    ]
    : [];
  const segment = "partition" in event ? model.segment(event) : undefined;
  if (!segment) return lines;
  const { leader, members, openedAt, begunAt, sealedAt, seal, committed, records, acks } = segment;
  lines.push(
    JSON.stringify({ leader, members, openedAt, begunAt, sealedAt, seal, committed }),
    JSON.stringify({
      records: records.length,
      entries: segment.entriesBefore(records.length),
      cursor: segment.cursorAfter(records.length),
      writer: segment.writer,
      runs: segment.runs,
    }),
    JSON.stringify({ acks: [...acks], proposals: segment.proposals, given: [...segment.given] }),
  );
  for (const other of model.nodes.values()) {
    const replica = other.replicas.get(segment);
    if (replica) lines.push(`node ${other.id} has ${JSON.stringify(replica)}`);
  }
  return lines;
}
