/**
 * Runs all applications at a fixed rate, and checks their topics at the end.
 *
 * @module
 */

import { pause } from "../../cluster/mod.ts";
import { Application, type Endpoint } from "./application.ts";
import type { Client } from "./clients.ts";
import { readLog } from "./content.ts";
import type { Findings } from "./findings.ts";
import type { TopicHistory } from "./topic_history.ts";

/** At the full rate, each topic gets two messages in this interval. */
const INTERVAL_MS = 600;
/**
 * The second message follows after the clients' linger times, so that two requests can be in
 * flight.
 */
const GAP_MS = 8;
const PROGRESS_MS = 30_000;
const DRAIN_MS_MAX = 90_000;

/** Owns the applications of a run. */
export class Load implements Disposable {
  readonly #applications: Application[] = [];
  readonly #findings: Findings;
  readonly #intervalMs: number;
  readonly #timer = setInterval(() => this.#printProgress(), PROGRESS_MS);
  #isSending = true;

  /** @param share The fraction of the full rate to send. */
  constructor(findings: Findings, share = 1) {
    findings.record({ type: "rate", timeMs: Date.now(), share });
    this.#intervalMs = INTERVAL_MS / share;
    this.#findings = findings;
  }

  get topics(): TopicHistory[] {
    return this.#applications.flatMap(({ topics }) => topics);
  }

  /**
   * Starts more applications, one by one, because simultaneous starts would stall the nodes on a
   * small host.
   */
  async start(clients: readonly Client[], endpoint: Endpoint): Promise<void> {
    const applications = clients.map((client) => new Application(client, this.#findings));
    this.#applications.push(...applications);
    const topics = applications.flatMap(({ topics }) => topics);
    for (const application of applications) {
      application.start(endpoint);
      for (const topic of application.topics) application.send(topic);
      // JVMs that start together exceed their connection timeout.
      if (application.client.startsWith("java")) await this.drain({ topics });
      else await pause(INTERVAL_MS);
    }
    await this.drain({ topics });
    for (const application of applications) {
      for (const topic of application.topics) this.#feed(application, topic);
    }
  }

  /**
   * Waits until the consumers have the messages that were sent so far, and returns whether they do.
   * A timeout is no error, because the final check reports each missing message.
   */
  async drain({ timeoutMs = DRAIN_MS_MAX, topics = this.topics } = {}): Promise<boolean> {
    const startMs = Date.now();
    while (!topics.every((topic) => topic.isDrained(startMs))) {
      if (Date.now() - startMs > timeoutMs) return false;
      await pause(1000);
    }
    return true;
  }

  /** Stops sending, waits for the consumers, and checks each topic for loss. */
  async finish(endpoint: Endpoint): Promise<void> {
    this.#isSending = false;
    await this.drain();
    this.#printProgress();
    this[Symbol.dispose]();
    for (const topic of this.topics) {
      await this.#findings.attempt(
        topic.name,
        async () => topic.checkEnd(await readLog(endpoint, topic.name)),
      );
    }
  }

  [Symbol.dispose](): void {
    this.#isSending = false;
    clearInterval(this.#timer);
    for (const application of this.#applications) application.stop();
  }

  async #feed(application: Application, topic: TopicHistory): Promise<void> {
    await pause(Math.random() * this.#intervalMs);
    for (let count = 0; this.#isSending; count++) {
      application.send(topic);
      await pause(count % 2 === 0 ? GAP_MS : this.#intervalMs - GAP_MS);
    }
  }

  #printProgress(): void {
    if (this.topics.length === 0) return;
    const counts = this.topics.map(({ consumedCount }) => consumedCount);
    const slowest = this.topics.reduce((a, b) => a.delayMsMax > b.delayMsMax ? a : b);
    const hostLoad = Deno.loadavg()[0]!.toFixed(1);
    this.#findings.progress(
      `  consumed ${Math.min(...counts)} to ${Math.max(...counts)} in each topic; ` +
        `longest delay ${slowest.delayMsMax} ms (${slowest.name}); host load ${hostLoad}`,
    );
    for (const topic of this.topics) topic.delayMsMax = 0;
  }
}
