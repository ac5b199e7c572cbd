import { deepStrictEqual, match, throws } from "node:assert/strict";
import { ServerError } from "../../client/mod.ts";
import { accessOf, readPasswords, readPem } from "./access.ts";
import { describeError } from "./exit.ts";
import { inFolder } from "../../tests/helpers/world/mod.ts";

const PEM = "-----BEGIN CERTIFICATE-----\nbm90IG9uZQ==\n-----END CERTIFICATE-----\n";

/** A stub for the password prompt. */
const ask = (user: string) => `typed by ${user}`;

Deno.test("accessOf() reads the files that the flags specify, and ignores empty flags", async () => {
  deepStrictEqual(accessOf({}, ask), {});
  deepStrictEqual(accessOf({ tlsCa: "", user: "", passwordFile: "" }, ask), {});
  deepStrictEqual(accessOf({ user: "alice" }, ask), { user: "alice", password: "typed by alice" });
  await inFolder((folder) => {
    Deno.writeTextFileSync(`${folder}/ca`, PEM);
    Deno.writeTextFileSync(`${folder}/password`, "new one\r\nold\n");
    const access = accessOf({ tlsCa: `${folder}/ca`, passwordFile: `${folder}/password` }, ask);
    deepStrictEqual(access, { password: "new one", tls: { authority: PEM } });
  });
});

Deno.test("readPasswords() and readPem() explain why a file is invalid", async () => {
  await inFolder((folder) => {
    const file = `${folder}/file`;
    throws(
      () => readPasswords("--password-file", file),
      /Can't read --password-file .*file: No such file/,
    );
    Deno.writeTextFileSync(file, "\n\r\n");
    throws(() => readPasswords("--password-file", file), /file is empty/);
    throws(() => readPem("--tls-cert", file), /--tls-cert .* is not a PEM file/);
    Deno.writeTextFileSync(file, `right\n${"ö".repeat(129)}`);
    throws(() => readPasswords("--password-file", file), /line 2 exceeds 256 bytes/);
    Deno.writeFileSync(file, Uint8Array.of(0x80, 0x81, 0x61));
    throws(() => readPasswords("--password-file", file), /file is not valid UTF-8/);
  });
});

Deno.test("describeError() suggests the password flag", () => {
  const messages = [
    "password required: send AUTH <password> first",
    "authentication required: use curl -u NAME:PASSWORD",
  ];
  for (const message of messages) {
    match(
      describeError(new ServerError(message), { withStack: false }),
      /^authentication required: specify --user <name> and --password-file <path>/,
    );
  }
});
