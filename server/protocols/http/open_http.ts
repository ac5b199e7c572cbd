/**
 * Makes the sessions of HTTP clients.
 *
 * @module
 */

import type { Crc32c } from "../../../storage/mod.ts";
import type { Broker } from "../../broker/mod.ts";
import type { ConsoleFiles } from "../../common/mod.ts";
import type { DecompressionBudget } from "../../records/mod.ts";
import type { OpenSession } from "../mod.ts";
import { HttpSession } from "./http_session.ts";
import type { NodeNames } from "./request_guard.ts";

/** What the sessions need. */
export interface HttpParts {
  readonly crc32c: Crc32c;
  /** Largest request that holds messages, bytes. */
  readonly maxFrameBytes: number;
  /** Whether the connections are encrypted. */
  readonly isEncrypted: boolean;
  readonly unpacking: DecompressionBudget;
  /** Returns the files of the web console; `null`: there is none. */
  readonly loadConsole: (() => Promise<ConsoleFiles>) | null;
  /** The node's own reports, for those that have no user. */
  readonly reports: () => Pick<Broker, "metrics" | "notReadyReason">;
  /** Whether `/metrics` needs no login. */
  readonly hasPublicMetrics: boolean;
  readonly names: () => NodeNames;
}

/** Returns the function that makes a session for each client. */
export function openHttp(parts: HttpParts): OpenSession {
  let server: ReturnType<typeof load> | null = null;
  let sessions = 0;
  return (client) => {
    return new HttpSession(client, { load: () => server ??= load(parts), number: sessions++ });
  };
}

/** Its libraries take 20 MB and a tenth of a second to load, so nodes without HTTP clients don't. */
async function load(parts: HttpParts) {
  const { HttpServer } = await import("./http_server.ts");
  return new HttpServer(parts);
}
