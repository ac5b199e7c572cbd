/**
 * Sends the committed offsets and queues of a backed-up topic to its import.
 *
 * @module
 */

import {
  IMPORTED_QUEUES_BYTES_MAX,
  type PartitionConsumers,
} from "../../server/broker/imported_consumers.ts";
import { readCursorAndQueues, type RestorePlan } from "../../server/features/backup/restore/mod.ts";
import { leaderEpochOf } from "../../server/metadata/mod.ts";
import { counted } from "../../world/units.ts";

/** Maximum number of committed offsets per request. */
const REQUEST_OFFSETS = 1000;

/**
 * Returns a text such as "the offsets of 2 groups and 1 queue", or `null` if the topic had neither.
 */
export function consumersText({ coordinator, partitions, state }: RestorePlan): string | null {
  const groups = new Set(
    partitions.flatMap(({ info }) => coordinator.offsetsOf(info).map(({ group }) => group)),
  ).size;
  const queues = state.queues.of(partitions[0]!.info.topic.name).size;
  if (groups + queues === 0) return null;
  return `the offsets of ${counted(groups, "group")} and ${counted(queues, "queue")}`;
}

/**
 * Passes each partition's consumer state from the backup to `send`: committed offsets, queues, and
 * the read position that `GET` requests share. Returns notes for the user about what could not be
 * restored exactly.
 *
 * @param options.isSameTopic Whether the topic is restored into its original cluster, under its
 * original name.
 */
export async function sendConsumers(
  plan: RestorePlan,
  { isSameTopic, send }: {
    isSameTopic: boolean;
    send: (consumers: PartitionConsumers) => Promise<unknown>;
  },
): Promise<string[]> {
  const notes = new Set<string>();
  const { coordinator, partitions, state } = plan;
  const stateBytesMax = IMPORTED_QUEUES_BYTES_MAX / 2 / partitions.length / state.queues.byId.size;
  for (const planned of partitions) {
    const { info } = planned;
    const offsets = coordinator.offsetsOf(info);
    const { cursor, queues: found } = await readCursorAndQueues(plan, { planned, stateBytesMax });
    for (const { hasDeadLetters, info: { name }, isRewound } of found) {
      if (isRewound) {
        notes.add(`queue ${name} was rewound, and redelivers some acknowledged messages`);
      }
      if (hasDeadLetters) notes.add(`the earlier dead letters of queue ${name} can't be redriven`);
    }
    const queues = found.map(({ info: { isShareGroup, name, owner }, state }) => (
      { name, owner, isShareGroup, state: state.toBase64() }
    ));
    const leaderEpoch = isSameTopic ? leaderEpochOf(info) : null;
    do {
      const part = { offsets: offsets.splice(0, REQUEST_OFFSETS), queues: queues.splice(0) };
      await send({ partition: info.index, cursor, leaderEpoch, ...part });
    } while (offsets.length > 0);
  }
  return [...notes].map((text) => `NOTE ${text}\n`);
}
