/**
 * A mirror on one node: its client of the source, its copier and, on the Raft leader, the periodic
 * syncs.
 *
 * @module
 */

import type { MirrorInfo, MirrorSpec } from "../../metadata/mod.ts";
import { addressOf, commandOf, copiesOf, listing, type MirrorContext } from "./context.ts";
import { Copier } from "./copier.ts";
import type { MirrorProblem, Promotion, PromotionRequest, SkippedTopic } from "./mirror_api.ts";
import { type NodeProblem, type NodeProgress, progressOf } from "./progress.ts";
import type { Source } from "./source.ts";
import { TopicSync } from "./topic_sync.ts";
import { BoundedMap, SerialTasks } from "../../common/mod.ts";
import { GROUP_FINDINGS, type GroupFinding, GroupSync } from "./group_sync.ts";
import { findDivergence } from "./divergence.ts";
import { UnverifiedCommits } from "./unverified_commits.ts";
import { Promoter } from "./promotion.ts";
import type { MirrorNodes } from "./mirror_nodes.ts";
import type { MirrorSession } from "./mirror_session.ts";
import { AclSync } from "./acl_sync.ts";

/**
 * Pauses between the syncs, in milliseconds. A sync that takes long is followed by a longer one.
 */
const SYNC_MS = {
  topics: 2000,
  settings: 10_000,
  groups: 1000,
  acls: 5000,
  promoted: 2000,
} as const;
const PAUSE_PER_SYNC_MS = 4;
/** Maximum length of an advised pattern, in characters. The HTTP API takes no longer one. */
const PATTERN_CHARS_MAX = 4096;
/** Bounds of the refused auto-creations that a status lists. */
const REFUSALS = { namesMax: 100, reportedMs: 3_600_000 } as const;

/** The findings about groups that a status reports. The others matter only in a promotion. */
const GROUP_PROBLEMS: Partial<Record<GroupFinding, Omit<MirrorProblem, "names" | "text">>> = {
  missing: { kind: "failing", advice: "It is retried. Don't move these groups yet" },
  unverified: { kind: "waiting", advice: "They follow when the source accepts the next fetch" },
  overtaken: {
    kind: "waiting",
    isDetached: true,
    advice:
      "To continue elsewhere, stop the consumers here, and run: walrus cli groups reset GROUP TOPIC --to TARGET",
  },
};

/** One of the Raft leader's periodic tasks. */
class Sync {
  /**
   * The problems that the last complete run has found. They are kept while the source is
   * unreachable, so that a forced promotion can name them.
   */
  problems: readonly (MirrorProblem & { forMs?: number })[] = [];
  /** Why the last run was incomplete. */
  failure: MirrorProblem | null = null;
  /** When the last run without problems ended. */
  fineMs = 0;
  dueMs = -Infinity;

  constructor(
    readonly what: string,
    readonly intervalMs: number,
    readonly run: () => Promise<Sync["problems"]>,
  ) {}
}

/**
 * Owns everything that one node runs for a mirror. When the mirror's configuration (its spec)
 * changes, the node replaces this object with a new one.
 */
export class RunningMirror implements MirrorSession {
  readonly spec: MirrorSpec;
  readonly clusterId: string;
  readonly copier: Copier;
  readonly context: MirrorContext;
  readonly source: Source;
  readonly unverifiedCommits: UnverifiedCommits = new UnverifiedCommits();
  /** The time of the last refused auto-creation, by topic. */
  readonly #refusedMs = new BoundedMap<string, number>(REFUSALS.namesMax);
  readonly #groupSyncs = new SerialTasks();
  readonly #watch = new Sync("promoted topics", SYNC_MS.promoted, () => findDivergence(this));
  readonly #syncs: readonly Sync[] = [
    new Sync("topics", SYNC_MS.topics, () => this.#syncTopics({ isIncomplete: true })),
    new Sync("settings", SYNC_MS.settings, () => this.#syncTopics({ isIncomplete: false })),
    new Sync("groups", SYNC_MS.groups, () => this.#groupSyncs.run(() => this.#syncGroups())),
    new Sync("ACLs", SYNC_MS.acls, () => this.#syncAcls()),
    this.#watch,
  ];

  constructor(context: MirrorContext, info: MirrorInfo, readonly nodes: MirrorNodes) {
    this.spec = info.spec;
    this.clusterId = info.clusterId;
    this.context = context;
    this.source = context.openSource(addressOf(info));
    this.copier = new Copier(context, { source: this.source, spec: info.spec });
  }

  get progress(): NodeProgress {
    const nowMs = this.context.clock.nowMs();
    const progress = progressOf(this.copier, { name: this.spec.name, nowMs });
    const own = this.#syncs.flatMap(({ failure, fineMs, problems }) =>
      problems.concat(failure ?? []).map((each) => ({ forMs: nowMs - fineMs, ...each }))
    );
    return { ...progress, problems: [...progress.problems, ...own, ...this.#refusals()] };
  }

  /** Called when a client may not auto-create a name, because this mirror selects it. */
  onCreationRefused(topic: string): void {
    this.#refusedMs.set(topic, this.context.clock.nowMs());
  }

  /** Kafka's protocol can't tell the client the reason. */
  #refusals(): NodeProblem[] {
    const { clock, metadata } = this.context;
    const names = [...this.#refusedMs]
      .filter(([name, atMs]) =>
        clock.nowMs() - atMs < REFUSALS.reportedMs && !metadata.state.topics.has(name)
      )
      .map(([name]) => name);
    return names.length === 0 ? [] : [{
      kind: "waiting",
      ...listing("clients can't auto-create names that the mirror selects", names),
      advice: "If the topic won't come from the source, run: walrus cli topics create TOPIC",
      forMs: 0,
    }];
  }

  tick(): void {
    const { clock, isRaftLeader, metadata } = this.context;
    this.copier.tick();
    const info = metadata.state.mirrors.get(this.spec.name);
    const isSyncing = isRaftLeader() && info?.isPaused === false;
    for (const sync of this.#syncs) {
      if (!isSyncing || (info.isPromoted && sync !== this.#watch)) {
        sync.problems = [];
        sync.failure = null;
      } else if (clock.nowMs() >= sync.dueMs) void this.#run(sync);
    }
  }

  promote(request: PromotionRequest): Promise<Promotion> {
    return new Promoter(this, request).run(this.#groupSyncs);
  }

  stop(): void {
    this.copier.stop();
    this.source.close();
  }

  async #run(sync: Sync): Promise<void> {
    const { clock } = this.context;
    const startMs = clock.nowMs();
    if (sync.failure === null && sync.problems.every(({ kind }) => kind === "waiting")) {
      sync.fineMs = startMs;
    }
    sync.dueMs = Infinity;
    try {
      sync.problems = await sync.run();
      sync.failure = null;
      sync.dueMs = clock.nowMs() +
        Math.min(
          Math.max(sync.intervalMs, PAUSE_PER_SYNC_MS * (clock.nowMs() - startMs)),
          5 * sync.intervalMs,
        );
    } catch (error) {
      sync.failure = this.#failureOf(sync, error as Error);
      sync.dueMs = clock.nowMs() + SYNC_MS.topics;
    }
  }

  #failureOf(sync: Sync, { message }: Error): MirrorProblem {
    const { name } = this.spec;
    if (sync === this.#watch) {
      const text = `it is unknown whether the source has records that were not copied: ${message}`;
      const advice = `If the source won't return, run: ${commandOf(name, "remove")}`;
      return { kind: "waiting", text, names: [], advice };
    }
    const text = `failed to follow the source's ${sync.what}: ${message}`;
    const startCommand = commandOf(name, "start --from HOST:PORT");
    const advice = `It is retried. To change the address, run: ${startCommand}`;
    return { kind: "failing", text, names: [], advice };
  }

  async #syncAcls(): Promise<Sync["problems"]> {
    const sync = await AclSync.read(this.context, this);
    // No retry ends a difference, so it has no grace period.
    return (await sync?.run() ?? []).map((each) =>
      each.kind === "failing" ? { ...each, forMs: Number.MAX_SAFE_INTEGER } : each
    );
  }

  async #syncGroups(): Promise<Sync["problems"]> {
    const topics = copiesOf(this.context.metadata.state, this.spec).followed.map(({ name }) =>
      name
    );
    const { failures, findings } = await new GroupSync(this, new Set(topics)).run();
    const problems = Array.from(failures, ([reason, names]): MirrorProblem => ({
      kind: "failing",
      ...listing(`can't copy the offsets of groups (${reason})`, names),
      advice: "Remove the cause, or delete the group on both sides",
    }));
    for (const [finding, names] of findings) {
      const problem = GROUP_PROBLEMS[finding];
      if (problem) problems.push({ ...problem, ...listing(GROUP_FINDINGS[finding].text, names) });
    }
    return problems;
  }

  async #syncTopics({ isIncomplete }: { isIncomplete: boolean }): Promise<Sync["problems"]> {
    const sync = new TopicSync(this.context, { source: this.source, spec: this.spec });
    const selected = sync.select((await this.source.metadata(null)).topics);
    // The other sync reports the selection.
    if (!isIncomplete) sync.skipped.length = 0;
    await sync.update(selected.filter((topic) => sync.isIncomplete(topic) === isIncomplete));
    return this.#problemsOf(sync.skipped);
  }

  #problemsOf(skipped: readonly SkippedTopic[]): Sync["problems"] {
    const { exclude, name } = this.spec;
    return Array.from(Map.groupBy(skipped, ({ reason }) => reason), ([reason, same]) => {
      const names = same.map(({ topic }) => topic);
      // ⛔ The advice is pasted into a shell, and the names are the source's.
      const patterns = names.map((each) =>
        each.replace(/[^\w-]/g, (sign) => sign === "." ? "\\." : ".")
      );
      const pattern = [exclude, ...patterns].filter(Boolean).join("|");
      const command = commandOf(
        name,
        "start",
        { "--exclude": pattern.length > PATTERN_CHARS_MAX ? "PATTERN" : pattern },
      );
      return {
        kind: "failing",
        ...listing(`can't mirror topics (${reason})`, names),
        advice: `Remove the cause, or run: ${command}`,
      };
    });
  }
}
