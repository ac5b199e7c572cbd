/**
 * An ordinary service: a default Java producer that is neither light nor a bulk load.
 *
 * @module
 */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { pause, until } from "../../cluster/mod.ts";
import { commandOf } from "../day/clients.ts";
import { PASSWORD } from "../deployment.ts";
import type { Subject } from "./subject.ts";

const CLIENT = "java-classic";
const TOPIC = `${CLIENT}-steady`;
const VALUE_BYTES = 4000;
const TICK_MS = 20;
/** Time at the full rate before the accident, in which the JVM warms up. */
const WARM_UP_MS = 8000;
/** The accident starts only with a smaller backlog. Otherwise the pause would be the driver's. */
const BACKLOG_MS_MAX = 200;

/**
 * Produces during `accident`. The longest wait for an acknowledgement counts as a delivery.
 *
 * @throws {Error} if a message is not acknowledged.
 */
export async function withSteadyProducer(
  { bytesPerSecond, findings, site }: Subject & { bytesPerSecond: number },
  accident: () => Promise<unknown>,
): Promise<void> {
  await using admin = await site.connect();
  await admin.createTopic(TOPIC, { partitions: 6 });
  // Without its optimizing compiler, the JVM can't encrypt this rate.
  const [program, ...args] = commandOf(CLIENT, findings.folder)
    .filter((arg) => !arg.startsWith("-XX:TieredStopAtLevel"));
  args.push(CLIENT, "produce", site.addresses, site.authority, PASSWORD);
  using driver = spawn(program!, args, { stdio: ["pipe", "pipe", "ignore"] });
  const sentTimesMs: number[] = [];
  const delaysMs: Map<number, number> = new Map();
  const failures: string[] = [];
  createInterface({ input: driver.stdout }).on("line", (line) => {
    const [event, , value, ...reason] = line.split(" ");
    if (event === "failed") failures.push(reason.join(" "));
    delaysMs.set(Number(value), Date.now() - sentTimesMs[Number(value)]!);
  });
  const send = () => {
    const number = `${sentTimesMs.push(Date.now()) - 1}`;
    driver.stdin.write(`${TOPIC} ${number} ${number.padStart(VALUE_BYTES, "0")}\n`);
  };
  const drain = () =>
    until("the steady producer has all results", () => delaysMs.size === sentTimesMs.length);
  send();
  await drain();

  const startMs = Date.now();
  const timer = setInterval(() => {
    const dueBytes = bytesPerSecond * (Date.now() - startMs) / 1000;
    while (sentTimesMs.length * VALUE_BYTES < dueBytes) send();
  }, TICK_MS);
  using sending = new DisposableStack();
  sending.adopt(timer, clearInterval);
  await pause(WARM_UP_MS);
  await until("the steady producer keeps up", () => {
    const oldestMs = sentTimesMs[delaysMs.size] ?? Infinity;
    return Date.now() - oldestMs < BACKLOG_MS_MAX;
  });
  const warmCount = sentTimesMs.length;
  await accident();
  sending.dispose();
  await drain();
  assert.deepEqual([...new Set(failures)], []);

  const timeMs = Date.now();
  const delayMs = delaysMs.entries().filter(([number]) => number >= warmCount)
    .reduce((max, [, ms]) => Math.max(max, ms), 0);
  const sentMs = timeMs - delayMs;
  findings.record({ type: "delivery", client: CLIENT, partition: TOPIC, sentMs, timeMs });
}
