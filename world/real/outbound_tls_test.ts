import assert from "node:assert/strict";
import { makeCertificates, makeSelfSigned, openssl } from "../../tests/cluster/certificates.ts";
import { inFolder, testThatNeeds } from "../../tests/helpers/world/mod.ts";
import type { Connection, OutboundTls } from "../network.ts";
import { RealNetwork } from "./network.ts";

const test = testThatNeeds("openssl");

test("RealNetwork.connectTls() verifies both identities, and ignores the node's own settings", () =>
  inFolder(async (folder) => {
    const files = await makeCertificates(folder);
    const read = Deno.readTextFileSync;
    const foreign = await makeSelfSigned(`${folder}/foreign`);
    const encrypted = `${folder}/encrypted`;
    await openssl(
      "pkcs8",
      "-topk8",
      "-in",
      files.key,
      "-out",
      encrypted,
      "-passout",
      "pass:sesame",
    );
    const authorities = [read(files.authority)];
    const certificate = read(files.certificate);
    const network = new RealNetwork({
      authorities,
      identity: { certificate, key: read(files.key) },
    });
    const listener = await network.listen({ host: "127.0.0.1", port: 0 });
    const accepted: Connection[] = [];
    const accepting = (async () => {
      while (true) {
        const each = await listener.accept();
        if (each === null) break;
        accepted.push(each);
      }
    })();
    const outcome = (changes: Partial<OutboundTls>, host = "127.0.0.1") => {
      const tls = {
        authorities,
        identity: null,
        verifiesHost: true,
        timeoutMs: 60_000,
        ...changes,
      };
      return network.connectTls({ ...listener.address, host }, tls)
        .then((connection) => (connection.close(), "ok"), (error) => error.code);
    };
    try {
      const identity = { certificate, key: read(encrypted), passphrase: "sesame" };
      assert.equal(await outcome({ identity }), "ok");
      const both = `Bag Attributes\n${certificate}Bag Attributes\n${identity.key}`;
      const combined = { ...identity, certificate: both, key: both };
      assert.equal(await outcome({ identity: combined }), await outcome({ identity }));
      assert.equal(await outcome({ identity: { ...identity, passphrase: "x" } }), "OwnCertificate");
      assert.equal(
        await outcome({ identity: { ...identity, key: read(foreign.key) } }),
        "OwnCertificate",
      );
      assert.equal(await outcome({}, "localhost"), "PeerCertificate");
      assert.equal(await outcome({ verifiesHost: false }, "localhost"), "ok");
      const unusable = [authorities[0]!.replaceAll(" CERT", " TRUSTED CERT")];
      assert.equal(await outcome({ authorities: unusable, verifiesHost: false }), "Other");
      for (const authorities of [[], [read(foreign.certificate)]]) {
        assert.equal(await outcome({ authorities }), "PeerCertificate");
        assert.equal(
          await outcome({ authorities, verifiesHost: false }, "localhost"),
          "PeerCertificate",
        );
      }
    } finally {
      listener.close();
      await accepting;
      for (const connection of accepted) connection.close();
    }
  }));
