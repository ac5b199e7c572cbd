/**
 * Topic ids: a UUID for each topic. A re-created topic gets another one.
 *
 * An id is the UUID (version 5) of `<number of its first segment>/<name>` in the namespace of the cluster's UUID.
 * Segment numbers are never reused for a name, so ids aren't either. Ids are not stored: topics of old data directories
 * have one, too, and nodes of all versions agree on it.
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
    const known = this.#ids.get(topic);
    if (known !== undefined) return known;
    const id = nameUuid(this.#clusterId, `${topic.topicEpoch}/${topic.name}`);
    this.#ids.set(topic, id);
    return id;
  }
}

/** The UUID of a name within a namespace, which is a UUID, too: version 5 of RFC 9562. Both in lower case. */
function nameUuid(namespace: string, name: string): string {
  const hash = createHash("sha1").update(new ByteWriter().uuid(namespace).view).update(name)
    .digest();
  hash[6] = hash[6]! & 0x0f | 0x50;
  hash[8] = hash[8]! & 0x3f | 0x80;
  return new ByteReader(hash).uuid();
}
