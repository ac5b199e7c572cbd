/**
 * Routes for this node's metrics, in Prometheus text format and in JSON.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import type { Context } from "hono";
import {
  formatMetrics,
  JSON_FORMAT,
  type MetricFormat,
  PROMETHEUS_FORMAT,
} from "../../../metrics/mod.ts";
import type { HttpDeps } from "../common/http_deps.ts";
import { type App, type AppEnv, contentOf, newApp, PROBLEMS, queryOf } from "../common/routes.ts";
import { UNSTABLE } from "../common/schemas.ts";
import { SharedReports } from "../../../common/mod.ts";

/** Metric values by name. A metric with labels is a list of samples. */
export const MetricValues = z.record(
  z.string(),
  z.union([z.number(), z.array(z.looseObject({ value: z.number() }))]),
).openapi("MetricValues");
export type MetricValues = z.infer<typeof MetricValues>;

/**
 * Creates the metric routes. `/metrics` is not part of the API, so the OpenAPI document omits it.
 */
export function metricRoutes({ hasPublicMetrics, reports }: HttpDeps): App {
  const app = newApp();
  const serve = (format: MetricFormat, { isPublic }: { isPublic: boolean }) => {
    let texts: SharedReports | undefined;
    return async (context: Context<AppEnv>) => {
      const { clock } = context.env.session.client;
      const broker = isPublic ? reports() : context.var.access.broker();
      // The output is large with many partitions, so format one at a time and share it among
      // concurrent scrapers.
      const text = await (texts ??= new SharedReports(clock)).request(
        broker,
        async () =>
          await formatMetrics(await broker.metrics(), { format, scheduler: clock.scheduler }),
      );
      return context.body(text, 200, { "content-type": format.contentType });
    };
  };
  app.get("/metrics", serve(PROMETHEUS_FORMAT, { isPublic: hasPublicMetrics }));
  const serveJson = serve(JSON_FORMAT, { isPublic: false });
  app.get("/v1/metrics", (context) => {
    queryOf(context.req); // It takes no parameters.
    return serveJson(context);
  });
  app.openAPIRegistry.registerPath({
    tags: ["Cluster"],
    method: "get",
    path: "/v1/metrics",
    operationId: "getMetrics",
    summary: "Get this node's metrics",
    ...UNSTABLE,
    responses: {
      200: { description: "The samples of `/metrics`", ...contentOf(MetricValues) },
      ...PROBLEMS,
    },
  });
  return app;
}
