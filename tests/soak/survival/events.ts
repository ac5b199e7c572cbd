/**
 * The events that a service must survive. Each one ends with a healthy cluster.
 *
 * @module
 */

import { statfsSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import type { MessagePosition, WalrusClient } from "../../../client/mod.ts";
import { killAll, mustRun, type RunningCluster, STOP_TIMEOUT_MS } from "../../cluster/mod.ts";
import type { Service } from "./service.ts";

/** Lifetime of the services' tokens. */
export const TOKEN_SECONDS = 15;
/** A quota applies to each node, so the backlog must exhaust it on all of them. */
const QUOTA_BACKLOG_BYTES = 40_000_000;

/** What an event acts on. */
export interface Scene extends RunningCluster {
  readonly admin: WalrusClient;
  readonly services: readonly Service[];
  /** The file system of all nodes. */
  readonly disk: string;
  /** The acknowledged messages that every service must process, by id. */
  readonly expected: Map<number, MessagePosition>;
  readonly provider: { isDown: boolean };
  /** Ignores failures. */
  produce(options: { count: number; bytes?: number; handlerMs?: number }): Promise<void>;
  /** Returns a seeded integer from `min` to `max`, and records it for the report. */
  draw(name: string, range: [min: number, max: number]): number;
}

/** All events, by name. */
export const EVENTS: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  async outage({ draw, nodes, restart }) {
    await killAll(nodes);
    await delay(draw("ms", [1000, 70_000]));
    await restart();
  },
  async kill({ draw, nodes, restart }) {
    await nodes[draw("node", [1, nodes.length]) - 1]!.kill();
    await delay(draw("ms", [0, 20_000]));
    await restart();
  },
  async deployment({ draw, nodes, restart, services }) {
    for (const node of nodes) {
      await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
      await restart();
    }
    await Promise.all(services.map((service) => service.stop("SIGTERM", 1)));
    await delay(draw("ms", [0, 5000]));
    for (const service of services) service.start();
  },
  async retention({ admin, draw, expected, produce, services }) {
    await Promise.all(services.map((service) => service.stop("SIGTERM")));
    await produce({ count: draw("messages", [20, 2000]) });
    const { offset, partition } = [...expected.values()].at(-1)!;
    await admin.http("POST /v1/topics/input/trim", { partition, offset: offset + 1 });
    for (const [id, position] of expected) {
      if (position.partition === partition && position.offset <= offset) expected.delete(id);
    }
    for (const service of services) service.start();
  },
  async quota({ admin, draw, produce }) {
    const consumerByteRate = draw("bytes/s", [50_000, 500_000]);
    const bytes = draw("bytes", [2000, 20_000]);
    const seconds = draw("seconds", [15, 50]);
    const none = { connections: null, consumerByteRate: null, producerByteRate: null };
    await admin.http("PUT /v1/users/*", { quota: { ...none, consumerByteRate } });
    await produce({ count: Math.ceil(QUOTA_BACKLOG_BYTES / bytes), bytes });
    await delay(seconds * 1000);
    await admin.http("PUT /v1/users/*", { quota: none });
  },
  async "full-disk"({ admin, disk, draw, produce }) {
    // A backlog makes the services commit while the disk is full.
    await produce({ count: 200, handlerMs: 100 });
    const { bavail, bsize } = statfsSync(disk);
    await mustRun("fallocate", "-l", `${bavail * bsize - 2 ** 20}`, `${disk}/ballast`);
    const endMs = Date.now() + draw("ms", [5000, 40_000]);
    // Use up the space that the nodes have preallocated.
    while (Date.now() < endMs) {
      await admin.produce("ballast", new Uint8Array(900_000)).catch(() => delay(1000));
    }
    await Deno.remove(`${disk}/ballast`);
  },
  async "token-expiry"({ draw, provider }) {
    provider.isDown = true;
    await delay(TOKEN_SECONDS * 1000 + draw("ms", [1000, 30_000]));
    provider.isDown = false;
  },
  async "slow-handler"({ draw, produce }) {
    await produce({ count: 1, handlerMs: draw("ms", [1000, 30_000]) });
  },
};
