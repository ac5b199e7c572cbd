/**
 * The operator's calls. Any node serves them.
 *
 * @module
 */

import {
  forEachConcurrently,
  RejectedError,
  UnavailableError,
  withLimit,
} from "../../common/mod.ts";
import {
  aclsFromSource,
  commonAcls,
  isRecopied,
  isSkippable,
  type MirrorInfo,
  mirrorsOfSource,
  type MirrorSpec,
  openSegmentOf,
  type TopicInfo,
  topicsOfMirror,
  withoutAcls,
} from "../../metadata/mod.ts";
import { serve } from "../../rpc/mod.ts";
import { addressOf, COMMAND_LIMIT, commandOf, type MirrorContext } from "./context.ts";
import type {
  MirrorPlan,
  Mirrors,
  MirrorStatus,
  Promotion,
  PromotionRequest,
} from "./mirror_api.ts";
import { OPEN_CLUSTER, planOf } from "./plan.ts";
import { statusOf } from "./progress.ts";
import type { Source, SourceAddress } from "./source.ts";
import { TopicSync } from "./topic_sync.ts";
import { MIRROR_RPC, type MirrorNodes } from "./mirror_nodes.ts";
import type { RunningMirror } from "./running_mirror.ts";
import { findEndOffsets } from "../../controller/mod.ts";
import { Recopy } from "./recopy.ts";

const NAME = /^\w[\w.-]{0,63}$/;
const TEXT_CHARS_MAX = 8192;
/**
 * Time for which `start` waits for its topics, in milliseconds. The Raft leader creates the rest.
 */
const CREATION_MS_MAX = 10_000;

/** Implements {@link Mirrors}, which documents the calls. */
export class MirrorAdmin implements Mirrors {
  readonly endpoints = serve(MIRROR_RPC, {
    probe: (address) =>
      this.#withSource(address, (source) => source.metadata([])).then(
        () => null,
        (error) => error.message,
      ),
    progress: () => this.#nodes.local.progress(),
    copies: (request) => this.#nodes.local.copies(request),
    promote: (request) => this.#promote(request),
    drain: () => this.#nodes.local.drain(),
  });
  readonly #context: MirrorContext;
  readonly #nodes: MirrorNodes;
  readonly #running: ReadonlyMap<string, RunningMirror>;

  constructor(
    context: MirrorContext,
    { nodes, running }: { nodes: MirrorNodes; running: ReadonlyMap<string, RunningMirror> },
  ) {
    this.#context = context;
    this.#nodes = nodes;
    this.#running = running;
  }

  async plan(spec: MirrorSpec): Promise<MirrorPlan> {
    const { narrowings: _, ...plan } = await this.#plan(spec, { isDryRun: true });
    return plan;
  }

  async #plan(spec: MirrorSpec, { isDryRun }: { isDryRun: boolean }) {
    const { metadata, peers } = this.#context;
    validateSpec(spec);
    await metadata.refresh();
    const plan = await this.#withSource(
      addressOf({ spec, clusterId: "" }),
      (source) => planOf(this.#context, { source, spec, isDryRun }),
    );
    await Promise.all(this.#nodes.peers.map(async (node) => {
      const problem = await MIRROR_RPC.probe.call(peers, node, addressOf({ spec, ...plan }));
      if (problem !== null) {
        throw new RejectedError(`node ${node} can't use the source: ${problem}`);
      }
    }));
    return plan;
  }

  async start(spec: MirrorSpec, { allowsAnonymous = false } = {}): Promise<MirrorPlan> {
    const { clock, metadata } = this.#context;
    const { narrowings, ...plan } = await this.#plan(spec, { isDryRun: false });
    const { clusterId, skipped: [skipped], topics } = plan;
    if (topics.length === 0 && skipped !== undefined && !metadata.state.mirrors.has(spec.name)) {
      throw new RejectedError(`no topic can be copied. For ${skipped.topic}: ${skipped.reason}`);
    }
    const old = metadata.state.mirrors.get(spec.name)?.spec;
    const isSameCopy = (["configFile", "exclude", "include"] as const)
      .every((field) => old?.[field] === spec[field]);
    if (plan.differences.includes(OPEN_CLUSTER) && !isSameCopy && !allowsAnonymous) {
      throw new RejectedError(
        `${OPEN_CLUSTER}. To copy anyway, pass --allow-anonymous, or allowAnonymous=true in the HTTP API`,
      );
    }
    await metadata.propose({ kind: "putMirror", spec, clusterId });
    for (const { add, remove, text, user } of narrowings) {
      await metadata.refresh();
      // Another operator may have revoked it during the plan.
      if (commonAcls(remove, metadata.state.users.acls.get(user)).length === 0) continue;
      await metadata.propose({ kind: "alterAcls", user, add, remove });
      const tracker = mirrorsOfSource(metadata.state, clusterId).find((each) =>
        each.spec.copiesAcls
      );
      if (tracker !== undefined) {
        const acls = [...add, ...withoutAcls(aclsFromSource(tracker, user), add)];
        await metadata.propose({ kind: "mirrorAcls", mirror: tracker.spec.name, user, acls });
      }
      this.#context.logger.log("info", "narrowed a withdrawn ACL", {
        mirror: spec.name,
        user,
        reason: text,
      });
    }
    await withLimit(clock, CREATION_MS_MAX, this.#createTopics({ spec, clusterId }));
    return plan;
  }

  /** Otherwise a status would show no lag at first. */
  #createTopics(mirror: Pick<MirrorInfo, "clusterId" | "spec">): Promise<void> {
    return this.#withSource(addressOf(mirror), async (source) => {
      const sync = new TopicSync(this.#context, { source, spec: mirror.spec });
      await sync.update(
        sync.select((await source.metadata(null)).topics).filter(sync.isIncomplete),
      );
    }).catch(() => {}); // The Raft leader retries, and reports the failure.
  }

  async list(): Promise<MirrorStatus[]> {
    const { metadata } = this.#context;
    await metadata.refresh();
    if (metadata.state.mirrors.size === 0) return [];
    const all = await this.#nodes.progress();
    const { state } = metadata;
    return Array.from(
      state.mirrors,
      ([name, info]) => statusOf(info, { state, nodes: all.filter((each) => each.name === name) }),
    );
  }

  async pause(mirror: string): Promise<void> {
    await this.#mustFind(mirror);
    await this.#context.metadata.propose({ kind: "pauseMirror", mirror, isPaused: true });
    await this.#nodes.drain();
  }

  async resume(mirror: string): Promise<void> {
    await this.#mustFind(mirror);
    await this.#context.metadata.propose({ kind: "pauseMirror", mirror, isPaused: false });
  }

  async skip(mirror: string, names: readonly string[] | null): Promise<{ partitions: number }> {
    await this.#mustFind(mirror);
    const topics = this.#topicsOf(mirror, names);
    let partitions = 0;
    await forEachConcurrently(topics, ({ mirror: copy, name: topic, topicEpoch }) => {
      const { length } = copy?.stops.filter((stop) => !stop.isSkipping && isSkippable(stop)) ?? [];
      partitions += length;
      return length > 0 &&
        this.#context.metadata.propose({ kind: "skipStops", mirror, topic, topicEpoch });
    }, COMMAND_LIMIT);
    const diverged = topics.find((topic) => topic.mirror?.stops.some((stop) => !isSkippable(stop)));
    if (partitions > 0 || diverged === undefined) return { partitions };
    const recopyCommand = commandOf(mirror, "recopy", diverged.name);
    throw new RejectedError(
      `the copy of ${diverged.name} has records that the source no longer has, so it can't continue: run ${recopyCommand}`,
    );
  }

  async recopy(mirror: string, names: readonly string[]): Promise<void> {
    const info = await this.#mustFind(mirror);
    const topics = this.#topicsOf(mirror, names);
    if (info.isPaused) {
      throw new RejectedError(
        `the mirror ${mirror} is paused: first run ${commandOf(mirror, "resume")}`,
      );
    }
    await this.#withSource(
      addressOf(info),
      (source) => new Recopy(this.#context, { source, spec: info.spec }).run(topics),
    );
  }

  async remove(mirror: string, topics: "keep" | "delete" | null): Promise<void> {
    await this.#mustFind(mirror);
    const { length } = this.#topicsOf(mirror, null);
    if (topics === null && length > 0) {
      throw new RejectedError(
        `the mirror ${mirror} still copies topics (${length}): pass --keep-topics to make them writable as they are, or --delete-topics`,
      );
    }
    await this.pause(mirror);
    if (topics === "delete") await this.#delete(this.#topicsOf(mirror, null));
    else await this.#promoteRecopied(mirror);
    await this.#context.metadata.propose({ kind: "removeMirror", mirror });
    await this.#nodes.drain();
  }

  async promote(request: PromotionRequest): Promise<Promotion> {
    const { nodeId, peers, raft } = this.#context;
    await this.#mustFind(request.name);
    const leader = raft.status.leader ?? nodeId;
    return await (leader === nodeId
      ? this.#promote(request)
      : MIRROR_RPC.promote.call(peers, leader, request));
  }

  #promote(request: PromotionRequest): Promise<Promotion> {
    const mirror = this.#running.get(request.name);
    if (mirror !== undefined && this.#context.isRaftLeader()) return mirror.promote(request);
    throw new UnavailableError("nothing was promoted, because the Raft leader has changed: retry");
  }

  /**
   * Makes the topics writable (promotes them) that `mirror recopy` has emptied and the mirror is
   * filling again. ⛔ Their consumers may be beyond the end of the new copy, and would skip the
   * next local messages. The promotion records that end, which makes them go back to it (rule MR14
   * in docs/internals/mirror.md).
   */
  async #promoteRecopied(mirror: string): Promise<void> {
    const { metadata, routes } = this.#context;
    const copies = this.#topicsOf(mirror, null).filter(({ partitions }) =>
      partitions.some(isRecopied)
    );
    if (copies.length === 0) return;
    const names = copies.flatMap(({ partitions }) => partitions.map(({ name }) => name));
    const found = await findEndOffsets(routes, names);
    const topics = copies.map(({ name: topic, partitions, topicEpoch }) => ({
      topic,
      topicEpoch,
      ends: partitions.map((each) => found.get(each.name)?.next ?? openSegmentOf(each).baseOffset),
    }));
    await metadata.propose({ kind: "promoteTopics", mirror, topics, isAll: false });
  }

  #delete(topics: readonly TopicInfo[]): Promise<void> {
    return forEachConcurrently(
      topics,
      ({ mirror, name: topic, topicEpoch }) =>
        mirror &&
        this.#context.metadata.propose({
          kind: "deleteCopy",
          mirror: mirror.name,
          topic,
          topicEpoch,
        }),
      COMMAND_LIMIT,
    );
  }

  async #mustFind(name: string): Promise<MirrorInfo> {
    const { metadata } = this.#context;
    await metadata.refresh();
    const mirror = metadata.state.mirrors.get(name);
    if (mirror !== undefined) return mirror;
    throw new RejectedError(`there is no mirror named ${name}: walrus cli mirror status lists all`);
  }

  #topicsOf(mirror: string, names: readonly string[] | null): TopicInfo[] {
    const { state } = this.#context.metadata;
    if (names === null) return topicsOfMirror(state, mirror);
    return [...new Set(names)].map((name) => {
      const topic = state.topics.get(name);
      if (topic?.mirror?.name === mirror) return topic;
      throw new RejectedError(`the mirror ${mirror} doesn't copy a topic named ${name}`);
    });
  }

  async #withSource<T>(address: SourceAddress, use: (source: Source) => Promise<T>): Promise<T> {
    const source = this.#context.openSource(address);
    try {
      return await use(source);
    } finally {
      source.close();
    }
  }
}

function validateSpec(spec: MirrorSpec): void {
  if (!NAME.test(spec.name)) {
    throw new RejectedError(
      `invalid mirror name ${spec.name}: use 1 to 64 letters, digits, ".", "_" and "-"`,
    );
  }
  if (!Number.isSafeInteger(spec.bytesPerSecond) || spec.bytesPerSecond < 0) {
    throw new RejectedError(
      `invalid rate ${spec.bytesPerSecond}: expected bytes per second, or 0 for no limit`,
    );
  }
  const [long] = Object.entries(spec).find(([, value]) => `${value}`.length > TEXT_CHARS_MAX) ?? [];
  if (long !== undefined) {
    throw new RejectedError(`${long} exceeds the limit of ${TEXT_CHARS_MAX} characters`);
  }
}
