/**
 * What the Raft leader's tasks for one mirror work with.
 *
 * @module
 */

import type { MirrorSpec } from "../../metadata/mod.ts";
import type { MirrorContext } from "./context.ts";
import type { MirrorNodes } from "./mirror_nodes.ts";
import type { Source } from "./source.ts";
import type { UnverifiedCommits } from "./unverified_commits.ts";

/** A running mirror owns one. */
export interface MirrorSession {
  /** The id of the source cluster. */
  readonly clusterId: string;
  readonly context: MirrorContext;
  readonly nodes: MirrorNodes;
  readonly source: Source;
  readonly spec: MirrorSpec;
  readonly unverifiedCommits: UnverifiedCommits;
}
