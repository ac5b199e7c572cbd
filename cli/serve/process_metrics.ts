/**
 * Metrics of the process and its TLS certificate, which the node itself has no access to.
 *
 * @module
 */

import process from "node:process";
import { counter, defineMetrics, gauge, type Metrics } from "../../server/metrics/mod.ts";

/**
 * Defines the metrics. `certificateExpiryMs` returns milliseconds since the Unix epoch, or `null`
 * without TLS.
 */
export function processMetrics(certificateExpiryMs: () => number | null): Metrics {
  return [defineMetrics({
    // Standard Prometheus names, so that generic dashboards work.
    process_resident_memory_bytes: gauge("Resident memory size.", () => Deno.memoryUsage().rss),
    process_start_time_seconds: gauge(
      "Start time of the process, as Unix time.",
      () => performance.timeOrigin / 1000,
    ),
    process_cpu_seconds_total: counter("User and system CPU time of all threads.", () => {
      const { system, user } = process.cpuUsage();
      return (user + system) / 1e6;
    }),
    walrus_tls_certificate_expiry_timestamp_seconds: gauge(
      "Earliest expiry in the TLS certificate's chain, as Unix time. Present only if TLS is enabled.",
      () => {
        const endMs = certificateExpiryMs();
        return endMs && endMs / 1000;
      },
    ),
  })];
}
