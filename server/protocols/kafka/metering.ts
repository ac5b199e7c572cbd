/**
 * Tells a connection's meter what its Kafka requests and responses show.
 *
 * @module
 */

import type { ClientMeter } from "../mod.ts";
import { ERROR_CODES, lengthOf } from "./codec/mod.ts";
import type { ApiName, Request, ResponseOf } from "./frames.ts";

/** These are steps of the protocol, and would hide a client's last real error. */
const ROUTINE = [
  "NONE",
  "MEMBER_ID_REQUIRED",
  "NOT_COORDINATOR",
  "NOT_LEADER_OR_FOLLOWER",
  "REBALANCE_IN_PROGRESS",
];
const ERROR_NAMES: ReadonlyMap<number | undefined, string> = new Map(
  Object.entries(ERROR_CODES).filter(([name]) => !ROUTINE.includes(name)).map((
    [name, code],
  ) => [code, name]),
);
/** Number of items of each list in which to look for an error. */
const SEARCHED_ITEMS_MAX = 8;

/** Records the client's id, and its software (KIP-511). */
export function nameClient(meter: ClientMeter, { api, body, clientId }: Request): void {
  const software = api === "ApiVersions"
    ? `${body.clientSoftwareName} ${body.clientSoftwareVersion}`.trim()
    : undefined;
  meter.setName("kafka", clientId ?? "", software);
}

/** Records the first error of a response, or of a part of one, and the records of a fetch. */
export function meterResponse(meter: ClientMeter, api: ApiName, response: object): void {
  const error = errorIn(response);
  if (error !== undefined) meter.onError(`${api}: ${error}`);
  if (api !== "Fetch") return;
  for (const { partitions, topic } of (response as ResponseOf<"Fetch">).responses ?? []) {
    let bytes = 0;
    for (const { records } of partitions) {
      bytes += records instanceof Uint8Array ? records.length : lengthOf(records ?? []);
    }
    meter.onConsumed(topic, bytes);
  }
}

/** A response, or one of its groups, topics or partitions. */
interface Part extends
  Partial<
    Record<"groups" | "partitionResponses" | "partitions" | "responses" | "topics", Part[]>
  > {
  errorCode?: number;
  errorMessage?: string | null;
}

function errorIn(part: Part): string | undefined {
  const name = part.errorCode ? ERROR_NAMES.get(part.errorCode) : undefined;
  if (name !== undefined) return part.errorMessage ? `${name} (${part.errorMessage})` : name;
  const items = part.responses ?? part.partitionResponses ?? part.partitions ?? part.topics ??
    part.groups;
  for (let i = 0; i < SEARCHED_ITEMS_MAX && items?.[i] !== undefined; i++) {
    const found = errorIn(items[i]!);
    if (found !== undefined) return found;
  }
  return undefined;
}
