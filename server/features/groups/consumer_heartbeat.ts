/**
 * The request and the response of the consumer protocol (KIP-848).
 *
 * @module
 */

import { ASSIGNORS, type PartitionId } from "./assignor.ts";
import type { ClassicDetails } from "./described_group.ts";
import type { MemberIdentity, TopicFilter } from "./group.ts";
import { GroupError } from "./group_error.ts";

/** The member epoch of a request to join the group. */
export const JOIN_EPOCH = 0;
/** The member epoch of a request to leave the group. */
export const LEAVE_EPOCH = -1;
/** The member epoch with which a static member leaves temporarily. It keeps its partitions. */
export const STATIC_LEAVE_EPOCH = -2;

/** A ConsumerGroupHeartbeat request. A `null` field is unchanged since the previous heartbeat. */
export interface ConsumerHeartbeat extends MemberIdentity {
  readonly clientId: string;
  readonly clientHost: string;
  readonly epoch: number;
  /** Maximum time that the member may take to revoke partitions. */
  readonly rebalanceTimeoutMs: number | null;
  readonly topics: readonly string[] | null;
  /** A regular expression for topic names, or "" for none. */
  readonly pattern: string | null;
  readonly assignor: string | null;
  /** The partitions that the member currently owns. */
  readonly owned: readonly PartitionId[] | null;
  /**
   * Restricts a pattern, or a classic member's topics, to those that the user may describe.
   * Default: all topics.
   */
  readonly isVisible?: TopicFilter | undefined;
  /**
   * Whether the member uses HTTP. Any node forwards its heartbeats, and its session is shorter by
   * default.
   */
  readonly isHttp?: boolean;
  /** The Kafka connection of a ConsumerGroupHeartbeat request. */
  readonly connection?: symbol | undefined;
  /**
   * When the node answered that connection's ApiVersions, on the monotonic clock. A client waits
   * for that response, so it has sent each heartbeat on the connection later.
   */
  readonly negotiatedMs?: number;
  /** Whether a member that uses HTTP declines the shorter session. */
  readonly hasLongSession?: boolean;
  /** Set if the request is a translated JoinGroup. */
  readonly classic?: ClassicDetails;
}

/** A ConsumerGroupHeartbeat response. */
export interface HeartbeatResult {
  readonly memberId: string;
  readonly epoch: number;
  /** Interval until the member's next heartbeat. */
  readonly heartbeatMs: number;
  /** The session timeout of a member that uses HTTP. */
  readonly sessionMs?: number;
  /** The member's assignment, or `null` if it is unchanged. */
  readonly partitions: readonly PartitionId[] | null;
}

/**
 * Whether a heartbeat has all fields, as a join does, or a retry after an error. The member may
 * have missed a response, so the coordinator repeats its assignment, as Kafka does.
 */
export function isFullHeartbeat(request: ConsumerHeartbeat): boolean {
  const { owned, pattern, rebalanceTimeoutMs, topics } = request;
  return rebalanceTimeoutMs !== null && owned !== null && (topics !== null || pattern !== null);
}

/** Validates a heartbeat by the same rules as Kafka. @throws {GroupError} */
export function validateHeartbeat(request: ConsumerHeartbeat): void {
  const { assignor, epoch, instanceId, memberId, owned, pattern, rebalanceTimeoutMs, topics } =
    request;
  const problem = epoch < STATIC_LEAVE_EPOCH
    ? `invalid member epoch ${epoch}`
    : epoch !== JOIN_EPOCH && memberId === ""
    ? "a member id is required"
    : epoch === STATIC_LEAVE_EPOCH && instanceId === null
    ? "an instance id is required to leave the group temporarily"
    : epoch === JOIN_EPOCH && rebalanceTimeoutMs === null
    ? "a rebalance timeout is required to join the group"
    : epoch === JOIN_EPOCH && (owned === null || owned.length > 0)
    ? "the list of owned partitions must be empty when joining the group"
    : epoch === JOIN_EPOCH && topics === null && pattern === null
    ? "topic names or a topic pattern are required to join the group"
    : null;
  if (problem !== null) throw new GroupError("invalidRequest", problem);
  if (assignor === null || ASSIGNORS.some((name) => name === assignor)) return;
  const text = `unsupported assignor ${assignor}: expected one of ${ASSIGNORS.join(", ")}`;
  throw new GroupError("unsupportedAssignor", text);
}
