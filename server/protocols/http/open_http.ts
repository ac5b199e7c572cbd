/**
 * The session factory for HTTP clients.
 *
 * @module
 */

import type { OpenSession } from "../mod.ts";
import type { HttpDeps } from "./common/http_deps.ts";
import { HttpSession } from "./common/http_session.ts";

/** Returns a factory that creates a session for each client. */
export function openHttp(deps: HttpDeps): OpenSession {
  let server: ReturnType<typeof load> | null = null;
  let sessions = 0;
  return (client) => {
    return new HttpSession(client, { load: () => server ??= load(deps), number: sessions++ });
  };
}

/** Loads the HTTP server lazily, because its libraries cost 20 MB and 100 ms. */
async function load(deps: HttpDeps) {
  const { HttpServer } = await import("./http_server.ts");
  return new HttpServer(deps);
}
