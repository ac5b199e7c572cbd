/**
 * One real node with its data directory, an optional directory bucket, and a shell in which
 * `walrus` is defined.
 *
 * @module
 */

import type { KafkaConnection } from "../../server/protocols/kafka/client/mod.ts";
import { findFreePorts, launchOptions, LocalNode } from "../../tools/local/mod.ts";
import { connectKafka } from "../cluster/kafka_client.ts";

/** The timeout of transactions and the delay of jobs. A template is usable for this long. */
export const DAY_MS = 86_400_000;
const TIMEOUT_MS = 60_000;

/** An error response of the HTTP API. */
export class HttpError extends Error {
  constructor(readonly status: number, message: string) {
    super(message);
  }
}

/** Owns the node in `folder`. */
export class Site {
  readonly node: LocalNode;
  /** The log lines of the latest start. */
  lines: string[] = [];
  /** All log lines, commands and their output. */
  readonly transcript: string[] = [];

  constructor(readonly folder: string, { hasBucket }: { hasBucket: boolean }) {
    const [clientPort, raftPort] = findFreePorts(2) as [number, number];
    this.node = new LocalNode({
      nodeId: 1,
      dataDir: `${folder}/data`,
      clientPort,
      raftPort,
      environment: {
        WALRUS_MAX_SEGMENT_ENTRIES: "16",
        WALRUS_MONITOR_CHECK_MS: "500",
        WALRUS_TRANSACTION_MAX_TIMEOUT_MS: `${DAY_MS}`,
        ...hasBucket &&
          { WALRUS_BUCKET: `file://${folder}/bucket`, WALRUS_BACKUP_INTERVAL_MS: "1000" },
      },
      onLine: (line) => {
        this.lines.push(line);
        this.transcript.push(line);
      },
    });
  }

  /** Starts the node. Returns false if it exits instead. */
  async start(): Promise<boolean> {
    this.lines = [];
    this.node.start();
    try {
      await this.node.ready({ timeoutMs: TIMEOUT_MS });
    } catch (error) {
      if (this.node.isRunning) throw error;
    }
    return this.node.isRunning;
  }

  async stop(): Promise<void> {
    await this.node.stop({ timeoutMs: TIMEOUT_MS });
  }

  /** Sends one request, such as `GET /topics`, without retries. @throws {HttpError} */
  async http<T>(line: string, body?: unknown): Promise<T> {
    const [method, path] = line.split(" ") as [string, string];
    const response = await fetch(`http://${this.node.clientAddress}/v1${path}`, {
      method,
      ...body !== undefined &&
        { headers: { "content-type": "application/json" }, body: JSON.stringify(body) },
    });
    const text = await response.text();
    if (!response.ok) throw new HttpError(response.status, `${line}: ${text}`);
    return JSON.parse(text || "null");
  }

  /** Calls `use` with a new Kafka connection. */
  async kafka<T>(use: (kafka: KafkaConnection) => Promise<T>): Promise<T> {
    const kafka = await connectKafka(this.node.options.clientPort);
    return await use(kafka).finally(() => kafka.close());
  }

  /**
   * Runs a shell script until a command fails. `text` has the standard output, and then the
   * standard error.
   */
  async shell(script: string): Promise<{ success: boolean; text: string }> {
    const { args, program } = launchOptions(Deno.env.get("WALRUS_EXECUTABLE"));
    const timeoutSeconds = TIMEOUT_MS / 1000;
    const define = `program=("$@"); walrus() { timeout ${timeoutSeconds} "\${program[@]}" "$@"; }`;
    const { stderr, stdout, success } = await new Deno.Command("bash", {
      args: ["-ec", `${define}\n${script}`, "bash", program, ...args],
      cwd: this.folder,
      env: { WALRUS_ADDR: this.node.clientAddress, NO_COLOR: "1" },
      stdin: "null",
    }).output();
    const text = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes)).join("");
    this.transcript.push(`$ ${script}`, text);
    return { success, text };
  }
}
