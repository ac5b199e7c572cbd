import assert from "node:assert/strict";
import { apiPath } from "./api_path.ts";
import { InvalidRequestError } from "./errors.ts";

Deno.test("apiPath() keeps an ordinary name readable", () => {
  assert.equal(apiPath(["groups", "app.v2_eu-1"]), "/v1/groups/app.v2_eu-1");
  assert.equal(apiPath(["users", "a b@ü"]), "/v1/users/a%20b%40%C3%BC");
  assert.equal(
    apiPath(["groups"], { after: "", limit: 0, a: ["/", "b"] }),
    "/v1/groups?limit=0&a=%2F&a=b",
  );
});

Deno.test("apiPath() encodes only the free name of a path", () => {
  assert.equal(
    apiPath(["topics", "groups", "queues", "a/?", "jobs", 1], { limit: 2 }),
    "/v1/topics/groups/queues/YS8_/jobs/1?limit=2&encoding=base64url",
  );
});

Deno.test("apiPath() rejects a segment that would name another object", () => {
  const paths = [
    ["topics", "a/b", "queues", "q"],
    ["topics", "groups", "a/b"],
    ["topics", ".."],
    ["groups", "", "history"],
    ["groups", "a\ud800"],
  ];
  for (const path of paths) assert.throws(() => apiPath(path), InvalidRequestError);
});
