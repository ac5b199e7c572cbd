import assert from "node:assert/strict";

function packagesIn(path: string): Set<string> {
  return new Set(
    Object.keys(JSON.parse(Deno.readTextFileSync(new URL(path, import.meta.url))).npm),
  );
}

Deno.test("Tests run the product's package versions, and users download no large tool", () => {
  const product = packagesIn("../../deno.lock");
  assert.deepEqual([...product.difference(packagesIn("deno.lock"))], []);
  assert.doesNotMatch([...product].join(), /typescript|playwright|axe-core|oidc-provider/);
});
