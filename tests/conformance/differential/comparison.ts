/**
 * Compares two responses. It ignores only what also differs between two Kafka clusters: ids,
 * addresses, times, texts and the order of lists. Beside an error code, no other field counts.
 *
 * @module
 */

import { decodeFetched, errorNameOf } from "../../sim/clients/fetched.ts";
import { decodeAssignment, decodeSubscription } from "./consumer_protocol.ts";
import { type Body, isStruct, type RequestStep, type Session, textOf } from "./steps.ts";

/** One field that differs. */
export interface Difference extends Pick<RequestStep, "api" | "version"> {
  readonly field: string;
  /** The names and indexes of the enclosing items, such as `/a/0`. */
  readonly item: string;
  readonly kafka: Body;
  readonly walrus: Body;
  /** The structs that have the field. */
  readonly kafkaItem: Body;
  readonly walrusItem: Body;
  /** The request as generated, with placeholders. */
  readonly request: Body;
  /** The requests of the sequence so far, one per line. */
  readonly history: string;
  /**
   * Whether the request is EndTxn or InitProducerId, and Kafka had an open transaction before it.
   */
  readonly hadOpenTransaction: boolean;
  /** What Kafka's clients know after the response. */
  readonly known: Session["known"];
  /** Kafka's whole response. */
  readonly kafkaResponse: string;
}

const IGNORED: ReadonlySet<string> = new Set([
  ...["errorMessage", "throttleTimeMs", "documentation", "clientHost", "sessionId"],
  ...["brokers", "clusterId", "controllerId", "nodeId", "port", "leaderId", "coordinatorEpoch"],
  ...["replicaNodes", "isrNodes", "offlineReplicas", "replicationFactor"],
]);
/** Only the sign of these counts. */
const COUNTERS =
  /^((committedL|l)eaderEpoch|(member|group|assignment)Epoch|transactionStartTimeMs)$/;
/** These are replaced by the order of their first appearance. */
const IDS = /^(topicId|producerId|memberId|leader)$/;
const NO_ID = /^(|-1|null|0[0-]{35})$/;
/** The fields that identify an item in a list. */
const KEYS = [
  ...["name", "topic", "key", "groupId", "transactionalId", "resourceName", "resourceType"],
  ...["patternType", "operation", "index", "partition", "partitionIndex", "memberId"],
];

/** Returns the comparable form of a response. A list of structs becomes a map. */
export function normalize(
  response: Body,
  { request, session }: { request: Body; session: Session },
): Body {
  const { known, prefix, startMs } = session;
  const ids: string[] = known.getOrInsert("ids", []);
  const ordinalOf = (id: string) => `#${ids.includes(id) ? ids.indexOf(id) + 1 : ids.push(id)}`;
  const visit = (value: Body, field: string): Body => {
    if (Array.isArray(value)) {
      return listOf(
        value.filter((each) => !isForeign(each, prefix) && !isEmptyTopic(each)).map((each) =>
          visit(each, field)
        ),
      );
    }
    if (isStruct(value)) {
      const { partitionErrorCode, errorCode = partitionErrorCode ?? 0, ...rest } = withMessages(
        value,
        request,
      );
      const fields = Object.entries(rest).filter(([name]) =>
        errorCode === 0 ? !IGNORED.has(name) : KEYS.includes(name) && name !== "memberId"
      );
      const error = typeof errorCode === "number" ? errorNameOf(errorCode) : errorCode;
      return {
        error,
        ...Object.fromEntries(fields.map(([name, each]) => [name, visit(each, name)])),
      };
    }
    if (IDS.test(field) && !NO_ID.test(`${value}`) && !`${value}`.startsWith(prefix)) {
      if (field === "topicId") return value === known.get("topicId a") ? "the id of a" : "an id";
      // Lists have no order, so a member that first appears in one can't be numbered.
      return field === "memberId" && value !== response.memberId ? "an id" : ordinalOf(`${value}`);
    }
    if (COUNTERS.test(field) && value >= 0) return "set";
    if (known.has("converted")) {
      // The generation is then a member epoch, and the server has chosen the partitions.
      if (field === "generationId" && value >= 0) return "set";
      if (value instanceof Uint8Array) return embeddedText(value, field);
    }
    if (/imestamp$/.test(field) && value > 0) {
      return value - startMs < 1000 ? `time ${value - startMs}` : "now";
    }
    return typeof value === "string"
      ? value.replace(prefix, "")
      : value instanceof Uint8Array
      ? value.toHex()
      : value;
  };
  return visit(response, "");
}

/**
 * Describes a subscription or an assignment, with the number of partitions instead of their
 * indexes.
 */
function embeddedText(bytes: Uint8Array, field: string): string {
  const decoded = /assignment/i.test(field) ? decodeAssignment(bytes) : decodeSubscription(bytes);
  if (decoded === null) return bytes.toHex();
  const { owned, topicPartitions = owned, ...rest } = decoded;
  const counts = topicPartitions.map(({ partitions, topic }: Body) => [topic, partitions.length]);
  return textOf({ ...rest, counts });
}

/** Whether a listed group or id belongs to another sequence. */
function isForeign({ errorCode, groupId, transactionalId }: Body, prefix: string): boolean {
  return errorCode === undefined && (groupId ?? transactionalId)?.startsWith(prefix) === false;
}

function isEmptyTopic(
  { errorCode, partitionResponses, partitions, resultsByPartition }: Body,
): boolean {
  return errorCode === undefined &&
    (partitions ?? partitionResponses ?? resultsByPartition)?.length === 0;
}

function listOf(items: Body[]): Body {
  if (items.length > 0 && !isStruct(items[0])) return items.sort().join();
  const list = new Map<string, Body>();
  // Clients key the items of a response, so a repeated one changes nothing. Members are the
  // exception.
  const texts = items.map((item) => [textOf(plain(item)), item]).sort(([a], [b]) => a < b ? -1 : 1);
  for (const [i, [text, item]] of texts.entries()) {
    if (text === texts[i - 1]?.[0] && !("memberId" in item)) continue;
    let key = KEYS.flatMap((name) => item[name] ?? []).join(" ");
    while (list.has(key)) key += "+";
    list.set(key, item);
  }
  return list;
}

/** Replaces the maps in a normalized value with lists. */
export function plain(value: Body): Body {
  if (value instanceof Map) return [...value.values()].map(plain);
  return isStruct(value)
    ? Object.fromEntries(Object.entries(value).map(([name, each]) => [name, plain(each)]))
    : value;
}

/**
 * Replaces a fetched partition's records with what a consumer gets from them, and an assignment
 * with its size.
 */
function withMessages(value: Body, request: Body): Body {
  if ("topicPartitions" in value) {
    return { assigned: value.topicPartitions.flatMap((each: Body) => each.partitions).length };
  }
  if (!("records" in value) || value.errorCode !== 0) return value;
  const { abortedTransactions: _, records, ...rest } = value;
  const { fetchOffset } = request.topics[0].partitions.findLast((each: Body) =>
    each.partition === value.partitionIndex
  );
  const { messages, nextOffset } = decodeFetched(
    { ...value, records: records ?? new Uint8Array(0) },
    fetchOffset,
    {},
  );
  return { ...rest, fetched: JSON.stringify({ fetchOffset, messages, nextOffset }) };
}

/** Yields the differences between two normalized values. */
export function* differences(
  kafka: Body,
  walrus: Body,
  at: Pick<Difference, "field" | "item" | "kafkaItem" | "walrusItem"> = {
    field: "",
    item: "",
    kafkaItem: kafka,
    walrusItem: walrus,
  },
): Generator<
  Omit<
    Difference,
    "api" | "hadOpenTransaction" | "history" | "kafkaResponse" | "known" | "request" | "version"
  >
> {
  if (kafka instanceof Map && walrus instanceof Map) {
    for (const key of new Set([...kafka.keys(), ...walrus.keys()])) {
      yield* differences(kafka.get(key), walrus.get(key), { ...at, item: `${at.item}/${key}` });
    }
  } else if (isStruct(kafka) && isStruct(walrus)) {
    for (
      const field of kafka.error === "NONE" && walrus.error === "NONE"
        ? Object.keys(kafka)
        : ["error"]
    ) {
      // The settings table of the compatibility page covers defaults, and `defaults.sh` checks it.
      if (isDefault(kafka) && isDefault(walrus)) return;
      yield* differences(kafka[field], walrus[field], {
        ...at,
        field,
        kafkaItem: kafka,
        walrusItem: walrus,
      });
    }
  } else if (
    kafka !== walrus && !isDefault(kafka ?? walrus) &&
    !(at.field === "fetched" && isSameLog(kafka, walrus))
  ) {
    yield { ...at, kafka: plain(kafka), walrus: plain(walrus) };
  }
}

/** Whether this is a setting that the topic doesn't set itself. */
function isDefault(item: Body): boolean {
  return item?.configSource > 1;
}

/** A fetch ends with its segment. Both must make progress, and agree up to the earlier end. */
function isSameLog(...texts: string[]): boolean {
  const both = texts.map((text) => JSON.parse(text));
  const end = Math.min(...both.map((each) => each.nextOffset));
  const [a, b] = both.map(({ messages }) =>
    textOf(messages.filter(([offset]: [number]) => offset < end))
  );
  return end > both[0].fetchOffset && a === b;
}
