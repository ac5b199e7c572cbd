/**
 * The TypeScript client's workers on a simulated cluster.
 *
 * @module
 */

// Preloaded, because nodes import this on their first HTTP request, and simulated time would
// advance during the load.
import "../../../server/protocols/http/http_server.ts";
import { type Clock, type Job, WalrusClient } from "../../../client/mod.ts";
import type { QueueDetails } from "../../../server/protocols/http/api.ts";
import { sleep } from "../../../world/mod.ts";
import { startedCluster } from "../directed_cluster.ts";
import { CLIENT_PORT } from "../machine.ts";

/** The path of the queue `senders` on the topic `mails`. */
export const PATH = "/v1/topics/mails/queues/senders";
const ROLLOVER_MS = 20;

/** The requests that a client has sent. */
export interface Traffic {
  connections: number;
  /** The last path segment of each POST, such as `accept`, with the query string. */
  requests: string[];
  /** The next matching request is dropped, and its connection breaks. */
  toLose?: string;
  /** Changes each request before it is sent. It must keep the length of the body. */
  garble?: (request: string) => string;
}

/** A worker process with a client, on its own machine. */
export interface WorkerProcess {
  readonly host: string;
  readonly client: WalrusClient;
  readonly traffic: Traffic;
  /** Kills the process, so that its timers no longer fire. The returned promise never resolves. */
  crash(): Promise<never>;
}

/** Returns the number that {@link workerCluster}'s `put` assigned to a job. */
export function numberOf({ value }: Job): number {
  return Number(new TextDecoder().decode(value!));
}

/** A cluster with the topic `mails`, and the queue `senders` with these settings. */
// deno-lint-ignore explicit-module-boundary-types -- the type would repeat each call
export async function workerCluster(
  seed: string,
  { nodes = 1, partitions = 1, settings = {} } = {},
) {
  const cluster = await startedCluster(seed, {
    nodes,
    diskLatencyMs: { min: 0.1, max: 0.5 },
    shape: { maxSegmentEntries: 1_000_000, monitorCheckMs: 300 },
  });
  const { clock, machines, network } = cluster;
  const run = <T>(promise: Promise<T>) => clock.settle(promise, { maxMs: 600_000 });
  const addressOf = (host: string) => ({ host, port: CLIENT_PORT });
  const addresses = machines.map(({ host }) => addressOf(host));
  let processes = 0;
  let jobs = 0;
  const startProcess = async (known = addresses): Promise<WorkerProcess> => {
    const host = `worker${++processes}`;
    const traffic: Traffic = { connections: 0, requests: [] };
    let isAlive = true;
    const ownClock: Clock = {
      nowMs: () => clock.nowMs(),
      wallMs: () => clock.wallMs(),
      scheduler: clock.scheduler,
      after: (delayMs, task) => clock.after(delayMs, () => isAlive && task()),
      soon: (task) => clock.soon(() => isAlive && task()),
    };
    const client = await WalrusClient.connect(known, {
      clock: ownClock,
      network: {
        async connect(address, options) {
          if (!isAlive) return new Promise(() => {});
          const connection = await network.host(host).connect(address, options);
          const write = connection.write.bind(connection);
          traffic.connections++;
          connection.write = (bytes) => {
            if (traffic.garble) bytes = Buffer.from(traffic.garble(Buffer.from(bytes).toString()));
            const text = new TextDecoder().decode(bytes.subarray(0, 200));
            const [, request] = /^POST \S*\/(\S+) HTTP/.exec(text) ?? [];
            if (request !== undefined) traffic.requests.push(request);
            if (request === undefined || request !== traffic.toLose) return write(bytes);
            delete traffic.toLose;
            return Promise.resolve(connection.close());
          };
          return connection;
        },
      },
    });
    const crash = () => {
      isAlive = false;
      network.killProcess(host);
      return new Promise<never>(() => {});
    };
    return { host, client, traffic, crash };
  };
  const { client: admin } = await run(startProcess(addresses.slice(-1)));
  await run(admin.createTopic("mails", { partitions }));
  await run(
    admin.http(`PUT ${PATH}`, { settings: { "share.release.backoff.mode": "off", ...settings } }),
  );
  return {
    ...cluster,
    addressOf,
    admin,
    run,
    startProcess,
    pause: (ms: number) => sleep(clock, ms),
    until: (condition: () => boolean) => clock.runUntil(condition, { maxMs: 600_000 }),
    /** Appends jobs, which are numbered from 0. */
    put: (count: number, partition = 0) =>
      admin.produce(`mails/${partition}`, Array.from({ length: count }, () => `${jobs++}`)),
    numbers: async () => {
      const read = () => run(admin.http<QueueDetails>(`GET ${PATH}`));
      let details = await read();
      // A report omits a partition during its rollover, and says so.
      if (details.unavailablePartitions > 0) {
        await clock.runFor(ROLLOVER_MS);
        details = await read();
      }
      const { deadTotal, retriedTotal, acquired, available } = details;
      return { available, acquired, retriedTotal, deadTotal };
    },
  };
}
