/**
 * In-process RPCs without a network. Bodies and errors are serialized as they are between nodes.
 *
 * @module
 */

import { rejectionOf, RemoteError } from "../../../server/common/mod.ts";
import {
  type Endpoints,
  type Peers,
  PROTOCOL_VERSION,
  type RpcCaller,
} from "../../../server/rpc/mod.ts";
import { ClaimKind } from "../../../server/rpc/proof.ts";

/** The caller of all RPCs: node 1, which is a member. */
export const CALLER: Readonly<RpcCaller> = {
  nodeId: 1,
  incarnation: "",
  nodeEpoch: "",
  claim: { kind: ClaimKind.secret, endS: 0 },
  isAuthenticated: true,
  version: PROTOCOL_VERSION,
};

/** Returns peers through which {@link CALLER} calls the endpoints of each node. */
export function loopbackPeers(endpointsOf: (node: number) => Endpoints): Pick<Peers, "call"> {
  return {
    async call(node, id, body) {
      const endpoint = Object.values(endpointsOf(node)).find(({ method }) => method.id === id)!;
      try {
        return await endpoint.dispatch(body, CALLER) as Uint8Array;
      } catch (error) {
        const { code, detail, message } = rejectionOf(error);
        throw new RemoteError(code, message, detail);
      }
    },
  };
}
