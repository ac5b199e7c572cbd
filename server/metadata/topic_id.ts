/**
 * Topic ids. Each topic has a UUID, and a re-created topic gets a new one.
 *
 * The id is the version 5 UUID of `<topic epoch>/<name>`, with the cluster id as the namespace.
 * Topic epochs are never reused for a name, so ids are unique. Ids are derived rather than stored,
 * so all nodes and versions agree on them, including for topics in old data directories.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { ByteReader, ByteWriter } from "../../world/mod.ts";
import type { TopicInfo } from "./partition_info.ts";

/** Computes and caches the ids of one cluster's topics. */
export class TopicIds {
  readonly #clusterId: string;
  readonly #ids: WeakMap<TopicInfo, string> = new WeakMap();

  constructor(clusterId: string) {
    this.#clusterId = clusterId;
  }

  of(topic: TopicInfo): string {
    const cached = this.#ids.get(topic);
    if (cached !== undefined) return cached;
    const id = nameUuid(this.#clusterId, `${topic.topicEpoch}/${topic.name}`);
    this.#ids.set(topic, id);
    return id;
  }
}

/**
 * Returns the name-based UUID (RFC 9562, version 5). The namespace and the result are lowercase
 * UUIDs.
 */
function nameUuid(namespace: string, name: string): string {
  const hash = createHash("sha1").update(new ByteWriter().uuid(namespace).view).update(name)
    .digest();
  hash[6] = hash[6]! & 0x0f | 0x50;
  hash[8] = hash[8]! & 0x3f | 0x80;
  return new ByteReader(hash).uuid();
}
