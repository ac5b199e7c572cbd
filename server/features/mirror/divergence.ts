/**
 * Finds the records that only the source has after a promotion. An operator saves them before a
 * failback deletes them.
 *
 * @module
 */

import { excluderOf } from "../../metadata/mod.ts";
import { commandOf, isRecreated, listing, partitionsOf } from "./context.ts";
import type { MirrorProblem } from "./mirror_api.ts";
import type { MirrorSession } from "./mirror_session.ts";
import { TopicSync } from "./topic_sync.ts";

/**
 * Names all such records, and the partitions that can't be compared.
 * @throws if the source can't be reached.
 */
export async function findDivergence(session: MirrorSession): Promise<MirrorProblem[]> {
  const { context, source, spec } = session;
  const mirror = context.metadata.state.mirrors.get(spec.name);
  if (mirror === undefined || (mirror.promoted.size === 0 && !mirror.isPromoted)) return [];
  const { topics: all } = await source.metadata(null);
  const sync = new TopicSync(context, { source, spec });
  const selected = mirror.isPromoted ? sync.select(all).map(({ name }) => name) : [];
  const uncopied = new Set([...selected, ...sync.skipped.map(({ topic }) => topic)]);
  const isExcluded = excluderOf(spec);
  const topics = all.filter(({ name }) =>
    !isExcluded(name) && (mirror.promoted.has(name) || uncopied.has(name))
  );
  const copiedEnds = new Map(topics.map((topic) => {
    const copy = mirror.promoted.get(topic.name);
    return [topic.name, copy === undefined || isRecreated(copy, topic) ? [] : copy.ends];
  }));
  const partitions = topics.flatMap(partitionsOf);
  const ends = await source.offsets(partitions, "highWatermark");
  const late: string[] = [];
  const omitted: string[] = [];
  const unknown = topics.filter(({ error }) => error !== null).map(({ name }) => name);
  for (const [at, { index, topic }] of partitions.entries()) {
    const end = ends[at]!;
    const first = copiedEnds.get(topic)![index] ?? 0;
    if (end.error !== null) unknown.push(`${topic}/${index} from offset ${first}`);
    else if (end.offset > first) {
      const list = uncopied.has(topic) ? omitted : late;
      list.push(`${topic}/${index} from offset ${first} to ${end.offset - 1}`);
    }
  }
  const removeCommand = commandOf(spec.name, "remove");
  const advice =
    `Point their producer to this cluster, and resend them. To end this watch, run: ${removeCommand}`;
  const problems: MirrorProblem[] = [{
    kind: "diverged",
    ...listing("the source has records that came too late for the promotion", late),
    advice,
  }, {
    kind: "diverged",
    ...listing("the source has records in topics that were never copied", omitted),
    advice,
  }, {
    kind: "waiting",
    ...listing("the source may have more records in partitions that it doesn't serve now", unknown),
    advice: "Delete nothing in the source until it does",
  }];
  return problems.filter(({ names }) => names.length > 0);
}
