/**
 * Calls between nodes over any {@link Network}: handshakes, frames, one connection per peer with reconnects, time
 * limits and bounds, and which nodes are alive. Each part declares its own RPCs with
 * `service.ts`, and `dispatcher.ts` passes requests to them. Uses `world/` and `common/`.
 *
 * @module
 */

export * from "../common/call_errors.ts";
export * from "./codecs.ts";
export * from "./dispatcher.ts";
export * from "./service.ts";
export {
  type Admission,
  HandshakeRejectedError,
  type Hello,
  NO_CLUSTER,
  type NodeIdentity,
  PROTOCOL_VERSION,
  type Refusal,
  RejectionCode,
} from "./handshake.ts";
export { ClaimKind, type NodeKeys, type ProvableClaim, type RotatingSecret } from "./proof.ts";
export { Peers } from "./peers.ts";
export { ACCEPT_MS, type PortProbe } from "./port_probe.ts";
export { DEAD_AFTER_MS, type Reply, type ResponseMemory } from "./rpc_connection.ts";
export { type Caller, type RpcHandler, RpcServer } from "./rpc_server.ts";
