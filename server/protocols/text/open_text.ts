/**
 * The session factory for the text protocol.
 *
 * @module
 */

import { IDLE_BUFFER_BYTES, TopicNames } from "../../../wire/mod.ts";
import { assert } from "../../../world/mod.ts";
import { IDLE_SESSION_BYTES_MAX, type OpenSession } from "../mod.ts";
import { ClientSession } from "./client_session.ts";
import { ReadAhead } from "./read_ahead.ts";

assert(IDLE_BUFFER_BYTES <= IDLE_SESSION_BYTES_MAX, "the read buffer fits the idle session limit");

/** Configuration of text protocol sessions. */
export interface TextDeps {
  maxFrameBytes: number;
}

/** Returns a factory for text protocol sessions. */
export function openText(deps: TextDeps): OpenSession {
  const topics = new TopicNames();
  const readAhead = new ReadAhead();
  let sessions = 0;
  return ({ connection, ...client }) =>
    new ClientSession(connection, { ...client, ...deps, topics, readAhead, number: sessions++ });
}
