/**
 * One valid request for each HTTP route, Kafka API and text command. The lists come from the
 * server's own tables, so new entries are included automatically. If one needs a value that is not
 * defined here, this module throws and names it.
 *
 * @module
 */

import { fake } from "../../helpers/fake.ts";
import { type Command, COMMAND_NAMES, RequestWriter } from "../../../wire/mod.ts";
import { makeApp, openApiOf } from "../../../server/protocols/http/app.ts";
import { encodeRequest } from "../../../server/protocols/kafka/client/mod.ts";
import {
  type FieldLayout,
  type Layout,
  layoutOf,
} from "../../../server/protocols/kafka/codec/mod.ts";
import { type ApiName, APIS } from "../../../server/protocols/kafka/frames.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { encodeHttpRequest, type HttpRequest } from "./http_client.ts";

/**
 * Long polls use the empty topic `idle`. All other requests use `busy`. Both topics are compacted.
 */
export type SampleTopic = "idle" | "busy";

/** A valid request for one HTTP route, Kafka API or text command. */
export interface SampleRequest {
  readonly name: string;
  /** `null` for the other protocols. */
  readonly http: HttpRequest | null;
  readonly encode: (topicIds: Readonly<Record<SampleTopic, string>>) => Uint8Array;
}

/**
 * Options that make the samples as expensive as possible. With them, all samples use the topic
 * `busy`.
 */
export interface SampleLoad {
  /** Each client has its own queue and group. All read the key `long`. */
  readonly client: number;
  /** Number of elements in each partition array of a Kafka request. */
  readonly partitions: number;
  /** The record batch of a Produce request. */
  readonly records: Uint8Array;
}

/** Maximum wait of long polls, in milliseconds. */
export const SAMPLE_WAIT_MS = 20_000;
const PAGE_FIELD = /^(count|limit)$/;
const WAIT_FIELD = /^(max)?wait/i;

/** Values of path parameters, and of required query parameters. */
const PARAMETERS: Readonly<Record<string, string | number>> = {
  action: "release",
  before: 0,
  group: "g",
  id: 99,
  key: "k",
  name: "nobody",
  offset: 0,
  partition: 0,
  partitions: 0,
  producerId: 1,
  queue: "q",
};
const RECEIPTS = { receipts: ["0.0.0123456789abcdef"] };
const QUEUE_PATH = "/v1/topics/{topic}/queues/{queue}";
const BODIES: Readonly<Record<string, unknown>> = {
  "POST /v1/damage/accept": { id: "0123456789abcdef" },
  "POST /v1/topics": { name: "new" },
  "PATCH /v1/topics/{topic}": { settings: { "retention.ms": 1e9 } },
  "POST /v1/topics/{topic}/trim": { time: "1970-01-01T00:00:00Z" },
  "POST /v1/topics/{topic}/messages": [{ key: "k", value: "v" }, { key: "gone", value: null }],
  "POST /v1/topics/{topic}/decode": [{ value: "\0\0\0\0\x01\x02" }],
  "POST /v1/topics/{topic}/encode": [{ value: "1" }],
  "POST /v1/topics/{topic}/batches": keyedBatch([{ key: "k", value: "v" }]),
  "POST /v1/topics/{topic}/produce": keyedBatch([{ key: "k", value: "v" }]),
  "POST /v1/topics/{topic}/poll": { partitions: [0], offsets: [0] },
  "POST /v1/groups/{group}/offsets": { topic: "busy", offsets: [{ partition: 0, offset: 0 }] },
  "PUT /v1/topics/{topic}/replication": { replicationFactor: 3 },
  "PUT /v1/users/{name}/password-rotation": { password: "new" },
  "POST /v1/imports/{id}/consumers": {
    partition: 0,
    cursor: 0,
    leaderEpoch: null,
    offsets: [],
    queues: [],
  },
  "POST /v1/imports": { name: "imported" },
  "PUT /v1/mirrors/{name}": { bootstrap: "nowhere:9092" },
  "POST /v1/mirrors/{name}/skip": { topics: null },
  "POST /v1/mirrors/{name}/promote": { topics: null },
  "POST /v1/mirrors/{name}/recopy": { topics: ["busy"] },
  "POST /v1/imports/{id}/records": "x".repeat(200),
  "PUT /v1/cluster/expected-nodes": { count: 3 },
  "POST /v1/session": { name: "nobody", password: "wrong" },
  "POST /v1/groups/{group}/heartbeat": {
    id: "m",
    epoch: 1,
    topic: "busy",
    topicId: "",
    owned: [0],
    rebalanceTimeoutMs: 0,
  },
  "POST /v1/groups/{group}/reset": { topic: "busy", to: "earliest" },
  "POST /v1/transactions": { messages: [{ topic: "busy", key: "k", value: "v" }] },
  [`PUT ${QUEUE_PATH}`]: { settings: {} },
  [`POST ${QUEUE_PATH}/purge`]: { offsets: [{ partition: 0, offset: 0 }] },
  [`POST ${QUEUE_PATH}/seek`]: { to: "earliest" },
  [`POST ${QUEUE_PATH}/jobs/{action}`]: { jobs: [{ partition: 0, offset: 0 }] },
  [`POST ${QUEUE_PATH}/accept`]: RECEIPTS,
  [`POST ${QUEUE_PATH}/release`]: RECEIPTS,
  [`POST ${QUEUE_PATH}/reject`]: RECEIPTS,
  [`POST ${QUEUE_PATH}/renew`]: RECEIPTS,
  // No password, because the first user would enable authentication for the other requests.
  "PUT /v1/users/{name}": {
    quota: { producerByteRate: null, consumerByteRate: null, connections: 5 },
  },
  "POST /v1/users/{name}/acls": { add: [] },
};

const COMMAND_SAMPLES: Readonly<Record<Command, string>> = {
  REGISTER: "REGISTER plain",
  PUT: "PUT plain value",
  GET: "GET plain",
  STATE: "STATE plain",
  METRICS: "METRICS",
  AUTH: "AUTH wrong",
  PING: "PING",
};

/** Values of Kafka fields. Other numbers default to 0, and other strings to "x". */
const KAFKA_FIELDS: Readonly<Record<string, unknown>> = {
  acks: -1,
  forgottenTopicsData: [],
  isolationLevel: 1,
  maxBytes: 1e5,
  maxRecords: 3,
  minBytes: 1,
  partitionMaxBytes: 1e5,
  rebalanceTimeoutMs: 10_000,
  sessionTimeoutMs: 10_000,
  transactionTimeoutMs: 5000,
  currentLeaderEpoch: -1,
  sessionEpoch: -1,
  acknowledgementBatches: [],
};

interface Operation {
  readonly parameters?: readonly {
    name: string;
    in: string;
    required?: boolean;
    schema?: { maximum?: number };
  }[];
  readonly requestBody?: unknown;
}

/** Returns all samples. */
export function sampleRequests(load?: SampleLoad): SampleRequest[] {
  return [
    ...httpSamples(load).map(([name, http]) => ({
      name,
      http,
      encode: () => encodeHttpRequest(http),
    })),
    ...(Object.keys(APIS) as ApiName[]).map((api) => kafkaSample(api, load)),
    ...COMMAND_NAMES.map((name) => textSample(name, load)),
  ];
}

function httpSamples(load?: SampleLoad): [string, HttpRequest][] {
  const app = makeApp(fake<Parameters<typeof makeApp>[0]>({ loadConsole: null }));
  const samples = new Map<string, HttpRequest>();
  for (const [path, methods] of Object.entries(openApiOf(app).paths ?? {})) {
    for (const [method, operation] of Object.entries(methods as Record<string, Operation>)) {
      const name = `${method.toUpperCase()} ${path}`;
      samples.set(name, httpSample(name, operation, load));
    }
  }
  // Health checks and metrics are not in the OpenAPI document.
  for (const { method, path } of app.routes) {
    const name = `${method} ${path.replace(/:(\w+)/g, "{$1}")}`;
    if (method !== "ALL" && !samples.has(name)) samples.set(name, httpSample(name, {}, load));
  }
  const headers = { "content-type": "application/x-ndjson" };
  samples.set("POST lines", { line: "POST /v1/topics/plain/messages", body: "a\nb\n", headers });
  return [...samples];
}

function httpSample(
  name: string,
  { parameters = [], requestBody }: Operation,
  load?: SampleLoad,
): HttpRequest {
  const query = parameters.filter((parameter) => parameter.in === "query");
  const waits = load ? [] : query.filter(({ name }) => WAIT_FIELD.test(name));
  const values = {
    ...PARAMETERS,
    ...(load && { key: "long", queue: `q${load.client}` }),
    topic: waits.length > 0 ? "idle" : "busy",
  };
  const pairs = [
    ...query.flatMap(({ name, required, schema }) => {
      if (load === undefined || required) return [];
      if (name === "offset") return "offset=0";
      return PAGE_FIELD.test(name) ? `${name}=${schema!.maximum}` : [];
    }),
    ...waits.map(({ name }) => `${name}=${SAMPLE_WAIT_MS}`),
    ...query.filter(({ required }) => required).map(({ name }) => `${name}={${name}}`),
  ];
  const line = `${name}${pairs.length > 0 ? "?" : ""}${pairs.join("&")}`
    .replace(/\{(\w+)\}/g, (_, parameter) => `${mustFind(values, parameter)}`);
  return requestBody === undefined ? { line } : { line, body: mustFind(BODIES, name) };
}

function textSample(name: Command, load?: SampleLoad): SampleRequest {
  const writer = new RequestWriter();
  const command = COMMAND_SAMPLES[name];
  writer.addTextFrame(load ? command.replace("plain", "busy") : command);
  return { name, http: null, encode: () => writer.bytes };
}

function kafkaSample(api: ApiName, load?: SampleLoad): SampleRequest {
  const layout = layoutOf(APIS[api].request);
  const topic = !load && layout.some(({ name }) => WAIT_FIELD.test(name)) ? "idle" : "busy";
  const header = { api, version: APIS[api].versions[1], clientId: "test", correlationId: 1 };
  const encode: SampleRequest["encode"] = (topicIds) => {
    const body = structOf(layout, { api, load, topic, topicId: topicIds[topic] });
    // Unchecked cast: the body is generated from the API's schema at run time.
    const request = encodeRequest(header, body as never);
    const frame = new Uint8Array(4 + request.length);
    new DataView(frame.buffer).setInt32(0, request.length);
    frame.set(request, 4);
    return frame;
  };
  return { name: api, http: null, encode };
}

interface KafkaTarget {
  readonly api: ApiName;
  readonly load: SampleLoad | undefined;
  readonly topic: SampleTopic;
  readonly topicId: string;
}

function structOf(layout: Layout, target: KafkaTarget): Record<string, unknown> {
  return Object.fromEntries(layout.map((field) => [field.name, valueOf(field, target)]));
}

/** Generates a field value. Each array has one element, except for partition arrays under load. */
function valueOf(field: FieldLayout, target: KafkaTarget): unknown {
  const { missing, name, type } = field;
  const { load } = target;
  if (name in KAFKA_FIELDS) return KAFKA_FIELDS[name];
  if (WAIT_FIELD.test(name)) return SAMPLE_WAIT_MS;
  if (typeof type === "object") {
    if ("struct" in type) return structOf(type.struct, target);
    const element = valueOf({ ...field, type: type.element, missing: 0 }, target);
    if (load === undefined || !/^partition/.test(name)) return [element];
    return Array.from({ length: load.partitions }, (_, index) => withPartition(element, index));
  }
  if (load && /^group(s|Ids?|sNames)?$/.test(name)) {
    return `${target.api.includes("Share") ? "q" : target.api}${load.client}`;
  }
  if (type === "records") return load?.records ?? keyedBatch([{ key: "k", value: "v" }]);
  if (type === "uuid") return target.topicId;
  if (type === "id64") return missing || 0n;
  if (type !== "string") return missing;
  if (/^group(s|Ids?|sNames)?$/.test(name)) return `group of ${target.api}`;
  if (/topic|^(resource)?name$/i.test(name)) return target.topic;
  const isNeeded = missing !== null && !(target.api === "JoinGroup" && name === "memberId");
  return isNeeded && target.api !== "Produce" ? "x" : missing;
}

function withPartition(element: unknown, index: number): unknown {
  if (typeof element !== "object") return index;
  const name = Object.keys(element!).find((name) =>
    /^(partition|partitionIndex|index)$/.test(name)
  );
  return name === undefined ? element : { ...element, [name]: index };
}

function mustFind<T>(table: Readonly<Record<string, T>>, name: string): T {
  if (name in table) return table[name]!;
  throw new Error(`no sample for "${name}": add one to tests/sim/clients/sample_requests.ts`);
}
