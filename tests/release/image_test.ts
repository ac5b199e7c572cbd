import assert from "node:assert/strict";
import { parse } from "yaml";
import { ROOT } from "../../packaging/tools.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { emulatingShell, shell, unpackImage } from "./artifacts.ts";
import { Container, restrict } from "./container.ts";

const ADDRESS = "192.0.2.1";
const ARBITRARY_USER = { uid: 1_000_670_000, gid: 0 };
const COMPOSE = parse(await Deno.readTextFile(`${ROOT}packaging/files/compose.yaml`));
const HEALTH_CHECK: string = COMPOSE.services["walrus-1"].healthcheck.test.slice(1).join(" ");

Deno.test("The image's serve --dev serves Kafka clients outside a restricted container", () =>
  inFolder(async (folder) => {
    await unpackImage("amd64", folder);
    await shell(folder, "mkdir -m 0777 tmp");
    await using node = await Container.start(`${folder}/bundle`, (config) => {
      restrict(config, { source: `${folder}/tmp`, destination: "/tmp" });
      config.process.user = { uid: 4242, gid: 4242 };
      config.process.args.splice(1, Infinity, "serve", "--dev");
      config.process.env.push(`WALRUS_CLIENT_ADVERTISE_HOST=${ADDRESS}`);
    });
    await node.waitFor(HEALTH_CHECK);
    assert.equal(await node.exec("stat -c %u /proc/1"), "4242");
    assert.match(await node.exec("walrus version"), /io_uring is not permitted/);
    await assert.rejects(node.exec("touch /var/lib/x"), /Read-only file system/);
    const kcat = `kcat -b ${ADDRESS}:8080 -t logs`;
    assert.equal(
      await node.fromOutside(ADDRESS, `echo hello | ${kcat} -P; ${kcat} -C -e`),
      "hello",
    );
    assert.equal(await node.stop(), 0);
    assert.equal(await shell(folder, "ls -A tmp"), "");
  }));

for (const user of [null, ARBITRARY_USER]) {
  Deno.test(`The image keeps messages in its volume, as user ${user?.uid ?? "walrus"}`, () =>
    inFolder(async (folder) => {
      await unpackImage("amd64", folder);
      // Docker initializes a new volume in the same way.
      await shell(folder, "cp -a bundle/rootfs/var/lib/walrus volume");
      await shell(folder, "openssl rand -hex 16 | install -m 0644 /dev/stdin bundle/rootfs/secret");
      const cli = "walrus cli --password-file /secret";
      const start = () =>
        Container.start(`${folder}/bundle`, (config) => {
          restrict(config, { source: `${folder}/volume`, destination: "/var/lib/walrus" });
          config.process.env.push("WALRUS_CLUSTER_PASSWORD_FILE=/secret");
          if (user !== null) config.process.user = user;
        });
      await using first = await start();
      await first.waitFor(HEALTH_CHECK);
      assert.equal(await first.exec("stat -c %u /proc/1"), `${user?.uid ?? 65532}`);
      await first.exec(`${cli} register logs; ${cli} put logs kept`);
      assert.equal(await first.stop(), 0);
      await using second = await start();
      await second.waitFor(HEALTH_CHECK);
      assert.equal(await second.exec(`${cli} get logs`), "kept");
    }));
}

Deno.test("The image's runtime trusts the certificates in /etc/ssl/certs", () =>
  inFolder(async (folder) => {
    await unpackImage("amd64", folder);
    const root = `${folder}/bundle/rootfs`;
    await shell(
      root,
      `
      issue() { openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=$1 -keyout $1.key -out $1.crt "\${@:2}"; }
      issue ca
      issue node -CA ca.crt -CAkey ca.key -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE
      chmod 644 node.* ca.crt`,
    );
    await using node = await Container.start(`${folder}/bundle`, ({ process }) => {
      process.args.splice(
        1,
        Infinity,
        "serve",
        "--dev",
        "--tls-cert=/node.crt",
        "--tls-key=/node.key",
      );
    });
    await node.waitFor("walrus cli --tls-ca /ca.crt nodes");
    const request = `/usr/lib/walrus/walrus eval 'await fetch("https://127.0.0.1:8080/live")'`;
    await assert.rejects(node.exec(request), /UnknownIssuer/);
    await shell(root, "cat ca.crt >>etc/ssl/certs/ca-certificates.crt");
    await node.exec(request);
  }));

Deno.test("The arm64 image starts under emulation, and has CA certificates", () =>
  inFolder(async (folder) => {
    await unpackImage("arm64", folder);
    const root = `${folder}/bundle/rootfs`;
    const script =
      "mount --rbind /dev dev; mount --rbind /proc proc; chroot . /bin/sh -c '/usr/bin/walrus version'";
    assert.match(await emulatingShell(root, script), /^runtime .*aarch64/m);
    const certificates = await shell(
      root,
      "openssl storeutl -noout -text etc/ssl/certs/ca-certificates.crt",
    );
    assert.ok(certificates.includes("Amazon Root CA 1"));
  }));
