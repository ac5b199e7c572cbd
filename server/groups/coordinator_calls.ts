/**
 * Calls to the node that coordinates groups and transactions. Between nodes a call is JSON, and so is its answer:
 *
 * | field | |
 * | ----- | - |
 * | segment | the one in which the called node coordinates |
 * | name | of a method |
 * | arguments | what the method gets |
 *
 * A `bigint` is `{"$bigint": "digits"}`. A refusal of a group has its {@link GroupProblem} as detail.
 *
 * @module
 */

import { errorCodeOf, refusalOf, RefusedError } from "../common/mod.ts";
import { CURSORS_TOPIC } from "../cursors/mod.ts";
import type { SegmentInfo } from "../metadata/mod.ts";
import type { Routes } from "../partitions/mod.ts";
import {
  METHOD,
  type MethodHandler,
  type MethodName,
  RemoteError,
  RpcRefusal,
} from "../rpc/mod.ts";
import { GroupError, type GroupProblem } from "./group_error.ts";

const BIGINT = "$bigint";

/** One call. */
export interface CoordinatorCall<T> {
  readonly method: MethodName;
  readonly name: string;
  readonly others: readonly unknown[];
  /** Whether it is repeated when the answer is lost. */
  readonly isRepeatable: boolean;
  /** Makes the call, if this node coordinates in that segment. */
  readonly here: (segment: number) => Promise<T>;
}

/** Asks the coordinator, which may be this node. @throws {UnknownTopicError} if none was ever needed. */
export async function askCoordinator<T>(
  routes: Routes,
  { here, isRepeatable: isRead, method, name, others }: CoordinatorCall<T>,
): Promise<T> {
  const attempt = async ({ leader, number: segment }: SegmentInfo, timeoutMs: number) => {
    if (leader === routes.nodeId) return { answer: await here(segment) };
    const body = encode([segment, name, ...others]);
    try {
      const answer = await routes.peers.call(leader, METHOD[method], body, { timeoutMs });
      return { answer: decode<T>(answer) };
    } catch (error) {
      if (errorCodeOf(error) === "notLeader") return null;
      if (!(error instanceof RemoteError) || error.detail.length === 0) throw error;
      throw new GroupError(decode<GroupProblem>(error.detail), error.message);
    }
  };
  return (await routes.callLeader(CURSORS_TOPIC, attempt, { isRead })).answer;
}

/** Handles the calls of other nodes. `call` returns `undefined` for a name that it doesn't know. */
export function coordinatorHandler(
  call: (segment: number, name: string, others: unknown[]) => Promise<unknown> | undefined,
): MethodHandler {
  return async (body) => {
    const [segment, name, ...others] = decode<[number, string, ...unknown[]]>(body);
    try {
      const answer = call(segment, name, others);
      if (answer === undefined) throw new RefusedError(`no coordinator knows ${name}`);
      return encode(await answer);
    } catch (error) {
      if (!(error instanceof GroupError)) throw error;
      throw new RpcRefusal(refusalOf(error).code, error.message, encode(error.problem));
    }
  };
}

const ENCODER = new TextEncoder();
const DECODER = new TextDecoder();

function encode(value: unknown): Uint8Array {
  const replace = (_: string, each: unknown) =>
    typeof each === "bigint" ? { [BIGINT]: `${each}` } : each;
  return ENCODER.encode(JSON.stringify(value ?? null, replace));
}

function decode<T>(bytes: Uint8Array): T {
  const text = DECODER.decode(bytes);
  const revive = (_: string, each: Record<string, string> | null) =>
    each?.[BIGINT] === undefined ? each : BigInt(each[BIGINT]);
  return text.includes(BIGINT) ? JSON.parse(text, revive) : JSON.parse(text);
}
