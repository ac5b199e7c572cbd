/**
 * The Kafka requests of `walrus bench`: Produce and Fetch. They use partition 0 of a topic. Any
 * node serves them, even if it isn't the partition leader.
 *
 * @module
 */

import type { ClientOptions } from "../../client/mod.ts";
import { RecordWriter } from "../../wire/record_writer.ts";
import {
  decodeResponse,
  encodeRequest,
  KafkaConnection,
  type SentRequest,
} from "../../server/protocols/kafka/client/mod.ts";
import { crc32cByTables } from "../../storage/common/crc32c.ts";
import { concatBytes, type Connection, getInt16, putInt32 } from "../../world/mod.ts";
import { FailureError } from "../common/mod.ts";
import type { LoadRequest } from "./load.ts";

const COMMON = { clientId: "walrus-bench", correlationId: 0 } as const;
const PRODUCE = { ...COMMON, api: "Produce", version: 8 } as const;
export const FETCH = { ...COMMON, api: "Fetch", version: 11 } as const;
/** Position of the error code in a Produce response, excluding the topic name. */
const ERROR_CODE_AT = 4 + 4 + 2 + 4 + 4; // correlation id, topic count, name length, partition count, partition
const PRODUCE_TIMEOUT_MS = 30_000;

/**
 * Authenticates with SASL/PLAIN if a password is set.
 * @throws {FailureError} if authentication fails.
 */
export async function logIn(
  connection: Connection,
  { password, user = "" }: Pick<ClientOptions, "password" | "user">,
): Promise<void> {
  if (password === undefined) return;
  const kafka = new KafkaConnection(connection);
  await kafka.ask("SaslHandshake", 1, { mechanism: "PLAIN" });
  const authBytes = new TextEncoder().encode(`\0${user}\0${password}`);
  const { errorCode, errorMessage } = await kafka.ask("SaslAuthenticate", 0, { authBytes });
  if (errorCode !== 0) {
    throw new FailureError(`Authentication failed at ${connection.remote}: ${errorMessage}`);
  }
}

/**
 * Builds a Produce request with `acks=all` and one batch that contains the payload `count` times.
 */
export function produceRequest(
  topic: string,
  { count, payload, timestampMs }: { count: number; payload: Uint8Array; timestampMs: number },
): LoadRequest {
  const writer = new RecordWriter();
  while (writer.count < count) {
    writer.addFields({ offset: writer.count, timestampMs }, [null, payload]);
  }
  const records = writer.finish({ leaderEpoch: 0, crc32c: crc32cByTables });
  const topicData = [{ name: topic, partitionData: [{ index: 0, records }] }];
  return {
    bytes: framed(encodeRequest(PRODUCE, { acks: -1, timeoutMs: PRODUCE_TIMEOUT_MS, topicData })),
    isBigEndian: true,
    outcomeOf(bytes, start, end) {
      if (getInt16(bytes, start + ERROR_CODE_AT + topic.length) === 0) return "ok";
      const { responses } = decodeResponse(PRODUCE, bytes.subarray(start, end));
      const { errorCode, errorMessage } = responses[0]!.partitionResponses[0]!;
      throw new FailureError(
        `Produce to ${topic} failed with Kafka error code ${errorCode}: ${errorMessage}`,
      );
    },
  };
}

/** Builds a Fetch request, including its length prefix. */
export function fetchRequest(body: SentRequest<"Fetch">): Uint8Array {
  return framed(encodeRequest(FETCH, body));
}

function framed(request: Uint8Array): Uint8Array {
  const frame = concatBytes([new Uint8Array(4), request]);
  putInt32(frame, 0, request.length);
  return frame;
}
