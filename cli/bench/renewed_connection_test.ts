import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { Bench } from "../../tests/helpers/client/client_bench.ts";
import { textRequest } from "./load.ts";
import { RenewedConnection } from "./renewed_connection.ts";

const OK = [2, 0, 0, 0, 0x4f, 0x4b];

Deno.test("RenewedConnection delivers each response across tokens, whether busy or idle", async () => {
  const bench = await Bench.make();
  const logins: string[] = [];
  bench.a.topics.set("t", { messages: [], cursor: 0 });
  let token = "a";
  const connection = await bench.run(RenewedConnection.open({
    tokens: { current: () => token, get: () => Promise.resolve(token) },
    isBigEndian: false,
    open(login) {
      logins.push(login);
      return bench.network.host("client").connect(bench.addresses[0]!, { timeoutMs: 1000 });
    },
  }));
  const put = () => bench.run(connection.write(textRequest("t", Uint8Array.of(1)).bytes));
  const read = async (responses: number) => {
    const bytes = new Uint8Array(responses * OK.length);
    for (const at of bytes.keys()) {
      strictEqual(await connection.read(bytes.subarray(at, at + 1)), 1);
    }
    return [...bytes];
  };
  await put();
  await put();
  token = "b";
  await put();
  deepStrictEqual(await bench.run(read(3)), [...OK, ...OK, ...OK]);
  const pending = read(1);
  token = "c";
  await put();
  deepStrictEqual(await bench.run(pending), OK);
  deepStrictEqual(logins, ["a", "b", "c"]);
});
