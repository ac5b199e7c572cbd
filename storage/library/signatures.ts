/**
 * The signatures of the methods of `Walrus`. They validate types. The methods validate ranges.
 *
 * @module
 */

import { is, objectOf, optional, optionsOf, rule, Signature } from "../../world/signature.ts";

const topic = is.string;
const CHECKPOINT_CHOICE = "With checkpoint: true, the read position advances at once, so a crash " +
  "can skip what the program has not processed. With false, it stays until you call commit().";

/** The signatures by method name. */
export const SIGNATURES = {
  open: new Signature('await Walrus.open({ dataDir: "path" })', {
    options: optionsOf({
      dataDir: is.string,
      namespace: is.string,
      persistEvery: is.any,
      fsync: is.any,
      disableUring: is.boolean,
      log: is.function,
    }),
  }),
  appendForTopic: new Signature("appendForTopic(topic, payload)", { topic, payload: is.any }),
  batchAppendForTopic: new Signature("batchAppendForTopic(topic, [first, second])", {
    topic,
    payloads: rule("an array", Array.isArray),
  }),
  readNext: new Signature(`readNext(topic, { checkpoint }). ${CHECKPOINT_CHOICE}`, {
    topic,
    options: objectOf({ checkpoint: is.boolean }),
  }),
  batchReadForTopic: new Signature(
    `batchReadForTopic(topic, { maxBytes, checkpoint }). ${CHECKPOINT_CHOICE}`,
    { topic, options: objectOf({ maxBytes: optional(is.number), checkpoint: is.boolean }) },
  ),
  readFrom: new Signature("readFrom(topic, offset, { maxBytes })", {
    topic,
    offset: is.number,
    options: optionsOf({ maxBytes: is.number }),
  }),
  entries: new Signature("entries(topic, { from: 0, signal })", {
    topic,
    options: optionsOf({ from: is.number, signal: is.signal }),
  }),
  batches: new Signature("batches(topic, { maxMessages: 500, from: 0, signal })", {
    topic,
    options: optionsOf({ maxMessages: is.number, from: is.number, signal: is.signal }),
  }),
  commit: new Signature("commit(topic, entry.nextOffset)", { topic, offset: is.number }),
  topicEntryCount: new Signature("topicEntryCount(topic)", { topic }),
  topicSize: new Signature("topicSize(topic)", { topic }),
  topicReadOffset: new Signature("topicReadOffset(topic)", { topic }),
} as const;
