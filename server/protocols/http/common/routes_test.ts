import assert from "node:assert/strict";
import { z } from "@hono/zod-openapi";
import { fake } from "../../../../tests/helpers/fake.ts";
import { testAccess } from "../../../../tests/helpers/protocols/mod.ts";
import type { HttpDeps } from "./http_deps.ts";
import { newApp, noContent, route } from "./routes.ts";
import { Bytes, NewMessage } from "./message_json.ts";
import { AppendQuery } from "../routes/messages.ts";
import { problemResponse } from "./problems.ts";

/** Returns the API's error detail for a request with this query and body. */
async function detailOf(query: string, body: unknown, type = "application/json"): Promise<string> {
  const app = newApp();
  app.onError((error) => problemResponse(error));
  app.use((context, next) => {
    context.set("access", testAccess({}));
    return next();
  });
  const register = route("POST /", {
    id: "test",
    summary: "Validate",
    query: AppendQuery,
    json: z.union([NewMessage, z.array(NewMessage)]),
    response: noContent("The request is valid"),
  }, () => {});
  register(app, { deps: fake<HttpDeps>({}), tag: "Test" });
  const headers = { "Content-Type": type };
  const response = await app.request(
    `/${query}`,
    { method: "POST", headers, body: JSON.stringify(body) },
    { session: { memoryGate: { broker: (inner: unknown) => inner } } },
  );
  return response.status === 204 ? "" : (await response.json()).detail;
}

Deno.test("newApp() returns human-readable validation errors", async () => {
  assert.equal(await detailOf("?partition=3", { value: "x" }), "");
  assert.equal(
    await detailOf("?partition=first", { value: "x" }),
    "partition: expected an integer from 0 to 99999",
  );
  assert.equal(
    await detailOf("?partition=9".padEnd(40, "9"), { value: "x" }),
    "partition: expected an integer from 0 to 99999",
  );
  assert.equal(await detailOf("", { key: "x" }), "value: required");
  assert.equal(
    await detailOf("", { text: "x" }),
    "value: required; unknown field text: use value, key, headers, partition, timestamp",
  );
});

Deno.test("route() accepts a JSON body only with its media type", async () => {
  for (const type of ["", "text/plain"]) {
    assert.equal(
      await detailOf("", { value: "x" }, type),
      "expected Content-Type: application/json",
    );
  }
  assert.equal(await detailOf("", undefined), "Malformed JSON in request body, near position 0");
});

Deno.test("Bytes accepts only valid Base64, of any length", () => {
  const isTaken = (base64: string) => Bytes.safeParse({ base64 }).success;
  for (const text of ["", "QUJD", "QUI=", "QQ==", "A".repeat(16 * 1024 * 1024)]) {
    assert.ok(isTaken(text), text.slice(0, 9));
  }
  for (
    const text of ["Q", "QQ", "QUJ", "QUJDQ", "Q===", "QQ=", "QUI==", "QQ==QUJD", "QU D", "QU-D"]
  ) {
    assert.ok(!isTaken(text), text);
  }
});
