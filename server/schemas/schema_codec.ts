/**
 * Decodes and encodes messages, with schemas from the registry and conversions in the sandbox.
 *
 * @module
 */

import { type Clock, concatBytes, errorMessage, Semaphore } from "../../world/mod.ts";
import { BoundedMap, InvalidSettingError, UnavailableError } from "../common/mod.ts";
import type { CodecRequest, Outcome } from "./formats/types.ts";
import { type RegistryAccess, RegistryClient } from "./registry_client.ts";
import { type Content, frame, type Part, unframe } from "./wire_format.ts";

export type { Content, Part };

/** Maximum size of one input, and the size from which a batch takes no more, in bytes. */
const INPUT_BYTES_MAX = 1024 * 1024;
const BATCH_BYTES = 64 * 1024;
const BATCH_INPUTS_MAX = 1000;
/** Total length of results after which {@link SchemaCodec.decode} returns, in characters. */
const DECODED_CHARS = 1024 * 1024;
/** Maximum size of the messages that one call encodes, in bytes. A schema's defaults can make them much larger. */
const ENCODED_BYTES_MAX = 4 * 1024 * 1024;
/** Time for which a schema isn't used for a topic after it has exceeded the sandbox's limits, in milliseconds. */
const QUARANTINE_MS = 60_000;
const QUARANTINED_MAX = 1000;
/** Maximum number of batches that wait for the sandbox. Their requests hold memory that other clients need. */
const WAITING_MAX = 64;
const PARTS = ["key", "value"] as const;

/** The registry and the sandbox of a node. */
export interface SchemaWorld extends RegistryAccess {
  /** Runs one request in the sandbox. Calls must not overlap. It rejects if a limit is exceeded. */
  readonly convert: (request: CodecRequest) => Promise<unknown>;
}

/** The JSON of a key or a value, or the reason why there is none. */
export interface DecodedPart {
  schemaId: string;
  json?: string;
  error?: string;
}

/** The parts of a message that have a schema id. */
export type Decoded = { [Each in Part]?: DecodedPart };

/** Selects the schema to encode with. The default subject is `TOPIC-key` or `TOPIC-value`. */
export interface SchemaChoice {
  readonly subject?: string | undefined;
  readonly version: string;
  readonly messageName?: string | undefined;
}

interface Conversion extends Omit<CodecRequest, "bytes" | "lengths"> {
  readonly topic: string;
  readonly id: number | string;
}

/** It fails the entire request, because a filter would skip the undecoded messages. */
class BusyError extends UnavailableError {}

interface Job {
  readonly result: DecodedPart;
  readonly payload: Uint8Array;
}

/** Owns the node's registry client and the queue for its sandbox. HTTP routes call it, after authorization. */
export class SchemaCodec {
  readonly registry: RegistryClient;
  readonly #world: SchemaWorld;
  readonly #clock: Clock;
  readonly #sandbox = new Semaphore(1);
  /** By operation, topic and schema id. Topics share schemas, and the cause may be one message. */
  readonly #quarantined = new BoundedMap<string, { error: unknown; endMs: number }>(
    QUARANTINED_MAX,
  );
  #waiting = 0;

  constructor(world: SchemaWorld, clock: Clock) {
    this.registry = new RegistryClient(world, clock);
    this.#world = world;
    this.#clock = clock;
  }

  /** Whether the key or the value seems to have a schema id. */
  hasSchema(message: Content): boolean {
    return unframe(message, "value") !== null || unframe(message, "key") !== null;
  }

  /** Decodes the first messages, at least one. A failure is part of the result. @throws {UnavailableError} under overload. */
  async decode(
    messages: readonly Content[],
    { signal, topic }: { topic: string; signal: AbortSignal },
  ): Promise<Decoded[]> {
    const jobs = new Map<string, Job[]>();
    const results = messages.slice(0, BATCH_INPUTS_MAX).map((message) => {
      const decoded: Decoded = {};
      for (const part of PARTS) {
        const found = unframe(message, part);
        if (found) {
          jobs.getOrInsert(found.id, []).push({
            payload: found.payload,
            result: decoded[part] = { schemaId: found.id },
          });
        }
      }
      return decoded;
    });
    let chars = 0;
    for (const [index, { key, value }] of results.entries()) {
      const isDone = (result?: DecodedPart) =>
        !result || (result.json ?? result.error) !== undefined;
      if (isDone(key) && isDone(value)) continue;
      if (index > 0 && (chars > DECODED_CHARS || signal.aborted)) return results.slice(0, index);
      for (const result of [key, value]) {
        if (isDone(result)) continue;
        // Binary keys often look like schema ids, so keys have their own limits.
        const scope = result === key ? `${topic}/key` : topic;
        chars += await this.#decodeFirst(jobs.get(result!.schemaId)!, scope);
      }
      if (this.#clock.scheduler.isTimeUp) await this.#clock.scheduler.next("request");
    }
    return results;
  }

  /**
   * Replaces the JSON in a part of each message with its encoding. A null part stays null.
   *
   * @throws {InvalidSettingError} for an unknown schema, or with the field that doesn't fit it.
   * @throws {UnavailableError}
   */
  async encode<Message extends Content>(
    messages: readonly Message[],
    { choice, part, topic }: { choice: SchemaChoice; part: Part; topic: string },
  ): Promise<Message[]> {
    const { messageName, subject = `${topic}-${part}`, version } = choice;
    const schema = await this.registry.byVersion({ subject, version }, topic), { id } = schema;
    if (id === null) {
      throw new UnavailableError(`the schema registry returned no id for ${subject}`);
    }
    const encoded = [...messages],
      left = messages.flatMap((message, index) =>
        message[part] ? { index, payload: message[part] } : []
      );
    for (let bytes = 0; left.length > 0;) {
      const outcomes = await this.#convert(left, {
        operation: "encode",
        messageName,
        schema,
        id,
        topic,
      });
      for (const [i, { index }] of left.splice(0, outcomes.length).entries()) {
        const outcome = outcomes[i]!, which = messages.length > 1 ? ` of message ${index + 1}` : "";
        if (typeof outcome !== "string") {
          throw new InvalidSettingError(
            `the ${part}${which} doesn't fit schema ${id} (${subject}): ${outcome.error}`,
          );
        }
        encoded[index] = frame(messages[index]!, part, {
          id,
          payload: Uint8Array.fromBase64(outcome),
        });
        bytes += encoded[index][part]!.length;
      }
      if (bytes > ENCODED_BYTES_MAX) {
        throw new InvalidSettingError(
          `the encoded messages exceed ${ENCODED_BYTES_MAX} bytes: send fewer at once`,
        );
      }
    }
    return encoded;
  }

  /** Completes and removes the first jobs of one schema, at least one. Returns the length of their JSON. */
  async #decodeFirst(jobs: Job[], topic: string): Promise<number> {
    const id = jobs[0]!.result.schemaId;
    const outcomes = await this.registry.byId(id, topic)
      .then((schema) => this.#convert(jobs, { operation: "decode", schema, id, topic }))
      .catch((error) => {
        if (error instanceof BusyError) throw error;
        return new Array<Outcome>(jobs.length).fill({ error: errorMessage(error) });
      });
    let chars = 0;
    for (const [i, { result }] of jobs.splice(0, outcomes.length).entries()) {
      const outcome = outcomes[i]!;
      if (typeof outcome === "string") chars += (result.json = outcome.toWellFormed()).length;
      else result.error = `${outcome.error}`.toWellFormed();
    }
    return chars;
  }

  /** Returns the outcomes of the first inputs, at least one. */
  async #convert(
    all: readonly Pick<Job, "payload">[],
    request: Conversion,
  ): Promise<Outcome[]> {
    const inputs: Uint8Array[] = [];
    let bytes = 0;
    for (const { payload } of all) {
      if (
        payload.length > INPUT_BYTES_MAX || bytes >= BATCH_BYTES ||
        inputs.length === BATCH_INPUTS_MAX
      ) break;
      inputs.push(payload);
      bytes += payload.length;
    }
    if (inputs.length === 0) {
      return [{ error: `it exceeds the limit of ${INPUT_BYTES_MAX} bytes for a conversion` }];
    }
    if (this.#waiting >= WAITING_MAX) {
      throw new BusyError("too many conversions are in progress: retry");
    }
    this.#waiting++;
    return await this.#sandbox.take(() => this.#run(inputs, request)).finally(() =>
      this.#waiting--
    );
  }

  async #run(
    inputs: Uint8Array[],
    { id, topic, ...request }: Conversion,
  ): Promise<Outcome[]> {
    const key = `${request.operation} ${topic} ${id}`, quarantine = this.#quarantined.get(key);
    if (quarantine && this.#clock.nowMs() < quarantine.endMs) throw quarantine.error;
    try {
      const outcomes = await this.#world.convert({
        ...request,
        bytes: concatBytes(inputs).toBase64(),
        lengths: inputs.map(({ length }) => length),
      });
      if (Array.isArray(outcomes) && outcomes.length > 0 && !outcomes.includes(null)) {
        return outcomes.slice(0, inputs.length);
      }
      throw new Error("the sandbox returned no result");
    } catch (cause) {
      const error = new InvalidSettingError(
        `a conversion with this schema failed: ${errorMessage(cause)}`,
      );
      this.#quarantined.renew(key, { error, endMs: this.#clock.nowMs() + QUARANTINE_MS });
      throw error;
    }
  }
}
