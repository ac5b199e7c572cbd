/**
 * Validates the content of a restore point and its metadata (rule U4 in
 * docs/internals/backup.md). A valid digest proves only integrity, because anyone with write
 * access to the bucket can compute one. Downstream code asserts the invariants of these values, and
 * a failed assertion stops the node.
 *
 * @module
 */

import { isObjectName, MalformedError } from "../../../world/mod.ts";
import {
  isOffloaded,
  lastNumberOf,
  MANIFEST_SEGMENTS_MAX,
  type MetadataState,
  type PartitionInfo,
  SEGMENT_NUMBER_MAX,
} from "../../metadata/mod.ts";
import type { RestorePoint, SurveyedEnd } from "./restore_point_types.ts";
import { parseTailName } from "./names.ts";

/** The largest time that a `Date` can represent, in Unix milliseconds. */
const TIME_MS_MAX = 8.64e15;
/** Topic names that are valid as one component of an object name. */
const TOPIC_NAME = /^[!-.0-~]{1,255}$/;

/** @throws {MalformedError} if a name or a number is invalid. */
export function validateRestorePoint(
  { partitions, startMs, tails, timeMs }: RestorePoint,
): void {
  if (Math.max(timeMs, startMs) > TIME_MS_MAX) throw invalid("time", Math.max(timeMs, startMs));
  for (const tail of tails) {
    if (!isObjectName(tail) || parseTailName(`prefix/${tail}`) === null) {
      throw invalid("object name", tail);
    }
  }
  for (const { first, name, second } of partitions) {
    const isOrdered = (first.segment - second.segment || first.position - second.position) <= 0;
    if (!isValidEnd(first) || !isValidEnd(second) || !isOrdered) {
      throw invalid("end offset for the partition", name);
    }
  }
}

/** @throws {MalformedError} if a name is invalid, or a partition's segments are inconsistent. */
export function validateMetadataState({ topics }: MetadataState): void {
  const prefixes = new Set<string>();
  for (const { name, partitions } of topics.values()) {
    if (!TOPIC_NAME.test(name)) throw invalid("topic name", name);
    if (partitions.length === 0) throw invalid("number of partitions of the topic", name);
    for (const partition of partitions) validatePartition(partition, prefixes);
  }
  for (const prefix of prefixes) {
    if (!isObjectName(prefix) || prefix.includes("/")) throw invalid("prefix", prefix);
  }
}

/** Validates a partition, and adds the prefixes that it references to `prefixes`. */
function validatePartition({ name, segments }: PartitionInfo, prefixes: Set<string>): void {
  const open = segments.at(-1);
  if (
    open?.count !== null || !Number.isSafeInteger(open.baseOffset) ||
    open.number > SEGMENT_NUMBER_MAX
  ) {
    throw invalid("open segment of the partition", name);
  }
  for (const [at, segment] of segments.entries()) {
    const { count, length, manifest, number, sha256, stored } = segment;
    const isRange = manifest !== undefined && isOffloaded(segment) && count !== null &&
      manifest.segmentCount >= 1 && manifest.segmentCount <= MANIFEST_SEGMENTS_MAX &&
      number + manifest.segmentCount - 1 <= manifest.lastNumber;
    if (manifest !== undefined && !isRange) throw invalid("folded range of the partition", name);
    if (stored !== null && sha256 === null) throw invalid("prefix", stored);
    if (stored !== null) prefixes.add(stored);
    const next = segments[at + 1];
    if (
      next !== undefined &&
      (count === null || count > length! || lastNumberOf(segment) >= next.number)
    ) {
      throw invalid("sealed segment of the partition", name);
    }
  }
}

function isValidEnd({ offset, position, segment }: SurveyedEnd): boolean {
  return segment <= SEGMENT_NUMBER_MAX && offset <= position;
}

function invalid(what: string, value: number | string): MalformedError {
  const quotedValue = JSON.stringify(typeof value === "string" ? value.slice(0, 200) : value);
  return new MalformedError(`It has an invalid ${what}: ${quotedValue}.`);
}
