/**
 * A fake node on a local TCP port, for examples and tests.
 *
 * @module
 */

import { RealNetwork } from "../../../world/real/network.ts";
import { formatAddress } from "../../../world/network.ts";
import { FakeNode } from "./fake_node.ts";

/** Starts a fake node in this process. It stops when the result is disposed. */
export async function startFakeNode(): Promise<
  { readonly node: FakeNode; readonly address: string } & AsyncDisposable
> {
  const node = await FakeNode.start(new RealNetwork(), { host: "127.0.0.1", port: 0 });
  return {
    node,
    address: formatAddress(node.address),
    [Symbol.asyncDispose]() {
      node.stop();
      return Promise.resolve();
    },
  };
}
