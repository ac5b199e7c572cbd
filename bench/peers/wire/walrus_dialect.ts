/**
 * The text protocol of Walrus.
 *
 * @module
 */

import { RequestWriter, WalrusClient } from "../../../client/mod.ts";
import { PATIENT } from "../../../tests/helpers/client/mod.ts";
import { type Dialect, type ResponseRule, text } from "./dialect.ts";

/** The topic of single appends, on all servers that have names for topics. */
export const TOPIC = "bench";

/** Appends with `PUT` to a registered topic. */
export class WalrusDialect implements Dialect {
  readonly messagesPerRequest: number = 1;
  readonly answers: ResponseRule = {
    framing: "little-endian length",
    success: text("OK"),
    successAt: 0,
  };
  protected readonly topic: string;

  constructor(topic: string) {
    this.topic = topic;
  }

  async prepare(port: number): Promise<void> {
    await using client = await WalrusClient.connect(`127.0.0.1:${port}`);
    await client.http(`DELETE /v1/topics/${this.topic}`).catch(() => {}); // there may be none
    await client.register(this.topic);
  }

  request(payload: Uint8Array, number = 0): Uint8Array {
    const writer = new RequestWriter();
    writer.addPut(this.nameOf(number), payload);
    return writer.bytes.slice();
  }

  protected nameOf(_variant: number): string {
    return this.topic;
  }
}

/** Appends with `PUT` to all partitions of a topic in turn. */
export class PartitionsDialect extends WalrusDialect {
  readonly variants: number;

  constructor(topic: string, partitions: number) {
    super(topic);
    this.variants = partitions;
  }

  override async prepare(port: number): Promise<void> {
    await using client = await WalrusClient.connect(`127.0.0.1:${port}`, PATIENT);
    await client.register(this.topic, { partitions: this.variants });
  }

  protected override nameOf(partition: number): string {
    return partition === 0 ? this.topic : `${this.topic}/${partition}`;
  }
}

/** Appends with `PUT` for the echo server, which has no topics. */
export class EchoDialect extends WalrusDialect {
  override prepare(): Promise<void> {
    return Promise.resolve();
  }
}
