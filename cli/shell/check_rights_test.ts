import assert from "node:assert/strict";
import { mock } from "node:test";
import { checkCluster } from "./check.ts";
import type { Output } from "../common/terminal.ts";
import { WalrusClient } from "../../client/mod.ts";
import { until } from "../../tests/cluster/load.ts";
import { LONG_TIMEOUT } from "../../tests/helpers/client/mod.ts";
import { fake } from "../../tests/helpers/fake.ts";
import { startTestNode } from "../../tests/helpers/test_node.ts";
import { ClusterReports } from "../../server/broker/cluster_reports.ts";
import { Topology } from "../../server/cluster/placement/mod.ts";
import { ConsumerReports } from "../../server/features/lag/consumer_reports.ts";
import type { DamagedSegment } from "../../server/features/salvage/mod.ts";
import { UNKNOWN_LOSS } from "../../server/features/salvage/damage_report.ts";
import type { TransactionsReport } from "../../server/features/transactions/mod.ts";
import type { MetadataState, SegmentInfo } from "../../server/metadata/mod.ts";
import type { Cluster, Damage } from "../../server/protocols/http/api.ts";
import type { NodeReport } from "../../server/reports/node_report_schema.ts";
import type { NodeStatus } from "../../server/reports/node_status.ts";
import { type ClusterOverview, overviewReport } from "../../server/reports/overview_report.ts";

/** Every name that the monitor may not see contains this word. */
const SECRET = "payroll";
const NAMES = { topic: SECRET, queue: `${SECRET}-queue` };
const ERROR = `failed to read ${SECRET}/0`;
const REPORTS = ["cluster", "node", "nodes", "nodes/1", "damage", "transactions", "metrics"]
  .concat("topics", "queues", "groups").map((path) => `/v1/${path}`).concat("/metrics", "/ready");

/** What a node finds, before its reports are filtered for the caller. */
interface Findings {
  readonly status?: Partial<NodeStatus>;
  readonly node?: Partial<NodeReport>;
  readonly overview?: Partial<ClusterOverview>;
  /** The open segment of the topic, in the cluster of {@link PLACES}. */
  readonly segment?: Partial<SegmentInfo>;
  readonly transaction?: Partial<TransactionsReport[number]>;
}

/** The zone and host of nodes 1 to 9. */
const PLACES = ["a1", "a1", "a2", "b3", "b3", "b4", "c5", "c6", "c7"]
  .map((machine, index) => ({ id: index + 1, zone: machine[0]!, machine }));

function damage(more: Partial<DamagedSegment>): Findings {
  const place = { topic: SECRET, partition: 0, segment: 0, groups: [SECRET] };
  return {
    status: { damage: [{ ...UNKNOWN_LOSS, ...place, state: "lost", problem: null, ...more }] },
  };
}

function backup(more: Partial<NonNullable<NodeStatus["bucket"]>>): Findings {
  const bucket = fake<NonNullable<NodeStatus["bucket"]>>({
    url: "s3://b",
    prefix: "p",
    problem: null,
    warnings: [],
    unseenNodes: [],
    isCopy: false,
    isLagKnown: true,
    backupLagMs: 0,
    lagThresholdMs: 1,
    restorePointMs: 1,
    pendingBytes: 0,
    error: null,
    sweepError: null,
    damage: null,
    silent: [],
    missing: [],
    isVerified: true,
    unverifiedMs: 0,
    ...more,
  });
  return { status: { bucket } };
}

function queue(more: Partial<NodeStatus["queues"][number]>): Findings {
  const row = fake<NodeStatus["queues"][number]>({
    ...NAMES,
    isFull: false,
    problem: null,
    ...more,
  });
  return { status: { queues: [row] } };
}

function mirror(kind: NodeStatus["mirrors"][number]["problems"][number]["kind"]): Findings {
  const problems = [{ kind, text: ERROR, advice: ERROR, names: [SECRET], forMs: 60_000 }];
  return {
    status: { mirrors: [{ name: "m", isPaused: false, lagMs: 0, lagRecords: 0, problems }] },
  };
}

function limit(by: { user: string } | { group: string } | { topic: string }): Findings {
  const use = {
    by,
    used: 9,
    max: 10,
    what: "things",
    advice: "Wait",
    severity: "warning",
  } as const;
  return { status: { limits: [fake<NodeStatus["limits"][number]>(use)] } };
}

function transaction(more: Findings["transaction"]): Findings {
  const partition = `${SECRET}/0`;
  const open = { producerId: "1", openMs: 60_000, lastStableOffset: 0 };
  return {
    status: { openTransactions: [{ ...open, partition, transaction: "1", heldMessages: 1 }] },
    transaction: {
      ...open,
      transactionalId: SECRET,
      owner: SECRET,
      timeoutMs: 90_000,
      state: "open",
      partitions: [partition],
      groups: [SECRET],
      waiting: [{ ...open, partition, messageCount: 1, groups: [SECRET], queues: [SECRET] }],
      ...more,
    },
  };
}

const ACCESS = { publicPrincipals: [], oldPasswords: 0, oldPasswordUsers: [] };
const FAILING_JOB = fake<NodeStatus["jobs"][number]>({
  name: "retention",
  state: "failing",
  successes: 0,
  failures: 1,
  lastSuccessMs: null,
  lastErrorMs: 1,
  lastError: ERROR,
  problem: { severity: "warning", impact: "", advice: "", forMs: 1, subjects: 1, error: ERROR },
});

/** One entry for each source of `problemsOf()`, and for each severity of a hidden row. */
const KINDS: Record<string, Findings> = {
  "failed storage": { status: { storageFailure: "input/output error" } },
  "a full disk": { status: { isDiskFull: true } },
  "a read error": { status: { hasRecentReadError: true } },
  "no Raft leader": { node: { raftRole: "voter" } },
  "a node that is down": { node: { isLive: false } },
  "a node that is being removed": { node: { isDraining: true } },
  "a node without a status": { node: { id: 2 } },
  "an impaired node": { status: { impaired: [{ node: 1, reason: "slow disk" }] } },
  "a node that yields leadership": { status: { yieldReason: "slow disk" } },
  "a stopping node": { status: { isStopping: true } },
  "a node that catches up": { status: { laggingNodes: [{ id: 1, partitionCount: 1 }] } },
  "a saturated node": { status: { saturatedMs: 60_000 } },
  "an expired certificate": { status: { certificateLeftMs: -1 } },
  "a failing job": { status: { jobs: [FAILING_JOB] } },
  "an upgrade that is not finalized": { overview: { metadataVersion: 6 } },
  "a setting in conflict": {
    overview: { settingConflicts: [{ name: "x", value: "1", isDynamic: true, nodes: [] }] },
  },
  "an old password": {
    status: { access: { ...ACCESS, oldPasswords: 1, oldPasswordUsers: [SECRET] } },
  },
  "lost logins": {
    status: {
      access: {
        ...ACCESS,
        hasOnlyExternalLogins: true,
        loginSources: [{ sources: "", nodes: [1] }],
      },
    },
  },
  "moving segments": {
    status: { rebalance: fake({ planned: 1, running: 1, misplacedSegments: 1, imbalance: 0 }) },
  },
  "a limit of a user": limit({ user: SECRET }),
  "a limit of a group": limit({ group: SECRET }),
  "a limit of a topic": limit({ topic: SECRET }),
  "under-replicated segments": { segment: { replicas: [1, 4] } },
  "replicas in one zone": { segment: { replicas: [7, 8, 9] } },
  "replicas on one host": { segment: { replicas: [1, 2, 4, 6, 7] } },
  "an offline partition": { segment: { isSealing: true } },
  "possible data loss": { segment: { mayHaveLost: true } },
  "a hole": { segment: { replicas: [], stored: null } },
  "a restore": { segment: { isTruncatedByRestore: true } },
  "lost messages": damage({}),
  "an unreadable segment": damage({ state: "examining", isUnreadable: true, problem: ERROR }),
  "a salvage in progress": damage({ state: "salvaging" }),
  "a failing salvage": damage({ state: "salvaging", problem: ERROR }),
  "a topic without a backup": backup({}),
  "a lagging backup": backup({ backupLagMs: 2, error: ERROR }),
  "an unknown backup lag": backup({ isLagKnown: false }),
  "a corrupt restore point": backup({ damage: ERROR }),
  "missing objects": backup({ missing: [`segments/${SECRET}/0`] }),
  "partitions that the backup lacks": backup({ silent: [`${SECRET}/0`] }),
  "offloaded segments without a bucket": {
    status: {
      tieredStorage: {
        hasBucket: false,
        restorePoint: "none",
        inOtherPrefixes: {},
        offloadedSegments: 1,
        offloadedBytes: 1,
        rehydratingSegments: 0,
      },
    },
  },
  "a stopped mirror": mirror("stopped"),
  "a diverged mirror": mirror("diverged"),
  "a failing mirror": mirror("failing"),
  "a waiting mirror": mirror("waiting"),
  "blocked compaction": {
    status: { compaction: { waiting: [{ partition: SECRET, reason: ERROR }], keyless: [] } },
  },
  "messages without a key": {
    status: { compaction: { waiting: [], keyless: [{ partition: SECRET, messages: 1 }] } },
  },
  "a blocked queue": queue({ problem: ERROR }),
  "a full queue": queue({ isFull: true }),
  "lost jobs": queue({ unacceptedLost: 1 }),
  "lost jobs before the upgrade": {
    ...queue({ unacceptedLost: 1 }),
    overview: { metadataVersion: 6 },
  },
  "an old transaction": transaction({}),
  "a transaction that can't commit": transaction({ state: "committing" }),
  "a hanging transaction": transaction({ state: "hanging", transactionalId: null }),
};

/** Makes every node of this process report `findings()`, below the layer that checks ACLs. */
function injectFindings(findings: () => Findings, state: () => MetadataState): Disposable {
  const { nodes, overview, status } = ClusterReports.prototype;
  mock.method(ClusterReports.prototype, "status", async function (this: ClusterReports) {
    return { ...await status.call(this), ...findings().status };
  });
  mock.method(ClusterReports.prototype, "nodes", async function (this: ClusterReports) {
    return (await nodes.call(this)).map((node) => ({ ...node, ...findings().node }));
  });
  mock.method(ConsumerReports.prototype, "openTransactions", () => {
    const { transaction } = findings();
    return Promise.resolve(transaction ? [transaction] : []);
  });
  mock.method(
    ClusterReports.prototype,
    "overview",
    async function (this: ClusterReports, isVisible: (topic: string) => boolean) {
      const { segment } = findings();
      if (segment) return await overviewWith(segment, { state: state(), isVisible });
      return { ...await overview.call(this, isVisible), ...findings().overview };
    },
  );
  return { [Symbol.dispose]: () => mock.restoreAll() };
}

function overviewWith(
  segment: Partial<SegmentInfo>,
  { isVisible, state }: { state: MetadataState; isVisible: (topic: string) => boolean },
): Promise<ClusterOverview> {
  const partition = state.topics.get(SECRET)!.partitions[0]!;
  const segments = [{ ...partition.segments[0]!, replicas: [1, 4, 7], ...segment }];
  const partitions = new Map([[partition.name, { ...partition, segments }]]);
  const nodes = new Map(PLACES.map((place) => [place.id, { ...state.nodes.get(1)!, ...place }]));
  return overviewReport(
    fake<MetadataState>({ ...state, nodes, partitions }),
    {
      isVisible,
      isLive: () => true,
      isLost: () => false,
      topology: () => new Topology(PLACES),
      underReplication: () => ({ replicas }) => replicas.length === 2,
      maybeYield: () => undefined,
    },
  );
}

/** Runs `check` and every report. Returns the verdicts, and all text that the user gets. */
async function viewOf(address: string, user: string): Promise<{ verdict: object; text: string }> {
  await using client = await WalrusClient.connect(address, {
    ...LONG_TIMEOUT,
    user,
    password: user,
  });
  const texts: string[] = [];
  const output = fake<Output>({ out: (text) => texts.push(text), paint: (_, text) => text });
  const options = { endMs: 0, listsJobs: true, output, signal: AbortSignal.abort() };
  const exitCode = await checkCluster(client, options);
  const statuses: number[] = [];
  for (const path of REPORTS) {
    const headers = { authorization: `Basic ${btoa(`${user}:${user}`)}` };
    const response = await fetch(`http://${address}${path}`, { headers });
    statuses.push(response.status);
    texts.push(await response.text());
  }
  const { partitionCount, problems, segmentCount, topicCount } = await client.http<Cluster>(
    "GET /v1/cluster",
  );
  const totals = [topicCount, partitionCount, segmentCount];
  const { hiddenCount = 0, segments } = await client.http<Damage>("GET /v1/damage");
  const severities = problems.map(({ isPending, severity }) => isPending ? "pending" : severity);
  const verdict = {
    exitCode,
    statuses,
    severities,
    totals,
    damaged: segments.length + hiddenCount,
  };
  return { verdict, text: texts.join("\n") };
}

Deno.test("A user who may only describe the cluster gets each verdict, but no name", async (t) => {
  let findings: Findings = {};
  using _ = injectFindings(() => findings, () => node.node.inspect().metadata);
  await using node = await startTestNode({ replicationFactor: 3 });
  const { users } = node.node.broker;
  for (const [name, operation] of [["admin", "alter"], ["monitor", "describe"]] as const) {
    await users.alterAcls(name, {
      add: [{ resource: "cluster", operation, name: "", isPrefix: false }],
    });
    await users.put(name, { password: name });
  }
  const login = { user: "admin", password: "admin" };
  await using admin = await WalrusClient.connect(node.address, { ...LONG_TIMEOUT, ...login });
  await admin.createTopic(SECRET, { settings: { "backup.enable": false } });
  await admin.queue(NAMES.topic, NAMES.queue).create();
  const problems = async () => (await admin.http<Cluster>("GET /v1/cluster")).problems;
  const usual = (await problems()).map(({ text }) => text);
  const compare = async () => {
    const [whole, seen] = [
      await viewOf(node.address, "admin"),
      await viewOf(node.address, "monitor"),
    ];
    assert.deepEqual(seen.verdict, whole.verdict);
    assert.match(whole.text, RegExp(SECRET));
    assert.equal(seen.text.match(`.{0,80}${SECRET}`)?.[0], undefined);
  };
  for (const [name, kind] of Object.entries(KINDS)) {
    await t.step(name, async () => {
      findings = kind;
      assert.ok((await problems()).some(({ text }) => !usual.includes(text)), "it is a problem");
      await compare();
    });
  }
  findings = {};
  await t.step("problems that the node finds by itself", async () => {
    await admin.produce(SECRET, ["a", "b"]);
    await admin.queue(NAMES.topic, NAMES.queue).counts();
    await admin.http(`POST /v1/topics/${SECRET}/trim`, { offset: 2 });
    await admin.http("PUT /v1/cluster/expected-nodes", { count: 3 });
    await until(
      "lost jobs and under-replicated segments are found",
      async () => /under-replicated.*has lost/.test(JSON.stringify(await problems())),
    );
    await compare();
  });
});
