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

/** Each topic gets two messages in this interval. */
const INTERVAL_MS = 600;
/** The second message follows after the clients' linger times, so that two requests can be in flight. */
const GAP_MS = 8;
const PROGRESS_MS = 30_000;
const DRAIN_SECONDS_MAX = 90;

/** Owns the applications of a run. */
export class Load implements Disposable {
  readonly topics: readonly TopicHistory[];
  readonly #applications: readonly Application[];
  readonly #findings: Findings;
  readonly #timer = setInterval(() => this.#printProgress(), PROGRESS_MS);
  #isSending = true;

  constructor(clients: readonly Client[], findings: Findings) {
    this.#findings = findings;
    this.#applications = clients.map((client) => new Application(client, findings));
    this.topics = this.#applications.flatMap(({ topics }) => topics);
  }

  /** Starts the applications one by one, because simultaneous starts would stall the nodes on a small host. */
  async start(endpoint: Endpoint): Promise<void> {
    for (const application of this.#applications) {
      application.start(endpoint);
      for (const topic of application.topics) application.send(topic);
      // JVMs that start together exceed their connection timeout.
      if (application.client.startsWith("java")) await this.#drain();
      else await pause(INTERVAL_MS);
    }
    await this.#drain();
    for (const application of this.#applications) {
      for (const topic of application.topics) this.#feed(application, topic);
    }
  }

  /** Stops sending, waits for the consumers, and checks each topic for loss. */
  async finish(endpoint: Endpoint): Promise<void> {
    this.#isSending = false;
    await this.#drain();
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
    await pause(Math.random() * INTERVAL_MS);
    for (let count = 0; this.#isSending; count++) {
      application.send(topic);
      await pause(count % 2 === 0 ? GAP_MS : INTERVAL_MS - GAP_MS);
    }
  }

  /** A timeout is no error here, because the final check reports each missing message. */
  async #drain(): Promise<void> {
    for (
      let i = 0;
      i < DRAIN_SECONDS_MAX && !this.topics.every(({ isDrained }) => isDrained);
      i++
    ) {
      await pause(1000);
    }
  }

  #printProgress(): void {
    const counts = this.topics.map(({ consumedCount }) => consumedCount);
    const slowest = this.topics.reduce((a, b) => a.delayMsMax > b.delayMsMax ? a : b);
    this.#findings.progress(
      `  consumed ${Math.min(...counts)} to ${Math.max(...counts)} in each topic; ` +
        `longest delay ${slowest.delayMsMax} ms (${slowest.name}); host load ${
          Deno.loadavg()[0]!.toFixed(1)
        }`,
    );
    for (const topic of this.topics) topic.delayMsMax = 0;
  }
}
