import assert from "node:assert/strict";

Deno.test("sendHttpRequest() sends no plaintext for this host to a proxy", async () => {
  const serve = (text: string) =>
    Deno.serve({ hostname: "127.0.0.1", port: 0, onListen: () => {} }, () => new Response(text));
  await using proxy = serve("proxy");
  await using provider = serve("provider");
  const script = `import { sendHttpRequest } from "${import.meta.resolve("./http_client.ts")}";
    const url = "http://127.0.0.1:${provider.addr.port}";
    console.log((await sendHttpRequest(url, { bytesMax: 100, timeoutMs: 60000 })).text);`;
  const env = { HTTP_PROXY: `http://127.0.0.1:${proxy.addr.port}`, NO_PROXY: "", no_proxy: "" };
  const { stdout } = await new Deno.Command(Deno.execPath(), { args: ["eval", script], env })
    .output();
  assert.equal(new TextDecoder().decode(stdout), "provider\n");
});
