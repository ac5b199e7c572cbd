/**
 * Decodes and encodes messages, with schemas from the registry and conversions in the sandbox.
 *
 * @module
 */

import { type Clock, concatBytes, errorMessage, Semaphore } from "../../world/mod.ts";
import {
  BoundedMap,
  ForbiddenError,
  InvalidSettingError,
  SchemaMismatchError,
  UnavailableError,
} from "../common/mod.ts";
import type { CodecRequest, Outcome } from "./formats/types.ts";
import { Quarantine } from "./quarantine.ts";
import { type RegisteredSchema, type RegistryAccess, RegistryClient } from "./registry_client.ts";
import {
  type Content,
  frame,
  keyLike,
  mayBeBinaryKey,
  mayBeLong,
  type Part,
  unframe,
} from "./wire_format.ts";

export type { Content, Part };

/** Maximum size of one input, and the size from which a batch takes no more, in bytes. */
const INPUT_BYTES_MAX = 1024 * 1024;
const BATCH_BYTES = 64 * 1024;
const BATCH_INPUTS_MAX = 1000;
/** Total length of results after which {@link SchemaCodec.decode} returns, in characters. */
const DECODED_CHARS = 1024 * 1024;
/**
 * Maximum size of the messages that one call encodes, in bytes. A schema's defaults can make them
 * much larger.
 */
const ENCODED_BYTES_MAX = 4 * 1024 * 1024;
const QUARANTINED_MAX = 1000;
/**
 * Time for which it is cached whether a subject exists, in milliseconds, and the maximum number of
 * subjects.
 */
const SUBJECT_MS = 10_000;
const SUBJECTS_MAX = 2000;
/** Number of bytes that hold the message indexes of any real Protobuf payload. */
const INDEXES_BYTES = 32;
/**
 * Maximum number of batches that wait for the sandbox. Their requests hold memory that other
 * clients need.
 */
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

/** The topic of a request, and the rights of its client. */
export interface SchemaScope {
  readonly topic: string;
  /** Whether the client may read another topic. Absent if it may read all. */
  readonly mayRead?: ((topic: string) => boolean) | undefined;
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

/**
 * Owns the node's registry client and the queue for its sandbox. HTTP routes call it, after
 * authorization.
 */
export class SchemaCodec {
  readonly registry: RegistryClient;
  readonly #world: SchemaWorld;
  readonly #clock: Clock;
  readonly #sandbox = new Semaphore(1);
  /** By operation, topic and schema id. */
  readonly #quarantined = new BoundedMap<string, Quarantine>(QUARANTINED_MAX);
  readonly #subjects = new BoundedMap<string, { exists: boolean; endMs: number }>(SUBJECTS_MAX);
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

  /**
   * Decodes the first messages, at least one. A failure is part of the result.
   * @throws {UnavailableError} under overload.
   */
  async decode(
    messages: readonly Content[],
    { signal, ...client }: SchemaScope & { signal: AbortSignal },
  ): Promise<Decoded[]> {
    const { topic } = client;
    const jobs = new Map<string, Job[]>();
    const batch = messages.slice(0, BATCH_INPUTS_MAX);
    const hasSubject = {
      key: batch.some((each) => unframe(each, "key")) && await this.#hasSubject(`${topic}-key`),
      value: batch.some((each) => mayBeLong(each, "value") && unframe(each, "value")) &&
        await this.#hasSubject(`${topic}-value`),
    };
    const results = batch.map((message) => {
      const decoded: Decoded = {};
      for (const part of PARTS) {
        const found = unframe(message, part);
        // Otherwise a number would be shown as a record of another topic.
        if (found && (hasSubject[part] || !mayBeLong(message, part))) {
          const result = { schemaId: found.id };
          decoded[part] = result;
          jobs.getOrInsert(`${part} ${found.id}`, []).push({ payload: found.payload, result });
        } else if (found && hasSubject[part] === null) {
          decoded[part] = {
            schemaId: found.id,
            error:
              `the schema registry did not say whether it has ${topic}-${part}: retry, or check the registry and its credentials`,
          };
        }
      }
      return decoded;
    });
    let chars = 0;
    for (const [index, { key, value }] of results.entries()) {
      const isDone = (result?: DecodedPart) =>
        !result || (result.json ?? result.error) !== undefined;
      if (isDone(key) && isDone(value)) continue;
      if (index > 0 && (chars > DECODED_CHARS || signal.aborted)) {
        results.length = index;
        break;
      }
      for (const result of [key, value]) {
        if (isDone(result)) continue;
        // Binary keys often look like schema ids, so keys have their own limits.
        const scope = result === key
          ? { topic: `${topic}/key`, mayHaveWindow: hasSubject.key === true }
          : { topic };
        chars += await this.#decodeFirst(
          jobs.get(`${result === key ? "key" : "value"} ${result!.schemaId}`)!,
          { ...scope, client },
        );
      }
      if (this.#clock.scheduler.isTimeUp) await this.#clock.scheduler.next("request");
    }
    // A key that only resembles a schema id is no failure.
    for (const [index, result] of results.entries()) {
      if (hasSubject.key === false && result.key?.error && mayBeBinaryKey(batch[index]!)) {
        delete result.key;
      }
    }
    return results;
  }

  /**
   * Returns the messages with the JSON in their key or value (`part`) encoded by a schema from the
   * registry. A null key or value stays null.
   *
   * @throws {InvalidSettingError} if the schema is unknown, or the JSON doesn't fit it.
   * @throws {UnavailableError}
   */
  async encode<Message extends Content>(
    messages: readonly Message[],
    { choice, part, ...client }: SchemaScope & { choice: SchemaChoice; part: Part },
  ): Promise<Message[]> {
    const { topic } = client;
    const { messageName, subject = `${topic}-${part}`, version } = choice;
    if (!maySee(client, subject)) throw hiddenSchemaError(`the subject ${subject}`);
    const schema = await this.registry.byVersion({ subject, version }, topic);
    const { id } = schema;
    if (id === null) {
      throw new UnavailableError(`the schema registry returned no id for ${subject}`);
    }
    const encoded = [...messages];
    const left = messages.flatMap((message, index) =>
      message[part] ? { index, payload: message[part] } : []
    );
    for (let bytes = 0; left.length > 0;) {
      const outcomes = await this.#convert(left, {
        operation: "encode",
        mayHaveWindow: part === "key",
        messageName,
        schema,
        id,
        topic,
      });
      for (const [i, { index }] of left.splice(0, outcomes.length).entries()) {
        const outcome = outcomes[i]!;
        const which = messages.length > 1 ? ` of message ${index + 1}` : "";
        if (typeof outcome !== "string") {
          throw new (outcome.isSchemaFault ? InvalidSettingError : SchemaMismatchError)(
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

  /**
   * Encodes a JSON key with the schema that the key of the message `like` uses. Without `like`, it
   * uses the latest schema of the registry subject `TOPIC-key`. Returns `null` if there is no such
   * schema.
   *
   * @throws {InvalidSettingError | UnavailableError} as {@link encode} does.
   */
  async encodeKey(
    json: string,
    { like, ...client }: SchemaScope & { like?: Content },
  ): Promise<Uint8Array | null> {
    const { topic } = client;
    const text = new TextEncoder().encode(json);
    const hasSubject = await this.#hasSubject(`${topic}-key`);
    if (like === undefined) {
      if (!hasSubject) return null;
      const options = { choice: { version: "latest" }, part: "key", topic } as const;
      return (await this.encode([{ key: text, value: null, headers: [] }], options))[0]!.key;
    }
    const found = unframe(like, "key");
    if (found === null) return null;
    const scope = { id: found.id, topic: `${topic}/key` };
    const [outcome] = await this.#convert([{ payload: text }], {
      ...scope,
      operation: "encode",
      schema: await this.schemaOf(scope.id, client, scope.topic),
      like: found.payload.subarray(0, INDEXES_BYTES).toBase64(),
      mayHaveWindow: hasSubject !== false,
    });
    if (typeof outcome !== "string") throw new InvalidSettingError(outcome!.error);
    return keyLike(like, Uint8Array.fromBase64(outcome));
  }

  /**
   * Returns a schema that the client may see. ⛔ A client can put any id into a message, and its
   * JSON would reveal the schema.
   *
   * @param account Whose allowance of failed lookups is used.
   * @throws {ForbiddenError | InvalidSettingError | UnavailableError}
   */
  async schemaOf(
    id: string,
    client: SchemaScope,
    account: string = client.topic,
  ): Promise<RegisteredSchema> {
    const schema = await this.registry.byId(id, account);
    if (client.mayRead === undefined) return schema;
    const subjects = await this.registry.subjectsOf(id, account);
    if (subjects.some((subject) => maySee(client, subject))) return schema;
    throw hiddenSchemaError(`schema ${id}`);
  }

  /** While the registry is unavailable, the last answer stays. Without one, it returns `null`. */
  async #hasSubject(subject: string): Promise<boolean | null> {
    const cached = this.#subjects.get(subject);
    if (cached && this.#clock.nowMs() < cached.endMs) return cached.exists;
    let exists = true;
    try {
      await this.registry.byVersion({ subject, version: "latest" }, `${subject}/subject`);
    } catch (error) {
      if (error instanceof UnavailableError) return cached?.exists ?? null;
      exists = false;
    }
    this.#subjects.renew(subject, { exists, endMs: this.#clock.nowMs() + SUBJECT_MS });
    return exists;
  }

  /**
   * Completes and removes the first jobs of one schema, at least one. Returns the length of their
   * JSON.
   */
  async #decodeFirst(
    jobs: Job[],
    { client, ...scope }: Pick<Conversion, "mayHaveWindow" | "topic"> & { client: SchemaScope },
  ): Promise<number> {
    const id = jobs[0]!.result.schemaId;
    const outcomes = await this.schemaOf(id, client, scope.topic)
      .then((schema) => this.#convert(jobs, { operation: "decode", schema, id, ...scope }))
      .catch((error) => {
        if (error instanceof BusyError) throw error;
        return new Array<Outcome>(jobs.length).fill({ error: errorMessage(error) });
      });
    let chars = 0;
    for (const [i, { result }] of jobs.splice(0, outcomes.length).entries()) {
      const outcome = outcomes[i]!;
      if (typeof outcome === "string") {
        result.json = outcome.toWellFormed();
        chars += result.json.length;
      } else result.error = `${outcome.error}`.toWellFormed();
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
    all: readonly Uint8Array[],
    conversion: Conversion,
  ): Promise<Outcome[]> {
    const { id, topic, ...request } = conversion;
    const key = `${request.operation} ${topic} ${id}`;
    const earlier = this.#quarantined.get(key);
    const quarantine = earlier && this.#clock.nowMs() < earlier.endMs ? earlier : new Quarantine();
    const inputs = quarantine.admit(all);
    if (inputs.length === 0) return [{ error: quarantine.reason, isSchemaFault: true }];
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
      const reason = `a conversion with this schema failed: ${errorMessage(cause)}`;
      quarantine.onCrash(inputs, { nowMs: this.#clock.nowMs(), reason });
      this.#quarantined.renew(key, quarantine);
      return await this.#run(inputs.slice(0, 1), conversion);
    }
  }
}

/** `TOPIC-key`, `TOPIC-value` and `TOPIC-RECORD` belong to the topic. `RECORD` counts as one. */
function maySee({ mayRead, topic }: SchemaScope, subject: string): boolean {
  const owner = subject.replace(/^:[^:]*:/, "").replace(/-[^-]*$/, "");
  return mayRead === undefined || owner === topic || mayRead(owner);
}

function hiddenSchemaError(what: string): ForbiddenError {
  return new ForbiddenError(
    "topic",
    `${what} belongs to no topic that you may read: a superuser can grant read on the topic ` +
      "of its subject. For a subject such as shop.Order, grant it on a topic of that name",
  );
}
