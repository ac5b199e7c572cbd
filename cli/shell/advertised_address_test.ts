import assert from "node:assert/strict";
import { advertisedAddressNote } from "./advertised_address.ts";

async function advice(reached: string, advertised: string, machine = "laptop"): Promise<string> {
  const note = await advertisedAddressNote(reached, {
    nodes: advertised.split(",").map((address) => ({ address, machine: "container" })),
    machine,
    isReachable: ({ host }) => Promise.resolve(host !== "pod"),
  });
  return note?.advice ?? "";
}

Deno.test("advertisedAddressNote() names the setting for a misleading address", async () => {
  assert.match(await advice("127.0.0.1:23092", "127.0.0.1:8080"), /advertise-port 23092/);
  assert.match(await advice("walrus:8080", "127.0.0.1:8080"), /advertise-host walrus /);
  assert.match(await advice("127.0.0.1:8080", "pod:8080"), /listener 9094=127.0.0.1:8080/);
  assert.match(await advice("127.0.0.1:8080", "pod:1,pod:2"), /each node/);
});

Deno.test("advertisedAddressNote() accepts balancers, proxies and the node's own host", async () => {
  assert.equal(await advice("localhost:8080", "127.0.0.1:8080"), "");
  assert.equal(await advice("balancer:80", "pod:8080,db2:8080"), "");
  assert.equal(await advice("https://proxy/walrus", "pod:8080"), "");
  assert.equal(await advice("127.0.0.1:8080", "127.0.0.1:23092", "container"), "");
});
