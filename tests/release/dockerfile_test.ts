import assert from "node:assert/strict";
import { parse } from "yaml";
import { DENO_PINNED, ROOT } from "../../packaging/tools.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { shell } from "./artifacts.ts";
import { Container, restrict } from "./container.ts";

const SERVICE = parse(await Deno.readTextFile(`${ROOT}compose.yaml`)).services.walrus;
const HEALTH_CHECK: string = SERVICE.healthcheck.test.slice(1).join(" ");
const BUILDAH = "buildah --root $PWD/storage --runroot $PWD/run --storage-driver vfs";

/**
 * Creates stand-ins for the base images, so that the test needs no registry. They trust the host's
 * CAs.
 */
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

// The base image in tests/engines/ already has all packages, so it would hide a missing one.
Deno.test("The Dockerfile installs all that the build and the node need", () =>
  inFolder(async (folder) => {
    await shell(folder, CREATE_BASE_IMAGES);
    await shell(folder, BUILD_BUNDLE);
    await using node = await Container.start(`${folder}/bundle`, (config) => {
      restrict(config, { source: `${folder}/volume`, destination: "/var/lib/walrus" });
      config.process.args.splice(1, Infinity, ...SERVICE.command.split(" "));
    });

    await node.waitFor(HEALTH_CHECK);
    assert.equal(await node.exec("stat -c %U /proc/1"), "walrus");
    assert.equal(await node.stop(), 0);
    assert.doesNotMatch((await node.result()).log, /shim/);
  }));
