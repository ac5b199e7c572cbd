/**
 * The calls about membership (peer_discovery.ts has its own).
 *
 * | method | request | reply |
 * | ------ | ------- | ----- |
 * | 2 join | node (metadata/command.ts) | cluster UUID string, the members' secret, sealed for the node (sealed_secret.ts), its rotation, list of nodes |
 * | 19 confirm secret | the newest rotation, proof of its secret for this connection | the same proof of the other side |
 * | 15 set availability | node epoch string of the caller, which stops; empty: it is available | |
 * | 16 await drained | node epoch string of the caller, which leads nothing any more | empty, when no call to it is open |
 *
 * @module
 */

import { bytes, list, string, struct } from "../../world/mod.ts";
import { type NodeInfo, nodeInfo } from "../metadata/mod.ts";
import type { NodeCall } from "../rpc/mod.ts";
import { type SealedSecret, sealedSecret } from "./sealed_secret.ts";

/** What a joining node gets. */
export interface JoinReply {
  clusterId: string;
  /** What its members prove to each other (cluster_keys.ts). */
  secret: SealedSecret;
  /** The rotation that brought the secret; empty if there was none. */
  rotation: Uint8Array;
  nodes: NodeInfo[];
}

/** A node wants to join. */
export const JOIN: NodeCall<NodeInfo, JoinReply> = {
  method: "join",
  request: nodeInfo,
  reply: struct({
    clusterId: string,
    secret: sealedSecret,
    rotation: bytes,
    nodes: list(nodeInfo),
  }),
};

/** A node says whether it may get anything new. */
export const SET_AVAILABILITY: NodeCall<string, object> = {
  method: "setAvailability",
  request: string,
  reply: struct({}),
};

/** A node that stops waits for calls that others have open to it. */
export const AWAIT_DRAINED: NodeCall<string, object> = {
  ...SET_AVAILABILITY,
  method: "awaitDrained",
};

/** After a rotation, both sides of an open connection prove the new secret. */
export const CONFIRM_SECRET: NodeCall<{ rotation: Uint8Array; proof: Uint8Array }, Uint8Array> = {
  method: "confirmSecret",
  request: struct({ rotation: bytes, proof: bytes }),
  reply: bytes,
};
