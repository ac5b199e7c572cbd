import assert from "node:assert/strict";
import { NO_QUOTA } from "../../server/common/mod.ts";
import { serveTestIssuer } from "../helpers/users/mod.ts";
import { HEAP_MEASURED, heapBytesOf, withCluster } from "./mod.ts";

/** Enough principals to fill all bounded caches. */
const WARM_UP = 12_000;
const PRINCIPALS = 100_000;
/** Less than the name of each principal would need. */
const GROWTH_BYTES_MAX = 2e6;

Deno.test("100,000 principals with a default quota and an audit log leave the heap flat", async (test) => {
  await using issuer = await serveTestIssuer();
  const folder = await Deno.makeTempDir();
  await using _removal = { [Symbol.asyncDispose]: () => Deno.remove(folder, { recursive: true }) };
  await Deno.writeTextFile(`${folder}/password`, "a long cluster password");
  const environment = {
    ...HEAP_MEASURED.environment,
    WALRUS_OIDC_ISSUER: issuer.url,
    WALRUS_OIDC_AUDIENCE: "walrus",
    WALRUS_AUDIT_LOG: `${folder}/audit`,
    WALRUS_CLUSTER_PASSWORD_FILE: `${folder}/password`,
  };
  await withCluster(environment, async (running) => {
    const send = async (path: string, authorization: string, init: RequestInit = {}) => {
      const headers = { authorization, "content-type": "application/json" };
      const response = await fetch(`http://127.0.0.1:${running.clientPorts[0]}/v1/${path}`, {
        ...init,
        headers,
      });
      assert.equal(response.status, 200, await response.text());
    };
    const body = JSON.stringify({ quota: { ...NO_QUOTA, producerByteRate: 1e6 } });
    await send("users/*", `Basic ${btoa(":a long cluster password")}`, { method: "PUT", body });
    let count = 0;
    const heapAfter = async (total: number) => {
      await Promise.all(Array.from({ length: 8 }, async () => {
        while (count++ < total) {
          await send(
            "topics",
            `Bearer ${await issuer.token({ sub: `user-${count}`, groups: [`group-${count}`] })}`,
          );
        }
      }));
      return (await heapBytesOf(running))[0]!;
    };
    const before = await heapAfter(WARM_UP);
    const after = await heapAfter(WARM_UP + PRINCIPALS);
    await test.step(`from ${before} to ${after} bytes`, () =>
      assert.ok(after - before < GROWTH_BYTES_MAX));
  }, { nodes: 1, script: HEAP_MEASURED.script, access: { password: "a long cluster password" } });
});
