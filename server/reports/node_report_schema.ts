/**
 * The fields of a node that the metadata has. Only the HTTP server loads this file and Zod. Other
 * code imports the type.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";

const count = z.int().min(0);

/** The status of a node, from the responding node's point of view. */
export const NodeReport = z.object({
  id: count,
  address: z.string().describe("Advertised address for clients"),
  raftAddress: z.string().describe("Advertised address for other nodes"),
  zone: z.string().nullable().describe("Rack or availability zone"),
  machine: z.string().nullable().describe("The host that the node runs on"),
  raftRole: z.enum(["leader", "voter", "learner", "none"]).describe(
    "Role in the metadata Raft group",
  ),
  isLive: z.boolean(),
  isDraining: z.boolean().describe("Whether the node is being removed"),
  isDeclaredLost: z.boolean().describe("Whether an operator declared the node permanently lost"),
  leaderCount: count.describe("Number of open segments that the node leads"),
  replicaCount: count.describe("Number of segment replicas on the node"),
  version: z.string().describe("The release that the node ran at its last start"),
  build: z.string().describe("The commit of that release"),
  maxMetadataVersion: count.describe("The newest metadata version that the release supports"),
});
/** See {@link NodeReport}. */
export type NodeReport = z.infer<typeof NodeReport>;
