/**
 * Validates and encodes the commands of the text protocol, and decodes their responses.
 *
 * @module
 */

import type { Clock } from "../../world/clock.ts";
import { InvalidRequestError, invalidTopicError } from "../common/mod.ts";
import { type Command, COMMANDS, isTopicName, splitPartition } from "../../wire/mod.ts";
import type { Dispatcher } from "./dispatcher.ts";
import { errorFrom, type ResponseReader, unexpectedResponseError } from "./response_values.ts";

/** Maximum number of separator spaces in a request. */
const SPACES_BYTES_MAX = 2;

/** The replacement for each text command behind an HTTP proxy. */
const HTTP_ALTERNATIVES: Readonly<Partial<Record<Command, string>>> = {
  REGISTER: "createTopic() (CLI: topics create)",
  PUT: "produce()",
  GET: "tail() with a group (CLI: tail --group)",
  STATE: "offsets() (CLI: topics describe)",
  METRICS: "GET /metrics (CLI: metrics --all)",
};

interface RequestOptions<T> {
  /** The message of a `PUT`. */
  payload?: Uint8Array | string;
  /** Arguments after the command and the topic. Default: none. */
  argument?: string;
  read: ResponseReader<T>;
}

/** Dependencies of {@link TextCommands}. */
export interface TextCommandsDeps {
  readonly clock: Clock;
  readonly dispatcher: Dispatcher;
  readonly timeoutMs: number;
  readonly maxFrameBytes: number;
  /** Aborts when the client closes. */
  readonly closed: AbortSignal;
  /** Returns the client's address if it is a URL, which serves no text commands. */
  readonly httpAddress: () => string | null;
}

/** Sends the text commands of one client. */
export class TextCommands {
  readonly #deps: TextCommandsDeps;

  constructor(deps: TextCommandsDeps) {
    this.#deps = deps;
  }

  send<T>(command: Command, topic: string, options: RequestOptions<T>): Promise<T> {
    const { argument = "", payload, read } = options;
    const rejection = this.#rejectionOf(command, topic, Buffer.byteLength(payload ?? ""));
    if (rejection !== null) return Promise.reject(rejection);
    return new Promise<T>((resolve, reject) => {
      this.#deps.dispatcher.submit({
        command,
        topic,
        deadlineMs: this.#deps.clock.nowMs() + this.#deps.timeoutMs,
        settled: false,
        rejection: null,
        rejectionCount: 0,
        write: (writer) =>
          payload !== undefined
            ? writer.addPut(topic, payload)
            : writer.addTextFrame([command, topic, argument].filter(Boolean).join(" ")),
        onResponse: (response) => {
          if (response.kind === "error") return reject(errorFrom(response.message));
          const result = read(response);
          if (result === null) throw unexpectedResponseError(command, response);
          resolve(result.value);
        },
        fail: reject,
      });
    });
  }

  #rejectionOf(command: Command, topic: string, bodyBytes: number): Error | null {
    if (this.#deps.closed.aborted) return this.#deps.closed.reason;
    if (this.#deps.httpAddress() !== null) {
      return new InvalidRequestError(
        `${command} is a text command, but ${this.#deps.httpAddress()} is an HTTP address. ` +
          `Connect to a node's HOST:PORT, or use ${HTTP_ALTERNATIVES[command]}.`,
      );
    }
    const { hasTopic, isWholeTopic } = COMMANDS[command];
    const isValidName = isWholeTopic ? isTopicName(topic) : splitPartition(topic) !== null;
    if (hasTopic && !isValidName) return invalidTopicError(topic);
    const frameBytes = command.length + topic.length + bodyBytes + SPACES_BYTES_MAX;
    if (frameBytes <= this.#deps.maxFrameBytes) return null;
    return new InvalidRequestError(
      `A message of ${bodyBytes} bytes needs a request of ${frameBytes} bytes, but ` +
        `the limit is ${this.#deps.maxFrameBytes} bytes. Split it into smaller messages.`,
    );
  }
}
