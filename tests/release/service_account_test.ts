import assert from "node:assert/strict";
import { readOwnerToken } from "../../cli/common/mod.ts";
import { WalrusClient } from "../../client/mod.ts";
import { kcat } from "../cluster/kcat.ts";
import { until, withCluster } from "../cluster/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { usersBy } from "../helpers/users.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { startApiServer } from "./api_server.ts";
import { blocksIn } from "./hosts.ts";

const PRINCIPAL = "k8s:system:serviceaccount:shop:billing";
const POD = blocksIn("docs/operating/kubernetes.md").find(({ text }) => /kind: Pod/.test(text))!;

Deno.test("A pod logs in with its service account's token from a real API server", () =>
  inFolder(async (folder) => {
    await using processes = new AsyncDisposableStack();
    const kubectl = await startApiServer(folder, processes);
    await kubectl("create namespace shop");
    for (const name of ["walrus", "billing", "other"]) {
      await kubectl(`-n shop create serviceaccount ${name}`);
    }
    await Deno.writeTextFile(`${folder}/pod.yaml`, POD.text);
    await kubectl("create --filename=pod.yaml");
    const createToken = (args: string) => kubectl(`-n shop create token ${args}`);
    await Deno.writeTextFile(`${folder}/node-token`, await createToken("walrus"));
    // A kubelet makes the same request for a projected volume.
    const token = await createToken(
      "billing --audience=walrus.logs.svc --bound-object-kind=Pod --bound-object-name=billing",
    );
    const { issuer } = JSON.parse(await kubectl("get --raw /.well-known/openid-configuration"));
    const server = await kubectl("config view -o jsonpath={..server}");

    await withCluster({
      WALRUS_OIDC_ISSUER: `k8s=${issuer}`,
      WALRUS_OIDC_AUDIENCE: "walrus.logs.svc",
      WALRUS_OIDC_KEYS: `${server}/openid/v1/jwks`,
      WALRUS_OIDC_CA: `${folder}/apiserver.crt`,
      WALRUS_OIDC_PROVIDER_TOKEN_FILE: `${folder}/node-token`,
    }, async ({ clientPorts: [port], nodes: [node] }) => {
      const get = async (path: string, bearer: string) => {
        const headers = { authorization: `Bearer ${bearer}` };
        const response = await fetch(`http://127.0.0.1:${port}/v1/${path}`, { headers });
        return `${response.status} ${await response.text()}`;
      };
      await using admin = await WalrusClient.connect(node!.clientAddress, {
        ...LONG_TIMEOUT,
        password: readOwnerToken(node!.options.dataDir),
      });
      await admin.register("orders");
      await usersBy(admin).grant(PRINCIPAL, [
        { operation: "write", resource: "topic", name: "orders" },
        { operation: "read", resource: "topic", name: "orders" },
      ]);
      await until("the keys are loaded", async () => !/^503/.test(await get("session", token)));
      assert.match(await get("session", token), new RegExp(`^200 .*"${PRINCIPAL}"`));

      const login = [
        "-Xsecurity.protocol=SASL_PLAINTEXT",
        "-Xsasl.mechanism=PLAIN",
        "-Xsasl.username=@token",
        `-Xsasl.password=${token}`,
      ];
      await kcat(port!, [...login, "-P", "-t", "orders"], ["paid"]);
      const read = (bearer: string) => get("topics/orders/messages?offset=0", bearer);
      assert.match(await read(token), /^200 .*paid/);
      assert.match(await read(await createToken("other --audience=walrus.logs.svc")), /^403/);
      assert.match(await read(await createToken("billing")), /^401 .*aud/);
    }, { nodes: 1 });
  }));
