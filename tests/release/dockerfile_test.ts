import assert from "node:assert/strict";
import { parse } from "yaml";
import { DENO_PINNED, ROOT } from "../../packaging/tools.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { shell } from "./artifacts.ts";
import { Container, restrict } from "./container.ts";

const ADDRESS = "192.0.2.1";
const SERVICE = parse(await Deno.readTextFile(`${ROOT}compose.yaml`)).services.walrus;
const HEALTH_CHECK: string = SERVICE.healthcheck.test.slice(1).join(" ");
const BUILDAH = "buildah --root $PWD/storage --runroot $PWD/run --storage-driver vfs";

/** Creates stand-ins for the base images, so that the test needs no registry. They trust the host's CAs. */
const CREATE_BASE_IMAGES = `
  chmod 755 .
  apt-config dump | grep -i '^Acquire::http' >apt.conf || true
  unshare --mount mmdebstrap --quiet --variant=minbase --aptopt=apt.conf bookworm debian.tar
  debian=$(${BUILDAH} from scratch) deno=$(${BUILDAH} from scratch)
  ${BUILDAH} add $debian debian.tar /
  ${BUILDAH} copy $debian "\${SSL_CERT_FILE:-/etc/ssl/certs/ca-certificates.crt}" /host.crt
  ${BUILDAH} config --env DENO_CERT=/host.crt $debian
  ${BUILDAH} commit --rm $debian docker.io/library/debian:12-slim
  ${BUILDAH} copy $deno "${Deno.execPath()}" /deno
  ${BUILDAH} commit --rm $deno docker.io/denoland/deno:bin-${DENO_PINNED}`;

const BUILD_BUNDLE = `
  ${BUILDAH} build --pull-never --isolation chroot -t walrus "${ROOT}${SERVICE.build}"
  ${BUILDAH} push -q --disable-compression walrus oci:layout:walrus
  umoci unpack --image layout:walrus bundle
  cp -a bundle/rootfs/var/lib/walrus volume`;

Deno.test("The Dockerfile builds an image that serves Kafka clients as compose.yaml runs it", () =>
  inFolder(async (folder) => {
    await shell(folder, CREATE_BASE_IMAGES);
    await shell(folder, BUILD_BUNDLE);
    const start = () =>
      Container.start(`${folder}/bundle`, (config) => {
        restrict(config, { source: `${folder}/volume`, destination: "/var/lib/walrus" });
        config.process.args.splice(1, Infinity, ...SERVICE.command.split(" "));
      });

    await using first = await start();
    await first.waitFor(HEALTH_CHECK);
    assert.equal(await first.exec("stat -c %U /proc/1"), "walrus");
    // The published port has the same address on the host.
    const kcat = `nsenter --net -t ${await first.pid()} kcat -b 127.0.0.1:8080`;
    await shell(folder, `echo hello | ${kcat} -t logs -P`);
    assert.equal(await first.stop(), 0);
    assert.doesNotMatch((await first.result()).log, /shim/);

    await using second = await start();
    await second.waitFor(HEALTH_CHECK);
    const fromContainer = `
      wget -q -O /dev/null http://${ADDRESS}:8080/ready
      echo ${ADDRESS} walrus >hosts
      unshare --mount sh -ec 'mount --bind hosts /etc/hosts; kcat -b walrus:9092 -t logs -C -e'`;
    assert.equal(await second.fromOutside(ADDRESS, fromContainer), "hello");
  }));
