/**
 * Installs Walrus from its repository, as the installation page says, outside the checkout.
 */

import assert from "node:assert/strict";
import { ROOT } from "../../packaging/tools.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { blocksIn, Project } from "./project.ts";

const PROGRAMS = "node npm npx git bash sh env mkdir chmod tar gzip basename sed uname";
const SERVE = "serve --dev --client-port 0";
const READY = /Ready in .* clients=(\S+)/;
const APP = `
  import { Walrus } from "@walrus/walrus";
  import { WalrusClient } from "@walrus/walrus/client";
  import { startWalrus } from "@walrus/walrus/testing";
  const node = await startWalrus();
  const client = await WalrusClient.connect(node.address);
  const log = await Walrus.open({ dataDir: "log" });
  await client.put("t", "hello");
  await log.appendForTopic("t", await client.get("t"));
  console.log(new TextDecoder().decode(await log.readNext("t", { checkpoint: true })));
  for (const each of [log, client]) await each.close();
  await node.stop();`;

Deno.test("Each install from the repository starts a node, stores a message and reads it", () =>
  inFolder(async (folder) => {
    await new Project(folder).run(`mkdir bin walrus shop
      for name in ${PROGRAMS}; do ln -s "$(command -v $name)" bin; done
      (cd "${ROOT}"; git ls-files -co --exclude-standard | tar -cT -) | tar -xC walrus
      cd walrus; git init -q; git add .; git -c user.name=a -c user.email=a@example.com commit -qm a`);
    const shop = new Project(`${folder}/shop`, `${folder}/bin`);
    const [npx, install, denoInstall] = blocksIn("docs/operating/install.md")
      .flatMap(({ text }) => text.split("\n")).filter((line) => /git\+|^deno install/.test(line))
      .map((line) => line.replace(/git\+\S+/, `git+file://${folder}/walrus`));
    const use = async (walrus: string) => {
      await shop.run(`${walrus} version`);
      await using node = shop.start(`${walrus} ${SERVE}`);
      const cli = `${walrus} cli --addr ${await node.waitFor(READY)}`;
      assert.match(await shop.run(`${cli} put t hello; ${cli} get t`), /^hello$/m);
    };

    await use(npx!.replace(/ serve$/, ""));
    await shop.run(`npm init -y; ${install}`);
    await use("walrus");
    shop.write("app.mjs", APP);
    assert.equal(await shop.run("node app.mjs"), "hello");
    await new Project(`${folder}/walrus`).run(`DENO_INSTALL_ROOT=${folder}/deno ${denoInstall}`);
    await Deno.symlink(Deno.execPath(), `${folder}/bin/deno`);
    await use(`${folder}/deno/bin/walrus`);
  }));
