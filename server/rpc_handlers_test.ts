import { silentLogger } from "../world/mod.ts";
import { RequestBugs } from "./common/mod.ts";
import assert from "node:assert/strict";
import { type Caller, METHOD, NO_CLUSTER, RpcCode, RpcRefusal } from "./rpc/mod.ts";
import { handlerOf, mustBeAllowed, type NodeHandlers } from "./rpc_handlers.ts";

Deno.test("mustBeAllowed() lets only streams of members call more than join and knownAddresses", () => {
  const allowed = (
    caller: { clusterId?: string; isProved: boolean; purpose: "stream" | "visit" },
  ) =>
    Object.entries(METHOD).filter(([, method]) => {
      try {
        mustBeAllowed({ nodeId: 2, clusterId: NO_CLUSTER, ...caller }, method);
        return true;
      } catch (error) {
        assert.ok(error instanceof RpcRefusal);
        return false;
      }
    }).map(([name]) => name).sort();
  const member = { clusterId: crypto.randomUUID(), isProved: true } as const;
  assert.deepEqual(allowed({ ...member, purpose: "stream" }), Object.keys(METHOD).sort());
  // A stranger may have passed a member's handshake on, and would get the cluster's secret.
  assert.deepEqual(allowed({ ...member, purpose: "visit" }), ["knownAddresses"]);
  for (const isProved of [false, true]) {
    assert.deepEqual(allowed({ isProved, purpose: "visit" }), ["join", "knownAddresses"]);
  }
  assert.deepEqual(allowed({ isProved: false, purpose: "stream" }), ["join", "knownAddresses"]);
});

Deno.test("handlerOf() refuses calls to parts that aren't there yet, and unknown methods", () => {
  const handlers: Partial<NodeHandlers> = { rollbackCounter: () => {} };
  const handle = handlerOf(1, {
    bugs: new RequestBugs({ clock: { nowMs: () => 0 }, logger: silentLogger }),
    handlers,
  });
  const caller = { nodeId: 2, isProved: true, purpose: "stream" } as Caller;
  const call = (method: number) => handle(caller, method, new Uint8Array(0));
  call(METHOD.rollbackCounter);
  assert.throws(() => call(METHOD.probe), { code: RpcCode.overloaded });
  Object.assign(handlers, { probe: () => {} });
  call(METHOD.probe);
  assert.throws(() => call(999), /upgrade this node/);
});
