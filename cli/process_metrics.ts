/**
 * The metrics that only the program knows: those of its process, and of its certificate.
 *
 * @module
 */

import process from "node:process";
import { counter, defineMetrics, gauge, type Metrics } from "../server/metrics/mod.ts";

/** Declares them. `certificateExpiryMs`: when the certificate expires, milliseconds since 1970; `null` without TLS. */
export function processMetrics(certificateExpiryMs: () => number | null): Metrics {
  return [defineMetrics({
    // Standard names, which dashboards for any program know.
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
      "Expiry of the TLS certificate, as Unix time. Only with TLS.",
      () => {
        const endMs = certificateExpiryMs();
        return endMs && endMs / 1000;
      },
    ),
  })];
}
