/**
 * Makes the sessions of text clients.
 *
 * @module
 */

import { IDLE_BUFFER_BYTES, TopicNames } from "../../../client/wire/mod.ts";
import { assert } from "../../../world/mod.ts";
import { IDLE_SESSION_BYTES_MAX, type OpenSession } from "../mod.ts";
import { ClientSession } from "./client_session.ts";
import { PutParser } from "./put_parser.ts";

assert(IDLE_BUFFER_BYTES <= IDLE_SESSION_BYTES_MAX, "an idle session holds a read buffer");

/** What the sessions need. */
export interface TextParts {
  maxFrameBytes: number;
}

/** Returns the function that makes a session for each client. */
export function openText(parts: TextParts): OpenSession {
  const topics = new TopicNames();
  const puts = new PutParser({ ...parts, topics });
  let sessions = 0;
  return ({ connection, ...client }) =>
    new ClientSession(connection, { ...client, ...parts, topics, puts, number: sessions++ });
}
