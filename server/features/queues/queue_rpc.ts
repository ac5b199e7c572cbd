/**
 * Queue RPCs to partition leaders. Take requests have a separate service, in `forwarded_takes.ts`.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import { type Expecting, withLimit } from "../../common/mod.ts";
import {
  defineService,
  type LocalEndpoint,
  type LocalEndpoints,
  rpc,
  serve,
} from "../../rpc/mod.ts";
import { requireNotRunning } from "./job_decisions.ts";
import type { LeaderQueue } from "./leader_queue.ts";
import type { LeaderQueues } from "./leader_queues.ts";
import type { LeaderDecision, PartitionQueueReport, QueueTarget } from "./queue_messages.ts";
import type { JobRequest } from "./queue_types.ts";

type ChangeRequest<Args> = QueueTarget & { readonly args: Args };
/**
 * The response, sent once the change is committed. `null` means that the node isn't the leader and
 * did nothing.
 */
type ChangeResponse<Result> = { result: Result } | null;

/** The endpoint of a method that changes a queue in one partition. */
export type ChangeEndpoint<Args, Response> = LocalEndpoint<ChangeRequest<Args>, Response | null>;

/** Declares an RPC for the named method of {@link LeaderQueue}. */
function changeRpc<Name extends keyof LeaderQueue>() {
  type Signature = LeaderQueue[Name] extends (...args: infer Args) => infer Result
    ? [Args, Awaited<Result>]
    : never;
  return rpc<ChangeRequest<Signature[0]>, ChangeResponse<Signature[1]>>();
}

/** The queue service. The queue API calls it. */
export const QUEUE_RPC = defineService("queues", {
  /** Responds when the queue's version on the callee differs from `version`, or after `waitMs`. */
  awaitWork: rpc<{ id: number; version: number; waitMs: number }, void>(),
  /** Reports the queues with these ids. Unavailable partitions are omitted. */
  report: rpc<readonly number[], readonly PartitionQueueReport[]>(),
  acknowledge: changeRpc<"acknowledge">(),
  /** A node of 0.8.0 sends no `wantsDecision`, and responds without a `decision`. */
  decide: rpc<
    ChangeRequest<[number, JobRequest, (Expecting & { wantsDecision?: boolean })?]>,
    { result: boolean; decision?: LeaderDecision } | null
  >(),
  discard: changeRpc<"discard">(),
  purge: changeRpc<"purge">(),
  releaseAll: changeRpc<"releaseAll">(),
  reset: changeRpc<"reset">(),
  redriveMessages: changeRpc<"redriveMessages">(),
  redriveSingle: changeRpc<"redriveSingle">(),
  jobStates: changeRpc<"jobStates">(),
  discardBefore: changeRpc<"discardBefore">(),
  acceptLoss: changeRpc<"acceptLoss">(),
});

/** Serves {@link QUEUE_RPC} for the partitions that this node leads. */
export function serveQueues(
  { clock, leader }: { clock: Clock; leader: LeaderQueues },
): LocalEndpoints<typeof QUEUE_RPC> {
  return serve(QUEUE_RPC, {
    awaitWork: async ({ id, version, waitMs }) => {
      const { promise, resolve } = Promise.withResolvers<void>();
      const cancel = leader.onWork({ id, version }, resolve);
      await withLimit(clock, waitMs, promise);
      cancel();
    },
    report: (ids) => leader.report(ids),
    acknowledge: (call) => leader.change(call, (queue) => queue.acknowledge(...call.args)),
    decide: async (call) => {
      const [, action, options] = call.args;
      const response = await leader.change(call, (queue) => queue.decide(...call.args));
      if (response === null) return null;
      const { result: decision } = response;
      if (options?.wantsDecision) return { result: decision.outcome === "done", decision };
      return { result: requireNotRunning(decision, action) };
    },
    discard: (call) => leader.change(call, (queue) => queue.discard(...call.args)),
    purge: (call) => leader.change(call, (queue) => queue.purge(...call.args)),
    releaseAll: (call) => leader.change(call, (queue) => queue.releaseAll(...call.args)),
    reset: (call) => leader.change(call, (queue) => queue.reset(...call.args)),
    redriveMessages: (call) => leader.change(call, (queue) => queue.redriveMessages(...call.args)),
    redriveSingle: (call) => leader.change(call, (queue) => queue.redriveSingle(...call.args)),
    jobStates: (call) => leader.change(call, (queue) => queue.jobStates(...call.args)),
    discardBefore: (call) => leader.change(call, (queue) => queue.discardBefore(...call.args)),
    acceptLoss: (call) => leader.change(call, (queue) => queue.acceptLoss()),
  });
}
