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

/**
 * Loads the HTTP server's code. Its libraries cost 20 MB, and block the event loop for up to 0.3 s
 * of CPU time.
 */
export function loadHttpCode(): Promise<typeof import("./http_server.ts")> {
  return import("./http_server.ts");
}

async function load(deps: HttpDeps) {
  const { HttpServer } = await loadHttpCode();
  return new HttpServer(deps);
}
