import assert from "node:assert/strict";
import { type ConnectionHistory, decideRedirect, type RoutedRequest } from "./redirect_rules.ts";

const KINDS = [
  "produce",
  "produceWithoutAcks",
  "fetch",
  "followerFetch",
  "delayedResponse",
] as const;
const USUAL = {
  leader: "otherAddress",
  isLeaving: false,
  isImpaired: false,
  isRejectingTurn: true,
  move: "none",
  hasNegotiated: true,
  hasWithheld: false,
} as const;

/** The decision for each of {@link KINDS}, the event, and its differences from {@link USUAL}. */
// deno-fmt-ignore
const TABLE: [string, string, Partial<RoutedRequest & ConnectionHistory>][] = [
  ["serve    serve    serve    serve    serve   ", "a healthy node that doesn't lead", {}],
  ["serve    serve    serve    serve    serve   ", "the leader", { leader: "here", isLeaving: true, isImpaired: true }],
  ["redirect serve    redirect serve    serve   ", "a stop", { isLeaving: true }],
  ["redirect serve    serve    serve    serve   ", "a stop, and the client stays", { isLeaving: true, isRejectingTurn: false }],
  ["serve    serve    serve    serve    serve   ", "a stop behind a load balancer", { isLeaving: true, leader: "sameAddress" }],
  ["redirect serve    redirect serve    serve   ", "a stop, without ApiVersions", { isLeaving: true, hasNegotiated: false }],
  ["redirect serve    redirect serve    serve   ", "a stop of an impaired node", { isLeaving: true, isImpaired: true }],
  ["redirect serve    redirect serve    withhold", "a move during a stop", { isLeaving: true, isRejectingTurn: false, move: "new" }],
  ["redirect redirect redirect redirect serve   ", "an impaired node", { isImpaired: true }],
  ["redirect redirect redirect redirect serve   ", "an impaired node behind a load balancer", { isImpaired: true, leader: "sameAddress" }],
  ["serve    serve    serve    serve    serve   ", "an impaired node, and the client stays", { isImpaired: true, isRejectingTurn: false }],
  ["serve    serve    redirect serve    withhold", "a move", { move: "new" }],
  ["serve    serve    serve    serve    withhold", "a move, without ApiVersions", { move: "new", hasNegotiated: false }],
  ["serve    serve    serve    serve    withhold", "a move behind a load balancer", { move: "new", leader: "sameAddress" }],
  ["serve    serve    serve    serve    withhold", "a move, and the client stays", { move: "old" }],
  ["serve    serve    serve    serve    serve   ", "a move, after a withheld response", { move: "old", hasWithheld: true }],
];

for (const [expected, event, differences] of TABLE) {
  Deno.test(`decideRedirect() for ${event}`, () => {
    const facts = { ...USUAL, ...differences };
    const decisions = KINDS.map((kind) => decideRedirect({ ...facts, kind }, facts));
    assert.deepEqual(decisions, expected.trim().split(/ +/));
  });
}
