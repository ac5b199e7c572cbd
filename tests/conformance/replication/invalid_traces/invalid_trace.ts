/**
 * The type of an invalid trace: a sequence of events in which one event violates the specification.
 *
 * @module
 */

import type { TraceEvent } from "../../../../server/replication/segment/mod.ts";

/** A test case for the conformance checker. */
export interface InvalidTrace {
  /** A description of the violation. */
  name: string;
  /** The rule or property that rejects the offending event. */
  rule: string;
  before: TraceEvent[];
  invalidEvent: TraceEvent;
  /** Valid events that can follow `before` in place of the offending event. */
  after: TraceEvent[];
}
