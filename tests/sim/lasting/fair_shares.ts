/**
 * A simulation in which producers of all protocols, with demands from 1 kB/s to unlimited, saturate
 * one disk. It compares each rate with that producer's max-min share.
 *
 * @module
 */

import { HttpConnection } from "../../../client/transport/http_connection.ts";
import { WalrusClient } from "../../../client/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { connectTo, encodeHttpRequest } from "../clients/http_client.ts";
import type { DirectedCluster } from "../directed_cluster.ts";
import { CLIENT_PORT } from "../machine.ts";
import { SeededRandom } from "../world/mod.ts";
import { connectProducer, drawOverloadCase, PARTITIONS, startCluster } from "./overload.ts";

const WARM_UP_MS = 5000;
const MEASURED_MS = 8000;
/** A producer with few requests in flight is owed only what they carry at this latency. */
const PROMPT_MS = 150;

/** One producer. The rates are in bytes per second. */
export interface Sender {
  readonly protocol: "kafka" | "http" | "text";
  readonly demand: number;
  readonly requestBytes: number;
  readonly inFlightMax: number;
  rate: number;
  share: number;
}

function drawSenders(random: SeededRandom, capacity: number): Sender[] {
  const between = (min: number, max: number) => min * (max / min) ** (random.nextU32() / 2 ** 32);
  const kafka = { protocol: "kafka", demand: Infinity, rate: 0, share: 0 } as const;
  const bulk = Array.from({ length: Math.round(between(1, 6)) }, () => {
    const requestBytes = Math.round(between(8000, capacity / 50));
    return { ...kafka, requestBytes, inFlightMax: Math.ceil(capacity / requestBytes) };
  });
  const others = (["kafka", "http", "text", "kafka", "http", "text"] as const).map((protocol) => {
    const demand = between(1000, capacity);
    const requestBytes = Math.round(Math.min(demand / 5, between(4000, capacity / 50)));
    return { ...kafka, protocol, demand, requestBytes, inFlightMax: protocol === "kafka" ? 5 : 1 };
  });
  // The last one is Java's default producer, with one partition.
  return [...bulk, ...others, { ...kafka, requestBytes: 16_000, inFlightMax: 5 }];
}

async function connect(
  cluster: DirectedCluster,
  { index, protocol, requestBytes }: Sender & { index: number },
): Promise<() => Promise<void>> {
  const { clock, network } = cluster;
  const value = "v".repeat(requestBytes);
  const body = keyedBatch([{ key: "k", value }]);
  if (protocol === "kafka") {
    const send = await connectProducer(cluster, { name: "bulk", index });
    return () => send(body);
  }
  if (protocol === "text") {
    const options = { clock, network: network.host("client") };
    const client = await clock.settle(WalrusClient.connect(`n1:${CLIENT_PORT}`, options));
    return () => client.put(`bulk/${index}`, value);
  }
  const http = new HttpConnection(await clock.settle(connectTo(cluster, "n1")), clock);
  const request = encodeHttpRequest({
    line: `POST /v1/topics/bulk/batches?partition=${index}`,
    body,
  });
  return async () => {
    const response = await http.exchange([request], { timeoutMs: 30_000 });
    if (response?.status !== 200) throw new Error(`HTTP status ${response?.status}`);
  };
}

/** Divides the total rate by progressive filling (Bertsekas and Gallager, Data Networks, 6.5.2). */
function assignShares(senders: readonly Sender[]): void {
  const demandOf = ({ demand, inFlightMax, rate, requestBytes }: Sender) =>
    Math.min(demand, Math.max(rate, 1000 * inFlightMax * requestBytes / PROMPT_MS));
  let left = senders.reduce((sum, { rate }) => sum + rate, 0);
  for (const [at, sender] of senders.toSorted((a, b) => demandOf(a) - demandOf(b)).entries()) {
    sender.share = Math.min(demandOf(sender), left / (senders.length - at));
    left -= sender.share;
  }
}

/** Runs one seed, and returns the disk's rate and the producers. */
export async function runFairShares(
  seed: number,
): Promise<{ capacity: number; senders: Sender[] }> {
  const random = new SeededRandom(`shares ${seed}`);
  const capacity = random.between(4e6, 15e6);
  const disk = { diskBytesPerSecond: [capacity], flushMs: random.between(1, 5) };
  const cluster = await startCluster({ ...drawOverloadCase(seed), ...disk });
  const { clock } = cluster;
  const senders = drawSenders(random, capacity);
  for (const [at, sender] of senders.entries()) {
    const send = await connect(cluster, { ...sender, index: at % PARTITIONS });
    let dueMs = clock.nowMs();
    const run = async () => {
      while (true) {
        dueMs += 1000 * sender.requestBytes / sender.demand;
        await sleep(clock, Math.max(0, dueMs - clock.nowMs()));
        await send();
        sender.rate += 1000 * sender.requestBytes / MEASURED_MS;
      }
    };
    for (let slot = 0; slot < sender.inFlightMax; slot++) run();
  }
  await clock.runFor(WARM_UP_MS);
  for (const sender of senders) sender.rate = 0;
  await clock.runFor(MEASURED_MS);
  assignShares(senders);
  cluster.finish();
  return { capacity, senders };
}
