/**
 * Manages a mirror through `walrus cli`, as an operator does.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { Mirror, MirrorList } from "../../server/protocols/http/api.ts";
import { walrus } from "./disaster.ts";
import { until } from "./load.ts";

/** Runs commands on a cluster that has at most one mirror. */
export class MirrorOperator {
  readonly #addresses: string;

  constructor(addresses: string) {
    this.#addresses = addresses;
  }

  /**
   * Runs `walrus cli` with these words, and returns its output.
   * @throws with the output if it fails.
   */
  async run(line: string): Promise<string> {
    const { code, error, out } = await walrus([
      "cli",
      "--addr",
      this.#addresses,
      ...line.split(" "),
    ]);
    assert.equal(code, 0, `${line}: ${out}${error}`);
    return out;
  }

  async status(): Promise<Mirror> {
    return (JSON.parse(await this.run("mirror status --json")) as MirrorList).mirrors[0]!;
  }

  /**
   * Waits until all partitions of a topic have stopped. Returns the command that the status
   * advises.
   */
  async awaitAdvice(topic: string): Promise<string> {
    let advice = "";
    await until(`${topic} has stopped`, async () => {
      const { problems, topics } = await this.status();
      const { partitions, stoppedPartitions } = topics.find(({ name }) => name === topic)!;
      assert.equal(stoppedPartitions, partitions, JSON.stringify(problems));
      advice =
        problems.find(({ kind, text }) => kind === "stopped" && text.includes(topic))!.advice;
      return true;
    });
    return /walrus cli (mirror .+)$/.exec(advice)?.[1] ?? assert.fail(advice);
  }
}
