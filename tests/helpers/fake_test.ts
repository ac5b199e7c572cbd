import assert from "node:assert/strict";
import { fake } from "./fake.ts";

interface Store {
  readonly name: string;
  open(): Promise<{ id: number; sizeBytes: number }>;
}

Deno.test("fake() accepts a subset of a type's members, and the compiler rejects invalid ones", async () => {
  const store = fake<Store>({ open: () => Promise.resolve({ id: 7 }) });
  assert.equal((await store.open()).id, 7);
  // @ts-expect-error: the method's result has the wrong type
  fake<Store>({ open: () => Promise.resolve({ id: "7" }) });
  // @ts-expect-error: the type has no such member
  fake<Store>({ close() {} });
});
