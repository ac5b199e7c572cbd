/**
 * Fetch: reads record batches from many partitions, and long-polls until `minBytes` are available.
 *
 * @module
 */

import { endOnArrival, IdlePartitions, longPoll } from "../../../controller/mod.ts";
import { api, ERROR_CODES } from "./api.ts";
import { FetchRound } from "./fetch_round.ts";
import { FETCH, WAIT_MS_MAX } from "./fetch_schema.ts";

/**
 * Responds when `minBytes` are available, the wait times out, or a partition has an error. A
 * request without partitions returns immediately, because the Java client sends one to close its
 * fetch session and blocks on it in `close()`.
 */
export const Fetch = api(FETCH, async (request, call) => {
  const { broker } = call;
  const session = call.fetchSession().resolve(request, call);
  if (typeof session === "number") return { errorCode: session, responses: [] };
  const zone = request.rackId === "" ? null : broker.zoneFetch(request.rackId);
  const idle = new IdlePartitions(broker, zone);
  const routed = { broker, version: call.version, isInZone: zone?.isLocal ?? false };
  const state = { request, call, idle, routed, zone };
  let last: FetchRound;
  let hasWaited = false;
  const poll = async () =>
    last = await FetchRound.read(session?.activeTopics() ?? request.topics, state);
  const round = await longPoll(poll, {
    clock: call.clock,
    memory: call.memory,
    waitMs: Math.min(request.maxWaitMs, WAIT_MS_MAX),
    startWait: (targets, waitMs) => {
      if (!hasWaited) call.redirects.observe(routed, targets);
      // Without targets, it waits only for reads of existing records.
      hasWaited ||= targets.length > 0;
      if (session !== null) last.arrivals.add(session.changed);
      return endOnArrival(
        broker.waitForData(targets, waitMs, { followsLeaders: true }),
        last.arrivals,
      );
    },
    wait: call.wait,
    shouldStop: call.isFinishing,
  });
  for (const { buffer, release } of round.borrowed) call.onSent(release, buffer);
  if (round.lowerBounds.length > 0) await broker.raiseLowerBounds(round.lowerBounds);
  if (idle.needsConfirmation) await idle.confirm(round);
  zone?.countSent(round.bytes);
  call.redirects.maybeWithhold(routed, { hasWaited, round });
  const responses = session?.respond(round.responses, request, call) ?? round.responses;
  return { errorCode: ERROR_CODES.NONE, sessionId: session?.id ?? 0, responses };
});
