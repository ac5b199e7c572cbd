/**
 * Planted bugs in fetch sessions. docs/internals/architecture.md defines the rules.
 *
 * @module
 */

import type { PlantedBug } from "./bugs.ts";

function foundBy(
  filter: string,
  { from, rule, to }: Record<"from" | "rule" | "to", string>,
): PlantedBug {
  const edits = [{ file: "server/protocols/kafka/apis/fetch_session.ts", from, to }];
  const test = { file: "tests/sim/protocols/fetch_sessions_test.ts", filter };
  return { rule, edits, scenario: null, seedsMax: 1, test };
}

/** The planted bugs of this file, by name. */
export const PLANTED_FETCH_SESSION_BUGS: Readonly<Record<string, PlantedBug>> = {
  sessionWaitsBeyondOffset: foundBy("hides no message", {
    rule: "FS1: a parked partition waits at the client's offset",
    from: "waitForData([position]",
    to: "waitForData([{ ...position, offset: position.offset + 1 }]",
  }),
  sessionIgnoresEpoch: foundBy("repeated epoch", {
    rule: "FS2: a request must have the next epoch",
    from: "epoch !== this.#session.epoch",
    to: "false",
  }),
  sessionSkipsAcls: foundBy("revoked ACL", {
    rule: "FS3: each request checks the ACLs of all topics",
    from: "!isAuthorized || ",
    to: "",
  }),
};
