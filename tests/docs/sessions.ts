/**
 * Lists the pages whose commands are run by tests. The pages of one session run in one shell, in
 * order. A session starts with the pages that its last page names as prerequisites.
 *
 * @module
 */

/** Pages that run in one shell. */
export interface Session {
  readonly pages: readonly string[];
  /** Programs that must be installed. If one is missing, the test is skipped. */
  readonly needs?: readonly string[];
}

const LOCAL_CLUSTER = "docs/operating/local-cluster.md";

/** Sessions in which `walrus` is the single executable. `docs_test.ts` runs them. */
export const SESSIONS: readonly Session[] = [
  // Front pages
  { pages: ["README.md"] },
  { pages: ["CONTRIBUTING.md"] },
  { pages: ["docs/start.md"], needs: ["kcat", "curl"] },
  // Operating
  {
    pages: [
      LOCAL_CLUSTER,
      "docs/operating/scaling.md",
      "docs/operating/secrets.md",
      "docs/operating/upgrade.md",
      "docs/operating/offline-copies.md",
      "docs/operating/retention.md",
      "docs/operating/compaction.md",
    ],
  },
  {
    pages: [
      "docs/operating/security.md",
      "docs/operating/authorization.md",
      "docs/operating/buckets.md",
    ],
    needs: ["openssl"],
  },
  { pages: ["docs/operating/erasure.md"], needs: ["curl"] },
  { pages: [LOCAL_CLUSTER, "docs/operating/on-call.md"] },
  // Runbooks
  {
    pages: [
      LOCAL_CLUSTER,
      "docs/operating/monitoring.md",
      "docs/operating/background-jobs.md",
      "docs/operating/runbooks/high-produce-latency.md",
      "docs/operating/runbooks/consumer-lag-growing.md",
      "docs/operating/runbooks/long-running-transaction.md",
      "docs/operating/runbooks/queue-backlog.md",
      "docs/operating/runbooks/disk-full.md",
      "docs/operating/runbooks/node-down.md",
      "docs/operating/runbooks/corrupt-data.md",
      "docs/operating/runbooks/lost-messages.md",
      "docs/operating/runbooks/replace-node.md",
    ],
  },
  // Reference
  { pages: ["docs/reference/text-protocol-clients.md"] },
  // Internals
  { pages: ["docs/internals/extending.md"] },
  { pages: ["docs/internals/simulation.md"] },
];

/** Sessions that run `walrus` from source. `guides_test.ts` runs them. */
export const GUIDE_SESSIONS: readonly Session[] = [
  { pages: ["docs/guides/http.md"], needs: ["curl"] },
  { pages: ["docs/guides/http-transactions.md"], needs: ["curl"] },
  { pages: ["docs/guides/key-lookups.md"], needs: ["curl"] },
  { pages: ["docs/guides/queues.md"], needs: ["curl"] },
  { pages: ["docs/guides/manage-queues.md"], needs: ["curl"] },
  { pages: ["docs/guides/load-and-export.md"] },
  { pages: ["docs/guides/typescript-client.md"] },
  { pages: ["docs/guides/embedding.md"] },
  { pages: ["docs/guides/migrate-from-kafka.md"] },
  { pages: ["docs/guides/standby-cluster.md"] },
  { pages: ["docs/guides/http-workers.md"], needs: ["curl", "python3", "go"] },
];

/** Pages that need Kafka's clients and tools. `quickstart_test.ts` runs them. */
export const KAFKA_PAGES: readonly string[] = [
  "docs/guides/clients.md",
  "docs/guides/exactly-once.md",
  "docs/guides/connect.md",
  "docs/guides/streams.md",
  "docs/guides/schema-registry.md",
];
