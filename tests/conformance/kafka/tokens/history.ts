/**
 * Records what the driver of one client reports, and compares it with the log.
 *
 * A driver is a program in `../clients/` that takes `NAME BOOTSTRAP TOKEN_FILE TOKEN_URL SECRET`,
 * and runs until it is killed. NAME is its library, its topic, its group and its client id at the
 * provider. Java and librdkafka request their own tokens. The others read the file, which the
 * harness renews.
 *
 * One producer sends about five messages per second, to each partition in turn. A value is
 * `PARTITION:TIME`, with the time of its creation in milliseconds. One consumer reads the topic
 * from the start.
 *
 * | line on stdout | meaning |
 * | -------------- | ------- |
 * | `acked VALUE` | a message is acknowledged |
 * | `consumed VALUE` | the consumer has delivered a message |
 * | `error TEXT` | the library has reported an error to the application |
 *
 * @module
 */

import { History } from "../hostile/history.ts";

/** The partitions of each topic. The drivers have the same count. */
export const PARTITIONS = [0, 1, 2];

/** The reports of one driver. */
export class TokenHistory extends History {
  readonly acknowledged: Set<string> = new Set();
  readonly consumed: Set<string> = new Set();

  protected record(kind: string, [value]: readonly string[]): boolean {
    if (kind === "acked") this.acknowledged.add(value!);
    else if (kind === "consumed") this.consumed.add(value!);
    else return false;
    return true;
  }

  /**
   * Whether the consumer has all acknowledged messages up to `timeMs`, and a later one of each
   * partition.
   */
  hasPassed(timeMs: number): boolean {
    const later = [...this.acknowledged.intersection(this.consumed)].filter(isAfter(timeMs));
    return [...this.acknowledged.difference(this.consumed)].every(isAfter(timeMs)) &&
      PARTITIONS.every((partition) => later.some((value) => value.startsWith(`${partition}:`)));
  }

  /**
   * Returns the lost messages, and those that were written or read although they were created after
   * `endMs`.
   */
  compare(stored: ReadonlySet<string>, endMs: number): string[] {
    return Object.entries({
      "was acknowledged, but is not in the log": [...this.acknowledged.difference(stored)],
      "was written with an expired token": [...stored].filter(isAfter(endMs)),
      "was read with an expired token": [...this.consumed].filter(isAfter(endMs)),
    }).flatMap(([problem, values]) => values.map((value) => `${value} ${problem}`));
  }
}

function isAfter(timeMs: number): (value: string) => boolean {
  return (value) => Number(value.split(":")[1]) > timeMs;
}
