import assert from "node:assert/strict";
import * as client from "../client/mod.ts";
import * as library from "../mod.ts";

type ErrorClass = new (...args: never[]) => Error;

function errorClassesOf(module: object): Record<string, ErrorClass> {
  return Object.fromEntries(Object.entries(module).filter(([name]) => name.endsWith("Error")));
}

/** A query makes the runtime evaluate the module again, as a second bundle would. */
async function secondCopyOf(path: string): Promise<Record<string, ErrorClass>> {
  return errorClassesOf(await import(`${import.meta.resolve(path)}?copy`));
}

Deno.test("instanceof gives the same answers for the errors of a second copy", async () => {
  const first = errorClassesOf({ ...client, ...library });
  const second = {
    ...await secondCopyOf("../client/common/errors.ts"),
    ...await secondCopyOf("../storage/common/errors.ts"),
    DiskError: library.DiskError,
  } as typeof first;
  assert.notEqual(first.ClientError, second.ClientError);
  for (const [name, { prototype }] of Object.entries(first)) {
    const foreign = Object.create(second[name]!.prototype);
    for (const [other, type] of Object.entries(first)) {
      const isExpected = Object.prototype.isPrototypeOf.call(
        type.prototype,
        Object.create(prototype),
      );
      assert.equal(foreign instanceof type, isExpected, `${name} instanceof ${other}`);
    }
  }
});

Deno.test("instanceof still tells a program's subclass from its base, and rejects other values", () => {
  class OwnError extends client.ServerError {}
  assert(new OwnError() instanceof client.ServerError && new OwnError() instanceof OwnError);
  assert(!(new client.ServerError() instanceof OwnError));
  for (const value of [null, undefined, "ServerError", new Error()] as unknown[]) {
    assert(!(value instanceof client.ClientError));
  }
});
