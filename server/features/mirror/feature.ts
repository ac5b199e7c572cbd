/**
 * Adds mirrors to a node. Without a mirror, it has no timer and no connection.
 *
 * @module
 */

import type { BackgroundJob } from "../../common/mod.ts";
import { counter, defineRowMetrics, gauge } from "../../metrics/mod.ts";
import type { Feature } from "../contract/mod.ts";
import type { MirrorContext } from "./context.ts";
import { MirrorAdmin } from "./mirror_admin.ts";
import type { MirrorLag, Mirrors } from "./mirror_api.ts";
import { type NodeProblem, PROBLEM_KINDS } from "./progress.ts";
import { RunningMirror } from "./running_mirror.ts";
import { MirrorNodes } from "./mirror_nodes.ts";

/** Interval at which a node looks for partitions that it has come to lead, in milliseconds. */
const TICK_MS = 100;

const MIRROR_JOB = {
  name: "mirror",
  impact: "mirrored topics fall behind",
  advice: "Run walrus cli mirror status",
};

/** What a node's status says about one mirror. */
export interface MirrorReport extends MirrorLag {
  readonly name: string;
  readonly isPaused: boolean;
  readonly problems: readonly NodeProblem[];
}

/** The mirror feature. */
export interface MirrorFeature extends Feature<{ readonly mirrors: Mirrors }> {
  readonly report: () => MirrorReport[];
  /** Called when a client may not auto-create a name, because the mirror selects it. */
  readonly onCreationRefused: (topic: string, mirror: string) => void;
}

/** Creates the feature, which runs the mirrors that metadata lists. */
export function mirrorFeature(context: MirrorContext): MirrorFeature {
  const { jobs, metadata, segments } = context;
  const running = new Map<string, RunningMirror>();
  // Until it has registered, the node replays old metadata.
  let isActive = false;
  let job: BackgroundJob | null = null;
  const reconcile = () => {
    const wanted = isActive ? metadata.state.mirrors : null;
    for (const [name, mirror] of running) {
      if (wanted?.get(name)?.spec === mirror.spec) continue;
      mirror.stop();
      running.delete(name);
    }
    for (const [name, info] of wanted ?? []) {
      if (!running.has(name)) running.set(name, new RunningMirror(context, info, nodes));
    }
    if ((job !== null) === (running.size > 0)) return;
    job?.stop();
    job = running.size > 0 ? jobs.register(MIRROR_JOB) : null;
    job?.every(TICK_MS, () => running.forEach((mirror) => mirror.tick()));
  };
  const rows = () =>
    Array.from(running, ([mirror, { copier, progress }]) => (
      {
        mirror,
        progress,
        copiedBytes: copier.rate.totalBytes,
        isPaused: metadata.state.mirrors.get(mirror)?.isPaused ?? true,
      }
    ));
  const problemRows = () =>
    rows().flatMap(({ mirror, progress }) =>
      [...PROBLEM_KINDS, "detached"].map((kind) => ({
        mirror,
        kind,
        problems: progress.problems.filter((each) =>
          (each.isDetached ? "detached" : each.kind) === kind
        ),
      }))
    );
  const nodes = new MirrorNodes(context, {
    progress: () => rows().map(({ progress }) => progress),
    async drain() {
      await metadata.refresh();
      const drained = Array.from(
        segments.allLeaderSegments,
        ([name, { number, writer }]) =>
          writer.allCommitted().then(
            () => writer.isAbandoned ? [] : [`${name} ${number}` as const],
            () => [],
          ),
      );
      return (await Promise.all(drained)).flat();
    },
    copies: async ({ compared, mirror }) =>
      await running.get(mirror)?.copier.verify(compared) ?? [],
  });
  const mirrors = new MirrorAdmin(context, { nodes, running });
  return {
    calls: { mirrors },
    endpoints: [mirrors.endpoints],
    metrics: [
      defineRowMetrics(
        { rows, labels: ["mirror"] },
        {
          walrus_mirror_lag_records: gauge(
            "Offsets that the source is ahead, in the partitions that this node leads. Absent while unknown.",
            (row) => row.progress.lagRecords,
          ),
          walrus_mirror_lag_seconds: gauge(
            "Age of the oldest copy among the partitions that this node leads.",
            (row) => row.progress.lagMs / 1000,
          ),
          walrus_mirror_paused: gauge("1 if the mirror is paused.", (row) => row.isPaused),
          walrus_mirror_copied_bytes_total: counter(
            "Bytes that this node has fetched from the source.",
            (row) => row.copiedBytes,
          ),
        },
      ),
      defineRowMetrics(
        { rows: problemRows, labels: ["mirror", "kind"] },
        {
          walrus_mirror_problems: gauge(
            "Partitions, topics and groups that this node reports in `walrus cli mirror status`, by the kind of problem. `detached` counts groups that no longer follow.",
            (row) => row.problems.reduce((sum, { names }) => sum + (names?.length || 1), 0),
          ),
        },
      ),
    ],
    onCreationRefused: (topic, mirror) => running.get(mirror)?.onCreationRefused(topic),
    onRegistered() {
      isActive = true;
      reconcile();
    },
    metadataChanged(change) {
      if (change === null || change.kind === "mirrors") reconcile();
    },
    stop() {
      isActive = false;
      reconcile();
    },
    report: () =>
      rows().map(({ isPaused, progress: { lagMs, lagRecords, name, problems } }) => (
        { name, isPaused, lagMs, lagRecords, problems }
      )),
  };
}
