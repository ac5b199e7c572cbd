/**
 * Liveness and readiness probes.
 *
 * @module
 */

import type { HttpDeps } from "../common/http_deps.ts";
import { type App, newApp } from "../common/routes.ts";

/** Creates the health routes. They are not part of the API, so the OpenAPI document omits them. */
export function healthRoutes({ reports }: HttpDeps): App {
  const app = newApp();
  app.get("/live", (context) => context.text("live\n"));
  app.get("/ready", (context) => {
    const reason = reports().notReadyReason();
    return context.text(`${reason ?? "ready"}\n`, reason === null ? 200 : 503);
  });
  return app;
}
