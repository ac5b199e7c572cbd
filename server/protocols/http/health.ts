/**
 * Tells orchestrators how the node is.
 *
 * @module
 */

import type { HttpParts } from "./open_http.ts";
import { type App, newApp } from "./routes.ts";

/** Makes the routes. They are not in the OpenAPI document, since they are no part of the API. */
export function healthRoutes({ reports }: HttpParts): App {
  const app = newApp();
  app.get("/live", (context) => context.text("live\n"));
  app.get("/ready", (context) => {
    const reason = reports().notReadyReason();
    return context.text(`${reason ?? "ready"}\n`, reason === null ? 200 : 503);
  });
  return app;
}
