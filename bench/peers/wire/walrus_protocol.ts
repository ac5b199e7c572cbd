/**
 * The Walrus text protocol.
 *
 * @module
 */

import { WalrusClient } from "../../../client/mod.ts";
import { RequestWriter } from "../../../wire/mod.ts";
import { LONG_TIMEOUT } from "../../../tests/helpers/client/mod.ts";
import { type ResponseRule, text, type WireProtocol } from "./protocol.ts";

/** The topic for single appends, on all servers that have named topics. */
export const TOPIC = "bench";

/** Appends with `PUT` to a registered topic. */
export class WalrusProtocol implements WireProtocol {
  readonly messagesPerRequest: number = 1;
  readonly responses: ResponseRule = {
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
    await client.http(`DELETE /v1/topics/${this.topic}`).catch(() => {}); // the topic may not exist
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

/** Appends with `PUT` round-robin to all partitions of a topic. */
export class PartitionsProtocol extends WalrusProtocol {
  readonly variants: number;

  constructor(topic: string, partitions: number) {
    super(topic);
    this.variants = partitions;
  }

  override async prepare(port: number): Promise<void> {
    await using client = await WalrusClient.connect(`127.0.0.1:${port}`, LONG_TIMEOUT);
    await client.createTopic(this.topic, { partitions: this.variants });
  }

  protected override nameOf(partition: number): string {
    return partition === 0 ? this.topic : `${this.topic}/${partition}`;
  }
}
