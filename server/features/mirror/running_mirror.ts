/**
 * A mirror on one node: its client of the source, its copier and, on the Raft leader, the periodic syncs.
 *
 * @module
 */

import { type MirrorInfo, type MirrorSpec, topicsOfMirror } from "../../metadata/mod.ts";
import { addressOf, commandOf, type MirrorContext, sampleOf } from "./context.ts";
import { Copier } from "./copier.ts";
import type { Promotion, PromotionRequest, SkippedTopic } from "./mirror_api.ts";
import { type NodeProblem, type NodeProgress, progressOf } from "./progress.ts";
import type { Source } from "./source.ts";
import { TopicSync } from "./topic_sync.ts";
import { SerialTasks } from "../../common/mod.ts";
import { GroupSync } from "./group_sync.ts";
import { syncAcls } from "./mirrored_acls.ts";
import { findLateRecords, Promoter } from "./promotion.ts";
import type { MirrorNodes } from "./mirror_nodes.ts";
import type { MirrorSession } from "./mirror_session.ts";

/** Pauses between the syncs, in milliseconds. A sync that takes long is followed by a longer one. */
const SYNC_MS = {
  topics: 2000,
  settings: 10_000,
  groups: 1000,
  acls: 5000,
  promoted: 2000,
} as const;
const PAUSE_PER_SYNC_MS = 4;

/** One of the Raft leader's periodic tasks. */
class Sync {
  problems: readonly Omit<NodeProblem, "forMs">[] = [];
  /** When the last run without problems ended. */
  fineMs = 0;
  dueMs = -Infinity;

  constructor(
    readonly what: string,
    readonly intervalMs: number,
    readonly run: () => Promise<Sync["problems"]>,
  ) {}
}

/** Owns all that a node runs for one spec of a mirror. The feature replaces it when the spec changes. */
export class RunningMirror implements MirrorSession {
  readonly spec: MirrorSpec;
  readonly copier: Copier;
  readonly context: MirrorContext;
  readonly source: Source;
  readonly #groupSyncs = new SerialTasks();
  readonly #watch = new Sync("promoted topics", SYNC_MS.promoted, () => findLateRecords(this));
  readonly #syncs: readonly Sync[] = [
    new Sync("topics", SYNC_MS.topics, () => this.#syncTopics({ isIncomplete: true })),
    new Sync("settings", SYNC_MS.settings, () => this.#syncTopics({ isIncomplete: false })),
    new Sync("groups", SYNC_MS.groups, () => this.#groupSyncs.run(() => this.#syncGroups())),
    new Sync("ACLs", SYNC_MS.acls, async () => {
      if (this.spec.copiesAcls) await syncAcls(this);
      return [];
    }),
    this.#watch,
  ];

  constructor(context: MirrorContext, info: MirrorInfo, readonly nodes: MirrorNodes) {
    this.spec = info.spec;
    this.context = context;
    this.source = context.openSource(addressOf(info));
    this.copier = new Copier(context, { source: this.source, spec: info.spec });
  }

  get progress(): NodeProgress {
    const nowMs = this.context.clock.nowMs(),
      progress = progressOf(this.copier, { name: this.spec.name, nowMs });
    const own = this.#syncs.flatMap(({ fineMs, problems }) =>
      problems.map((each) => ({ ...each, forMs: nowMs - fineMs }))
    );
    return { ...progress, problems: [...progress.problems, ...own] };
  }

  tick(): void {
    const { clock, isRaftLeader, metadata } = this.context;
    this.copier.tick();
    const info = metadata.state.mirrors.get(this.spec.name),
      isSyncing = isRaftLeader() && info?.isPaused === false;
    for (const sync of this.#syncs) {
      if (!isSyncing || (info.isPromoted && sync !== this.#watch)) sync.problems = [];
      else if (clock.nowMs() >= sync.dueMs) void this.#run(sync);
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
    const { clock } = this.context, startMs = clock.nowMs();
    if (sync.problems.length === 0) sync.fineMs = startMs;
    sync.dueMs = Infinity;
    try {
      sync.problems = await sync.run();
      sync.dueMs = clock.nowMs() +
        Math.min(
          Math.max(sync.intervalMs, PAUSE_PER_SYNC_MS * (clock.nowMs() - startMs)),
          5 * sync.intervalMs,
        );
    } catch (error) {
      const text = `failed to follow the source's ${sync.what}: ${(error as Error).message}`;
      const advice = `It is retried. To change the address, run: ${
        commandOf(this.spec.name, "start --from HOST:PORT")
      }`;
      sync.problems = [{ kind: "failing", text, advice }];
      sync.dueMs = clock.nowMs() + SYNC_MS.topics;
    }
  }

  async #syncGroups(): Promise<Sync["problems"]> {
    const topics = topicsOfMirror(this.context.metadata.state, this.spec.name).map(({ name }) =>
      name
    );
    const { failures, findings, unverified } = await new GroupSync(this, new Set(topics)).run(),
      overtaken = findings.get("overtaken");
    const problems: Sync["problems"][number][] = Array.from(
      failures,
      ([reason, names]) => ({
        kind: "failing" as const,
        text: `can't copy the offsets of ${sampleOf(names)}: ${reason}`,
        advice: "Remove the cause, or delete the group on both sides",
      }),
    );
    if (unverified.size > 0) {
      problems.push({
        kind: "waiting",
        text: `the offsets of groups are not copied while fetches are slow or stopped: ${
          sampleOf([...unverified])
        }`,
        advice: "Move their consumers only after these partitions have caught up",
      });
    }
    return overtaken === undefined ? problems : [...problems, {
      kind: "waiting",
      text: `groups have run here and no longer follow the source, where they are further: ${
        sampleOf(overtaken)
      }`,
      advice:
        "To let a group follow the source again, stop its consumers here, and run: walrus cli groups delete GROUP",
    }];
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
      const patterns = names.slice(0, 3).map((each) =>
        each.replace(/[^\w-]/g, (sign) => sign === "." ? "\\." : ".")
      );
      const command = commandOf(
        name,
        `start --exclude '${[exclude, ...patterns].filter(Boolean).join("|")}'`,
      );
      return {
        kind: "failing",
        text: `can't mirror ${sampleOf(names)}: ${reason}`,
        advice: `Remove the cause, or run: ${command}`,
      };
    });
  }
}
