/**
 * The argument types and option names of the client's public methods, which are checked at run
 * time. The range of a number is checked here only if neither the method nor the node checks it.
 *
 * @module
 */

import {
  atLeast,
  is,
  isRecord,
  objectOf,
  optional,
  optionsOf,
  rule,
  Signature,
} from "../../world/signature.ts";
import { bytesProblem } from "../../world/well_formed.ts";
import type { ClientOptions, TopicOptions } from "../transport/client_options.ts";
import type { HttpOptions } from "../transport/http_transport.ts";
import type { ClientTls } from "../transport/node_network.ts";
import type { JobBatchOptions, QueueOptions, RetrySettings } from "../common/queue_options.ts";
import type { DeadLetter, JobFilter, SeekOptions } from "../common/queue_types.ts";
import { DELAY_MS_MAX } from "../common/message.ts";

const topic = is.string;
const idempotencyKey = rule(
  "a string of 1 to 255 characters",
  (value) => typeof value === "string" && value.isWellFormed() && /^.{1,255}$/s.test(value),
);
const addresses = rule(
  "a string or an array of strings or of { host, port }",
  (value) => typeof value === "string" || (Array.isArray(value) && value.every(isAddress)),
);
const tls = optionsOf<ClientTls>({
  authority: is.string,
  identity: rule(
    "{ certificate, key } or a function",
    (value) => isRecord(value) || typeof value === "function",
  ),
});
const settings = rule(
  "an object of strings, numbers and booleans",
  (value) => isRecord(value) && Object.values(value).every(isSettingValue),
);
const topicOptions = optionsOf<TopicOptions>({
  partitions: is.number,
  replicationFactor: is.number,
  settings,
});
const retry = optionsOf<RetrySettings>({
  attempts: is.integer,
  backoffMs: is.integer,
  maxBackoffMs: is.integer,
});
const tailStart = rule(
  '"earliest", "latest", an offset or an array of offsets',
  (value) =>
    Array.isArray(value)
      ? value.every(optional(is.integer).accepts)
      : isPosition(value) || value === -Infinity,
);
const tailOptions = {
  from: tailStart,
  until: rule(
    "an offset or an array of offsets",
    (value) => [value].flat().every(Number.isInteger),
  ),
  group: is.string,
  autoCommit: is.boolean,
  maxProcessingMs: atLeast(1),
  onError: is.function,
  follow: is.boolean,
  topicId: is.string,
  maxBytes: is.integer,
  signal: is.signal,
  onRetry: is.function,
  onTrimmed: is.function,
  onUnreadable: is.function,
} as const;
const deadLetter = rule(
  "a dead letter",
  (value) => isRecord(value) && Number.isInteger(value.deadLetterOffset),
);
const key = rule(
  "a string or a Uint8Array",
  (value) => typeof value === "string" || value instanceof Uint8Array,
);
const jobs = rule(
  "{ key }, a job's position, or an array of positions",
  (value) =>
    [value].flat().every(isMessage) ||
    (isRecord(value) && value.offset === undefined && key.accepts(value.key)),
);
const jobState = rule(
  "a state or an array of states",
  (value) => [value].flat().every((each) => typeof each === "string"),
);
const seekPosition = rule(
  '"earliest", "latest", an offset or a Date',
  (value) => isPosition(value) || value instanceof Date,
);

const clientParameters = {
  addresses,
  options: optionsOf<ClientOptions>({
    timeoutMs: atLeast(0),
    connectTimeoutMs: atLeast(0),
    maxInFlight: atLeast(1),
    maxWaiting: atLeast(0),
    maxFrameBytes: atLeast(1),
    clientId: rule(
      "1 to 100 letters, digits, dots, underscores and hyphens",
      (value) => typeof value === "string" && /^[\w.-]{1,100}$/.test(value),
    ),
    user: is.string,
    password: is.string,
    token: rule(
      "a string or a function",
      (value) => typeof value === "string" || typeof value === "function",
    ),
    tokenFile: is.string,
    tls,
    network: is.object,
    clock: is.object,
  }),
};

/** The signatures of `WalrusClient`, by method name. */
export const CLIENT = {
  create: new Signature(
    'new WalrusClient("host:8080,other:8080", { timeoutMs })',
    clientParameters,
    { hasSecrets: true },
  ),
  connect: new Signature(
    'await WalrusClient.connect("host:8080,other:8080", { timeoutMs })',
    clientParameters,
    { hasSecrets: true },
  ),
  register: new Signature("register(topic), or createTopic(topic, { partitions: 3 })", { topic }),
  createTopic: new Signature(
    'createTopic(topic, { partitions: 3, settings: { "retention.ms": 60000 } })',
    { topic, options: topicOptions },
  ),
  alterTopic: new Signature(
    'alterTopic(topic, { partitions: 6, settings: { "retention.ms": null } })',
    {
      topic,
      changes: objectOf({ partitions: optional(is.number), settings: optional(is.object) }),
    },
  ),
  listTopics: new Signature("listTopics()", {}),
  deleteTopic: new Signature("deleteTopic(topic)", { topic }),
  put: new Signature("put(topic, value), or produce(topic, { key, value })", {
    topic,
    value: is.any,
  }),
  produce: new Signature("produce(topic, { key, value }), or produce(topic, [first, second])", {
    topic,
    messages: is.any,
    options: optionsOf({ idempotencyKey }),
  }),
  produceMany: new Signature("produceMany(topic, [{ key, value }, { key, value }])", {
    topic,
    messages: rule("an array", Array.isArray),
  }),
  lookup: new Signature("lookup(topic, key)", {
    topic,
    key: rule(
      "a string or a Uint8Array that is not empty",
      (value) => (typeof value === "string" || value instanceof Uint8Array) && value.length > 0,
    ),
  }),
  fetch: new Signature("fetch(topic, offset, { maxBytes, waitMs })", {
    topic,
    offset: is.integer,
    options: optionsOf({
      maxBytes: is.integer,
      waitMs: is.integer,
      topicId: is.string,
      signal: is.signal,
    }),
  }),
  offsets: new Signature("offsets(topic, { group })", {
    topic,
    options: optionsOf({ group: is.string }),
  }),
  commit: new Signature("commit(topic, offset, { group })", {
    topic,
    offset: is.integer,
    options: objectOf({ group: is.string, topicId: optional(is.string) }),
  }),
  tail: new Signature('client.tail(topic, { group: "billing" }).each(handle)', {
    topic,
    options: optionsOf(tailOptions),
  }),
  batches: new Signature("client.batches(topic, { group, maxMessages }).each(handle)", {
    topic,
    options: optionsOf({ ...tailOptions, maxMessages: atLeast(1), maxWaitMs: atLeast(0) }),
  }),
  get: new Signature("get(topic)", { topic }),
  transaction: new Signature("transaction(async (transaction) => { … }, { message })", {
    work: is.function,
    options: optionsOf({
      group: is.string,
      message: is.object,
      messages: rule("an array of messages", Array.isArray),
      onError: is.function,
      idempotencyKey,
    }),
  }),
  queue: new Signature("queue(topic, name, { leaseMs }).each(handle, { concurrency })", {
    topic,
    name: is.string,
    options: optionsOf<QueueOptions>({
      signal: is.signal,
      autoAccept: is.boolean,
      follow: is.boolean,
      retry,
      leaseMs: is.integer,
      worker: is.string,
      maxPrefetch: is.any,
      maxProcessingMs: atLeast(1),
      drainMs: is.any,
      onError: is.function,
    }),
  }),
  state: new Signature("state(topic)", { topic }),
  http: new Signature('http("POST /v1/topics", body, { headers })', {
    request: rule(
      "a method and a path",
      (value) => typeof value === "string" && /^[A-Z]+ \//.test(value),
    ),
    body: is.any,
    options: optionsOf<HttpOptions>({
      headers: is.object,
      signal: is.signal,
      timeoutMs: atLeast(0),
    }),
  }),
} as const;

/** The signatures of `ConsumerLoop`, by method name. */
export const LOOP = {
  each: new Signature("each(async (message) => { … })", { handle: is.function }),
  commit: new Signature("commit(message), or commit([first, second])", {
    messages: rule("a message or an array of messages", (value) => [value].flat().every(isMessage)),
  }),
} as const;

/** The signatures of `Queue`, by method name. */
export const QUEUE = {
  each: new Signature("each(async (job) => { … }, { concurrency })", {
    handle: is.function,
    options: optionsOf({ concurrency: is.any }),
  }),
  batches: new Signature("for await (const jobs of queue.batches({ maxMessages }))", {
    options: optionsOf<JobBatchOptions>({ maxMessages: is.any, maxWaitMs: atLeast(0) }),
  }),
  alterRetry: new Signature("alterRetry({ attempts, backoffMs, maxBackoffMs })", { retry }),
  cancel: new Signature("cancel({ key }), or cancel(position)", { jobs }),
  runNow: new Signature("runNow({ key }), or runNow(position)", { jobs }),
  create: new Signature("create()", {}),
  counts: new Signature("counts()", {}),
  jobs: new Signature('jobs({ key, state: "delayed" })', {
    filter: optionsOf<JobFilter>({
      key,
      partition: is.integer,
      offset: is.integer,
      search: is.string,
      state: jobState,
    }),
  }),
  readDeadLetter: new Signature("readDeadLetter(letter)", {
    deadLetter: rule(
      "a dead letter from deadLetters()",
      (value) =>
        deadLetter.accepts(value) && typeof (value as DeadLetter).deadLetterTopic === "string",
    ),
  }),
  purge: new Signature("purge()", {}),
  seek: new Signature('seek("earliest", { partition, dryRun })', {
    to: seekPosition,
    options: optionsOf<SeekOptions>({ partition: is.integer, dryRun: is.boolean }),
  }),
  deadLetters: new Signature("deadLetters({ key, waitMs })", {
    options: optionsOf({ key, waitMs: atLeast(0) }),
  }),
  redrive: new Signature("redrive({ deadLetterOffset })", { deadLetter }),
  discard: new Signature("discard({ deadLetterOffset })", { deadLetter }),
  redriveAll: new Signature("redriveAll()", {}),
} as const;

/** The signatures of `Job`, by method name. */
export const JOB = {
  release: new Signature("release({ delayMs, reason })", {
    options: optionsOf({
      delayMs: rule(
        "milliseconds, up to a year",
        (value) => Number.isFinite(value) && Number(value) <= DELAY_MS_MAX,
      ),
      reason: is.string,
      started: is.boolean,
    }),
  }),
  reject: new Signature('reject("reason")', { reason: optional(is.string) }),
} as const;

/** The signatures of `Transaction`, by method name. */
export const TRANSACTION = {
  read: new Signature("read(topic, { maxMessages, waitMs })", {
    topic,
    options: optionsOf({
      maxMessages: atLeast(0),
      // The time until a deadline can be negative.
      waitMs: { ...atLeast(-Infinity), expected: "a number" },
    }),
  }),
  put: new Signature("put(topic, { key, value })", { topic, message: is.any }),
} as const;

/** The signature of `partitionOfKey`. */
export const PARTITION_OF_KEY: Readonly<Signature> = new Signature(
  "partitionOfKey(new TextEncoder().encode(key), 3)",
  {
    key: rule("a Uint8Array", (value) => bytesProblem(value, "key") === null),
    partitions: rule("a positive integer", (value) => Number.isInteger(value) && Number(value) > 0),
  },
);

function isAddress(value: unknown): boolean {
  if (typeof value === "string") return true;
  return isRecord(value) && typeof value.host === "string" && Number.isInteger(value.port);
}

function isMessage(value: unknown): boolean {
  return isRecord(value) && Number.isInteger(value.partition) && Number.isInteger(value.offset);
}

function isSettingValue(value: unknown): boolean {
  return ["string", "number", "boolean", "undefined"].includes(typeof value);
}

function isPosition(value: unknown): boolean {
  return value === "earliest" || value === "latest" || Number.isInteger(value);
}
