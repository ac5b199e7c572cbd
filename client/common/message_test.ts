import { deepStrictEqual, rejects, throws } from "node:assert/strict";
import { InvalidRequestError } from "./errors.ts";
import { recordOf } from "./message.ts";
import { Bench } from "../../tests/helpers/client/client_bench.ts";

/** Invalid values that untyped callers may pass. */
const PROBLEMS: unknown[] = [
  { order: 1 },
  new ArrayBuffer(4),
  Uint16Array.of(258, 772),
  [1, 2],
  7,
  null,
  undefined,
];

Deno.test("WalrusClient rejects a value that is not a message, and remains usable", async () => {
  const bench = await Bench.make();
  const client = await bench.connect();
  await bench.run(client.register("t"));
  for (const misfit of PROBLEMS as string[]) {
    await rejects(
      client.put("t", misfit),
      /A message must be a string or a Uint8Array, not .+/,
    );
    await rejects(client.produce("t", ["good", misfit]), InvalidRequestError);
  }
  await bench.run(client.put("t", new TextEncoder().encode("x")));
  deepStrictEqual(bench.a.texts("t"), ["x"]);
});

Deno.test("recordOf() rejects undefined values and unknown fields", () => {
  const mistakes: object[] = [
    { value: undefined },
    { value: undefined, partition: 0, offset: 0 },
    { headers: { source: undefined } },
    { headers: [{ name: "source" }] },
    { partition: 1 },
    { timestamp: 1 },
  ];
  for (const fields of mistakes) {
    throws(() => recordOf({ value: "v", ...fields }, 0), /^TypeError: .* Usage: \{ value/);
  }
});
