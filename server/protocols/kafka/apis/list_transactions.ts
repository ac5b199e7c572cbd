/**
 * ListTransactions: lists transactional ids. Tools query all nodes and merge the responses.
 *
 * @module
 */

import { compilePattern } from "../../../features/groups/mod.ts";
import { api, outcomeOf } from "./api.ts";
import { STATE_NAMES } from "./describe_transactions.ts";
import { listingOf } from "./listing.ts";

/** Kafka transaction states that Walrus never uses. */
const OTHER_STATES = ["Dead", "PrepareEpochFence"];

const IDLE_STATES = ["empty", "committed", "aborted"] as const;
const LISTING = {
  flexible: 0,
  row: { transactionalId: "string", producerId: "id64", transactionState: "string" },
} as const;

/** Version 1: duration filter. 2: transactional id pattern. */
export const ListTransactions = api({
  key: 66,
  versions: [0, 2],
  flexible: LISTING.flexible,
  request: {
    stateFilters: ["string"],
    producerIdFilters: ["id64"],
    durationFilter: { type: "int64", since: 1, default: -1 },
    transactionalIdPattern: { type: "string", since: 2, nullable: 2, default: null },
  },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    errorCode: "int16",
    unknownStateFilters: ["string"],
    transactionStates: [LISTING.row],
  },
}, (request, call) =>
  outcomeOf(async () => {
    const { durationFilter: durationMs, transactionalIdPattern: pattern } = request;
    const regex = pattern ? compilePattern(pattern) : null;
    const states = new Set(request.stateFilters);
    const producers = new Set(request.producerIdFilters);
    const cutoffMs = durationMs < 0 ? Infinity : call.clock.wallMs() - durationMs;
    const isUnfinishedOnly = states.size > 0 &&
      !IDLE_STATES.some((state) => states.has(STATE_NAMES[state]));
    const transactionStates = await listingOf(
      call,
      LISTING,
      (add) =>
        call.broker.transactions.list((id) => {
          const { producerId, startedMs, transactionalId } = id;
          const transactionState = STATE_NAMES[id.state];
          const matches = (states.size === 0 || states.has(transactionState)) &&
            (producers.size === 0 || producers.has(producerId)) && startedMs < cutoffMs &&
            (regex === null || regex.matches(transactionalId));
          if (matches) {
            add({ transactionalId, producerId, transactionState });
          }
        }, { isUnfinishedOnly }),
    );
    const validStates = [...Object.values(STATE_NAMES), ...OTHER_STATES];
    return {
      unknownStateFilters: [...states].filter((state) => !validStates.includes(state)),
      transactionStates,
    };
  }, "anyNode"));
