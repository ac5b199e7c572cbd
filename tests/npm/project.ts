/**
 * An empty npm project, in which tests install the packages and run programs.
 *
 * @module
 */

import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mustRun, ROOT } from "../../packaging/tools.ts";
import { until } from "../cluster/load.ts";
import { blocksOf, type DocBlock } from "../docs/doc_blocks.ts";

const TIMEOUT_MS = 600_000;

/** Returns the fenced blocks of a page. */
export function blocksIn(page: string): DocBlock[] {
  return blocksOf(Deno.readTextFileSync(ROOT + page));
}

/** Runs commands in a directory, with the project's programs on the path. */
export class Project {
  readonly folder: string;
  readonly #env: Record<string, string>;

  constructor(folder: string, path: string = Deno.env.get("PATH")!) {
    this.folder = folder;
    this.#env = { PATH: `${folder}/node_modules/.bin:${path}` };
  }

  write(name: string, text: string): void {
    Deno.writeTextFileSync(`${this.folder}/${name}`, text);
  }

  /** Runs a Bash script, and returns its trimmed output. Throws if it fails. */
  async run(script: string): Promise<string> {
    const options = { cwd: this.folder, env: this.#env, timeoutMs: TIMEOUT_MS };
    return (await mustRun("bash", { args: ["-ec", script], ...options })).trim();
  }

  /** Starts a command as the leader of a new process group. */
  start(command: string): Started {
    const env = { ...Deno.env.toObject(), ...this.#env };
    return new Started(
      spawn("bash", ["-c", `exec ${command}`], { cwd: this.folder, env, detached: true }),
    );
  }
}

/** A running command. Disposing of it kills its process group. */
export class Started implements AsyncDisposable {
  /** Both stdout and stderr. */
  output = "";
  readonly pid: number;
  #status: number | string | null = null;

  constructor(child: ChildProcess) {
    this.pid = child.pid!;
    for (const stream of [child.stdout!, child.stderr!]) {
      stream.on("data", (text) => this.output += text);
    }
    once(child, "close").then(([code, signal]) => this.#status = code ?? signal);
  }

  /** Waits until the output matches, and returns the first group. */
  async waitFor(pattern: RegExp): Promise<string> {
    await until(`${pattern}`, () => pattern.test(this.output) || this.#status !== null);
    assert.match(this.output, pattern);
    return pattern.exec(this.output)![1] ?? "";
  }

  /**
   * Returns the exit code or signal. It waits until the pipes are closed, so an orphan makes it
   * fail.
   */
  async ended(): Promise<number | string> {
    await until("the command and its children have exited", () => {
      assert(this.#status !== null, `its last output: ${this.output.slice(-2000)}`);
      return true;
    });
    return this.#status!;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    try {
      if (this.#status === null) Deno.kill(-this.pid, "SIGKILL");
    } catch (error) {
      if (!(error instanceof Deno.errors.NotFound)) throw error;
    }
    await this.ended();
  }
}
