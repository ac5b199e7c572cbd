import assert from "node:assert/strict";
import { fake } from "./fake.ts";

interface Store {
  readonly name: string;
  open(): Promise<{ id: number; sizeBytes: number }>;
}

Deno.test("fake() takes some members of a type, and the compiler refuses wrong ones", async () => {
  const store = fake<Store>({ open: () => Promise.resolve({ id: 7 }) });
  assert.equal((await store.open()).id, 7);
  // @ts-expect-error: a wrong type, in the result of a method
  fake<Store>({ open: () => Promise.resolve({ id: "7" }) });
  // @ts-expect-error: a member that the type lacks
  fake<Store>({ close() {} });
});
