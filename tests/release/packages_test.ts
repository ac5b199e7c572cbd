import assert from "node:assert/strict";
import { inFolder } from "../helpers/world/mod.ts";
import { RELEASE, shell } from "./artifacts.ts";
import { bootDebian, installDebian } from "./debian.ts";

const CLI = "walrus cli --password-file /etc/walrus/password --wait 60s";
const SHARED_FILES =
  "/usr/bin/walrus /usr/share/man/man1/walrus.1.gz /usr/share/bash-completion/completions/walrus";

const FORMATS = {
  deb: { install: "dpkg --install /media/*amd64.deb", remove: "dpkg --purge walrus" },
  // rpm doesn't know the packages that dpkg has installed.
  rpm: {
    install: "rpm --upgrade --replacepkgs --nodeps /media/*x86_64.rpm",
    remove: "rpm --erase walrus",
  },
};

for (const [format, { install, remove }] of Object.entries(FORMATS)) {
  Deno.test(`The .${format} installs, runs a node under systemd, and is removed without its data`, () =>
    inFolder(async (folder) => {
      await installDebian(folder, ["rpm"]);
      await using host = await bootDebian(folder);
      await host.exec(`${install}; ls ${SHARED_FILES} /usr/share/zsh/*/_walrus`);
      const setPassword = `head -c 32 /dev/urandom | base64 >password
        install -m 0640 -g walrus password /etc/walrus/password`;
      await host.exec(`${setPassword}
        systemctl enable --now walrus
        ${CLI} register logs || { journalctl -u walrus; false; }
        ${CLI} put logs kept`);
      const process = "ps -o user=,pid= -p $(systemctl show --value -p MainPID walrus)";
      const node = await host.exec(process);
      assert.match(node, /^walrus +\d+$/);

      await host.exec(`${setPassword}; systemctl reload walrus`);
      await host.waitFor(`${CLI} nodes`);
      await host.exec(install);
      assert.equal(
        await host.exec(process),
        node,
        "a reload and an upgrade don't restart the node",
      );

      await host.exec(remove);
      const files = `${SHARED_FILES} /var/cache/walrus /etc/systemd/system/*/walrus.service`;
      assert.equal(await host.exec(`pgrep -u walrus || ls -d ${files} || true`), "");
      await host.exec(`${install}; systemctl start walrus`);
      assert.equal(await host.exec(`${CLI} get logs`), "kept");
    }));
}

Deno.test("The arm64 packages declare their architecture, and contain the archive's executable", async () => {
  assert.equal(await shell(RELEASE, "dpkg-deb --field *arm64.deb Architecture"), "arm64");
  assert.equal(await shell(RELEASE, "rpm -qp --qf '%{ARCH}' *aarch64.rpm"), "aarch64");
  const digest = await shell(
    RELEASE,
    "tar -xOf *aarch64.tar.gz --wildcards '*64/walrus' | sha256sum",
  );
  assert.equal(
    await shell(
      RELEASE,
      "dpkg-deb --fsys-tarfile *arm64.deb | tar -xO ./usr/bin/walrus | sha256sum",
    ),
    digest,
  );
  assert.ok((await shell(RELEASE, "rpm -qp --dump *aarch64.rpm")).includes(digest.split(" ")[0]!));
});
