/**
 * RPC between nodes over any {@link Network}: handshakes, framing, connections to peers with
 * reconnects, timeouts, backpressure and liveness tracking. Each component declares its RPCs with
 * `service.ts`, and `dispatcher.ts` routes requests to them. Depends on `world/` and `common/`.
 *
 * @module
 */

export * from "../common/call_errors.ts";
export * from "./codecs.ts";
export * from "./dispatcher.ts";
export * from "./service.ts";
export {
  type Acceptance,
  HandshakeRejectedError,
  type Hello,
  NO_CLUSTER,
  type NodeIdentity,
  PROTOCOL_VERSION,
  type Rejection,
  RejectionCode,
} from "./handshake.ts";
export { ClaimKind, type NodeKeys, type ProvableClaim, type RotatingSecret } from "./proof.ts";
export { Peers, WARN_AFTER_SHUTDOWN_MS } from "./peers.ts";
export { ACCEPT_MS, type PortProbe } from "./port_probe.ts";
export type { Reply, ResponseMemory } from "./rpc_connection.ts";
export { type Caller, type RpcHandler, RpcServer } from "./rpc_server.ts";
