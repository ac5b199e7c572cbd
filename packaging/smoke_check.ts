/**
 * The last step of a build: runs a node of the executable, and uses each part that depends on the
 * packaging.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { constants } from "node:os";
import { resolve } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as delay } from "node:timers/promises";
import { findFreePorts } from "../tools/local/free_ports.ts";
import { readLines } from "../world/mod.ts";
import { BuildError, DIST, mustRun } from "./tools.ts";

/** Maximum lifetime of each process. */
const TIMEOUT_MS = 60_000;
const POLL_MS = 100;
const OPEN_FILES_SOFT_LIMIT = 256;
const OPENSSL_CONFIG = `[req]
prompt = no
distinguished_name = name
x509_extensions = extensions
[name]
CN = walrus
[extensions]
subjectAltName = IP:127.0.0.1
`;

/** @throws {BuildError} with the failed step and the node's log, if the executable doesn't work. */
export async function mustPassSmokeCheck(executable: string): Promise<void> {
  // The launcher extracts itself here, and /tmp may be mounted noexec.
  const folder = await Deno.makeTempDir({ dir: DIST, prefix: "check-" });
  try {
    await writeCertificate(folder);
    await using node = new CheckedNode(resolve(executable), folder);
    for (const [name, step] of Object.entries(STEPS)) {
      await Promise.try(step, node).catch((error) => {
        throw new BuildError(
          `The executable failed the check "${name}": ${error.message}\n${node.log}`,
        );
      });
    }
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

/** The steps, in order. */
const STEPS: Readonly<Record<string, (node: CheckedNode) => unknown>> = {
  "start": (node) => node.start(),
  "shim": ({ log }) => assert(log.includes("Using native sockets"), "the shim is not in use"),
  "open-file limit": (node) => assert.match(node.readProc("limits"), /open files +(\d+) +\1 /),
  "TLS": (node) => node.request("/live"),
  "console": async (node) => assert.notEqual(await node.request("/main.js"), ""),
  "write": async (node) => {
    await node.request("/v1/topics", { name: "t", settings: { "cleanup.policy": "compact" } });
    for (const [key, value] of [["a", "replaced"], ["a", "kept"], ["b", "last"]]) {
      await node.request("/v1/topics/t/messages", { key, value });
    }
  },
  // Compaction runs on a worker thread. If it never does, the node's timeout ends the loop.
  "worker": async (node) => {
    while ((await readValues(node)).includes("replaced")) await delay(POLL_MS);
  },
  "schema sandbox": async (node) => {
    const answer = () => Response.json({ id: 1, schema: '"int"' });
    await using _registry = Deno.serve({
      hostname: "127.0.0.1",
      port: node.registryPort,
      onListen: () => {},
    }, answer);
    assert.match(
      await node.request("/v1/topics/t/decode", [{ value: "\0\0\0\0\x01\x54" }]),
      /"json":"42"/,
    );
  },
  "SIGUSR1": (node) => {
    const ignored = BigInt(`0x${/^SigIgn:\s+(\w+)/m.exec(node.readProc("status"))![1]}`);
    assert(ignored & 1n << BigInt(constants.signals.SIGUSR1 - 1), "the signal is not ignored");
  },
  "restart": async (node) => {
    await node.stop("SIGKILL");
    await node.start();
    assert.deepEqual(await readValues(node), ["kept", "last"]);
  },
  "shutdown": async (node) => assert.equal(await node.stop("SIGTERM"), 0),
};

async function readValues(node: CheckedNode): Promise<string[]> {
  const { messages } = JSON.parse(await node.request("/v1/topics/t/messages?offset=0"));
  return messages.map(({ value }: { value: string }) => value);
}

async function writeCertificate(folder: string): Promise<void> {
  await Deno.writeTextFile(`${folder}/openssl.cnf`, OPENSSL_CONFIG);
  await mustRun("openssl", {
    args: [
      ...["req", "-x509", "-config", "openssl.cnf", "-days", "90", "-out", "node.crt"],
      ...["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "node.key"],
    ],
    cwd: folder,
    timeoutMs: TIMEOUT_MS,
  });
}

/**
 * Owns the node's process. It inherits no variables, so neither the host's settings nor its
 * compiler affect it.
 */
class CheckedNode implements AsyncDisposable {
  log = "";
  readonly #executable: string;
  readonly #folder: string;
  /** The ports for clients, for Raft, and of the schema registry. */
  readonly #ports = findFreePorts(3);
  readonly registryPort = this.#ports[2]!;
  #child: Deno.ChildProcess | null = null;
  #exitCode = Promise.resolve(0);

  constructor(executable: string, folder: string) {
    this.#executable = executable;
    this.#folder = folder;
  }

  /** Resolves when the node is ready. */
  start(): Promise<void> {
    const child = new Deno.Command("/bin/sh", {
      args: [
        ...["-c", `ulimit -Sn ${OPEN_FILES_SOFT_LIMIT}; exec "$0" "$@"`, this.#executable],
        ...["serve", "--node-id=1", "--data-dir=data", "--tls-cert=node.crt", "--tls-key=node.key"],
        ...[`--client-port=${this.#ports[0]}`, `--raft-port=${this.#ports[1]}`],
      ],
      cwd: this.#folder,
      clearEnv: true,
      env: {
        PATH: "",
        XDG_CACHE_HOME: this.#folder,
        // A hardened host has no temporary directory from which a library can be loaded.
        TMPDIR: "/proc/no-such-directory",
        NODE_OPTIONS: "--require ./for-another-program.js",
        WALRUS_LOG_LEVEL: "debug",
        WALRUS_SCHEMA_REGISTRY: `http://127.0.0.1:${this.registryPort}`,
        WALRUS_MAX_SEGMENT_ENTRIES: "2",
      },
      stdin: "null",
      stdout: "null",
      stderr: "piped",
    }).spawn();
    this.#child = child;
    return new Promise((onReady, reject) => {
      this.#exitCode = this.#watch(child, onReady);
      this.#exitCode.then((code) => reject(new Error(`the node exited with code ${code}`)));
    });
  }

  async #watch(child: Deno.ChildProcess, onReady: () => void): Promise<number> {
    const timer = setTimeout(() => {
      this.log += `The check timed out after ${TIMEOUT_MS} ms, and killed the node.\n`;
      this.stop("SIGKILL");
    }, TIMEOUT_MS);
    child.status.then(() => this.#child = null);
    for await (const bytes of readLines(child.stderr)) {
      const line = new TextDecoder().decode(bytes);
      this.log += `${line}\n`;
      if (line.includes("Ready in")) onReady();
    }
    return (await child.status.finally(() => clearTimeout(timer))).code;
  }

  /** Reads one of the process's files in `/proc`. */
  readProc(name: string): string {
    return Deno.readTextFileSync(`/proc/${this.#child?.pid}/${name}`);
  }

  /**
   * Sends a GET, or a POST of `body`, and returns the response. `fetch` would use the build host's
   * proxy.
   */
  async request(path: string, body?: object): Promise<string> {
    const response = await new Promise<IncomingMessage>((onResponse, reject) => {
      request(`https://127.0.0.1:${this.#ports[0]}${path}`, {
        method: body ? "POST" : "GET",
        headers: { "content-type": "application/json" },
        ca: Deno.readTextFileSync(`${this.#folder}/node.crt`),
        agent: false,
      }, onResponse).on("error", reject).end(JSON.stringify(body));
    });
    const content = await text(response);
    assert(response.statusCode! < 300, `${path} returned ${response.statusCode}: ${content}`);
    return content;
  }

  /** Sends a signal, and returns the exit code. */
  stop(signal: Deno.Signal): Promise<number> {
    this.#child?.kill(signal);
    return this.#exitCode;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop("SIGKILL");
  }
}
