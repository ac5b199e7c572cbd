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
      "docs/operating/restart.md",
      "docs/operating/upgrade.md",
      "docs/operating/scaling.md",
      "docs/operating/systemd.md",
      "docs/operating/security.md",
      "docs/operating/restore.md",
    ],
    needs: ["openssl"],
  },
  { pages: ["docs/operating/authorization.md", "docs/operating/backup.md"], needs: ["openssl"] },
  { pages: ["docs/operating/retention.md"], needs: ["curl"] },
  { pages: [LOCAL_CLUSTER, "docs/operating/on-call.md"] },
  // The last two runbooks damage the cluster.
  {
    pages: [
      LOCAL_CLUSTER,
      "docs/operating/monitoring.md",
      ...["nodes", "load", "consumers", "queues", "disks", "recovery"]
        .map((name) => `docs/operating/runbooks/${name}.md`),
    ],
  },
  { pages: ["docs/reference/text-protocol.md"] },
  { pages: ["docs/internals/development.md"] },
  { pages: ["docs/internals/testing.md"] },
];

/** Sessions that run `walrus` from source. `guides_test.ts` runs them. */
export const GUIDE_SESSIONS: readonly Session[] = [
  { pages: ["docs/guides/http.md"], needs: ["curl"] },
  { pages: ["docs/guides/lookups.md"], needs: ["curl"] },
  { pages: ["docs/guides/queues.md"], needs: ["curl"] },
  { pages: ["docs/guides/workers.md"], needs: ["curl", "python3"] },
  { pages: ["docs/guides/load-and-export.md"] },
  { pages: ["docs/guides/typescript-client.md"] },
  { pages: ["docs/guides/embedding.md"] },
  { pages: ["docs/guides/migrate-from-kafka.md"] },
];

/** Pages that need Kafka's clients and tools. `quickstart_test.ts` runs them. */
export const KAFKA_PAGES: readonly string[] = [
  "docs/guides/clients.md",
  "docs/guides/kafka-ecosystem.md",
];
