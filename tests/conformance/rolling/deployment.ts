/**
 * An application whose instances form one consumer group, and are replaced one at a time.
 *
 * @module
 */

import assert from "node:assert/strict";
import { type Commands, Member } from "./member.ts";

/** A value of `group.protocol`, or `share` for a share consumer. */
export type Protocol = "classic" | "consumer" | "share";

/** What a deployment runs. */
export interface Application {
  readonly group: string;
  /** How the classic members rebalance. */
  readonly rebalance: "eager" | "cooperative";
  readonly isCopier: boolean;
  /** In the order of their replacement. */
  readonly instances: readonly { client: keyof Commands; isStatic: boolean }[];
}

/** Owns the members of one group. */
export class Deployment implements AsyncDisposable {
  /** Includes the members that were replaced. */
  readonly members: Member[] = [];
  readonly #running: Map<number, Member> = new Map();
  readonly #commands: Commands;
  readonly #addresses: string;

  constructor(
    readonly application: Application,
    { addresses, commands }: { addresses: string; commands: Commands },
  ) {
    this.#addresses = addresses;
    this.#commands = commands;
  }

  /** Starts an instance, after its predecessor has exited. */
  async deploy(index: number, protocol: Protocol): Promise<void> {
    await this.#running.get(index)?.stop();
    const { group, instances, isCopier, rebalance } = this.application;
    const { client, isStatic } = instances[index]!;
    const id = `${group}-${index}`;
    const member = new Member(`${id} (${client}, ${protocol})`, [
      ...this.#commands[client],
      ...[this.#addresses, group, protocol, rebalance, isStatic ? id : "", isCopier ? id : ""],
    ]);
    this.#running.set(index, member);
    this.members.push(member);
  }

  /** Waits until each running member has processed another record. */
  async untilProgress(): Promise<void> {
    await Promise.all(this.#running.values().map((member) => member.untilProgress()));
  }

  /** Returns the positions that no member has processed. */
  missing(positions: readonly string[]): string[] {
    const processed = new Set(this.members.flatMap((member) => member.processed));
    return positions.filter((position) => !processed.has(position));
  }

  /** Asserts that each partition was assigned only after its previous owner had released it. */
  assertExclusiveOwnership(): void {
    const all = this.members.flatMap((member) => member.ownerships)
      .sort((a, b) => a.startUs - b.startUs);
    assert.ok(all.length > 0, "no member has reported an assignment");
    for (const periods of Map.groupBy(all, ({ partition }) => partition).values()) {
      for (const [index, next] of periods.slice(1).entries()) {
        const pair = JSON.stringify([periods[index], next]);
        assert.ok(periods[index]!.endUs <= next.startUs, `a partition has two owners: ${pair}`);
      }
    }
  }

  /** Closes all members. @throws if one fails. */
  async stop(): Promise<void> {
    await Promise.all(this.#running.values().map((member) => member.stop()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.members.map((member) => member.kill()));
  }
}
