/**
 * The subscriptions and assignments that classic consumers embed in JoinGroup and SyncGroup. The
 * schemas are separate from the server's, so that Kafka checks both.
 *
 * @module
 */

import {
  decodeFieldsInSteps,
  encodeFieldsInSteps,
  type Fields,
  WireReader,
  WireWriter,
} from "../../../server/protocols/kafka/codec/mod.ts";
import { concatBytes, runSync } from "../../../world/mod.ts";
import { type Body, named, Placeholder, resolve, textOf } from "./steps.ts";

const PARTITIONS = [{ topic: "string", partitions: ["int32"] }] as const;
const USER_DATA = { type: "bytes", nullable: 0, default: null } as const;
const SUBSCRIPTION = {
  version: "int16",
  topics: ["string"],
  userData: USER_DATA,
  owned: { type: PARTITIONS, since: 1, default: [] },
  generationId: { type: "int32", since: 2, default: -1 },
  rackId: { type: "string", since: 3, nullable: 3, default: null },
} as const;
const ASSIGNMENT = { version: "int16", topicPartitions: PARTITIONS, userData: USER_DATA } as const;

/** A subscription to the topic `a`. */
export function subscription(fields: Body): Placeholder {
  return encoded(SUBSCRIPTION, { topics: [named("a")], ...fields });
}

/** An assignment of both partitions of the topic `a`. */
export function assignment(fields: Body): Placeholder {
  const topicPartitions = [{ topic: named("a"), partitions: [0, 1] }];
  return encoded(ASSIGNMENT, { version: 0, topicPartitions, ...fields });
}

/** Returns `null` if the bytes are malformed. */
export function decodeSubscription(bytes: Uint8Array): Body {
  return decode(SUBSCRIPTION, bytes);
}

/** Returns `null` if the bytes are malformed. */
export function decodeAssignment(bytes: Uint8Array): Body {
  return decode(ASSIGNMENT, bytes);
}

function encoded(fields: Fields, value: Body): Placeholder {
  return new Placeholder(textOf(value).replaceAll('"', ""), (session) => {
    const writer = new WireWriter();
    const version = { version: value.version, isFlexible: false };
    runSync(encodeFieldsInSteps(fields, resolve(value, session), writer, version));
    return concatBytes(writer.parts());
  });
}

function decode(fields: Fields, bytes: Uint8Array): Body {
  try {
    const version = { version: new WireReader(bytes).int16(), isFlexible: false };
    return runSync(decodeFieldsInSteps(fields, new WireReader(bytes), version));
  } catch {
    return null;
  }
}
