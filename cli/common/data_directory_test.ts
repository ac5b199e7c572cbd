import assert from "node:assert/strict";
import { IDENTITY_FILES } from "../../server/mod.ts";
import { openDisk } from "../../storage/disk/mod.ts";
import { openLogStore } from "../../storage/mod.ts";
import { openIdentity } from "../../server/cluster/membership/identity.ts";
import { RealClock, RealRandom } from "../../world/real/mod.ts";
import { chownToDirectoryOwner, prepareDataDirectory } from "./data_directory.ts";
import { inFolder, skippable } from "../../tests/helpers/world/mod.ts";

const inDataDirectory = (test: (dataDir: string) => Promise<void>) =>
  inFolder((folder) => test(`${folder}/data`));

Deno.test("prepareDataDirectory() rejects a directory with unrelated files, and doesn't change it", () =>
  inDataDirectory(async (dataDir) => {
    await Deno.mkdir(dataDir);
    for (const name of ["checkpoint-a", "letters.txt"]) {
      await Deno.writeTextFile(`${dataDir}/${name}`, "dear diary");
    }
    await assert.rejects(
      prepareDataDirectory(dataDir, [null]),
      /unrelated files \(letters\.txt\) and no Walrus data/,
    );
    assert.equal([...Deno.readDirSync(dataDir)].length, 2);
  }));

Deno.test("prepareDataDirectory() accepts a node's directory without its lock file", () =>
  inDataDirectory(async (dataDir) => {
    const disk = await openDisk({ directory: dataDir });
    const world = { disk, clock: new RealClock(), random: new RealRandom() };
    await openIdentity(disk, 1, world.random);
    await (await openLogStore(world)).close();
    await disk.close();
    await Deno.remove(`${dataDir}/LOCK`);
    await prepareDataDirectory(dataDir, [null]);
    await Deno.writeTextFile(`${dataDir}/notes.txt`, "");
    await prepareDataDirectory(dataDir, [null]);
  }));

Deno.test("prepareDataDirectory() creates the directory if it will contain the log file", () =>
  inDataDirectory(async (dataDir) => {
    const logFile = `${dataDir}/walrus.log`;
    for (let start = 0; start < 2; start++) {
      await prepareDataDirectory(dataDir, [null, logFile]);
      await Deno.writeTextFile(logFile, "a line");
    }
    await assert.rejects(prepareDataDirectory(dataDir, [null]), /walrus\.log/);
    await prepareDataDirectory(`${dataDir}2`, [logFile]);
    await assert.rejects(Deno.stat(`${dataDir}2`), "only a log file needs it now");
  }));

Deno.test("a node's files are readable only by their owner, even in a world-readable directory", () =>
  inDataDirectory(async (dataDir) => {
    await Deno.mkdir(dataDir, { mode: 0o755 });
    const disk = await openDisk({ directory: dataDir });
    await disk.writeSmall("node.json", new Uint8Array(1));
    await disk.closeFile(await disk.open("data-00000001", { create: true }));
    await disk.close();
    const open = async () => {
      const names = (await Array.fromAsync(Deno.readDir(dataDir))).map(({ name }) => name);
      return names.filter((name) => (Deno.statSync(`${dataDir}/${name}`).mode! & 0o077) !== 0);
    };
    assert.deepEqual(await open(), []);
  }));

Deno.test("prepareDataDirectory() rejects an empty directory whose disk isn't mounted", () =>
  inFolder(async (folder) => {
    const tables = { configured: `${folder}/fstab`, mounted: `${folder}/mounts` };
    const point = `${await Deno.realPath(folder)}/the disk`;
    const written = point.replaceAll(" ", "\\040");
    await Deno.writeTextFile(
      tables.configured,
      `# ${point}\n/dev/a / ext4\nUUID=b ${written} ext4 defaults\n`,
    );
    // systemd's sandbox binds the directory onto itself.
    const root = "2 1 8:0 / / rw\n";
    await Deno.writeTextFile(tables.mounted, `${root}3 2 8:0 ${written} ${written} rw\n`);
    const dataDir = `${point}/walrus`;
    await Deno.mkdir(dataDir, { recursive: true });
    for (const directory of [dataDir, point, `${dataDir}/new`]) {
      await assert.rejects(
        prepareDataDirectory(directory, [null], tables),
        /its disk isn't mounted: .*the disk is listed in .*fstab/,
      );
    }
    await prepareDataDirectory(`${point} and another`, [null], tables);
    await Deno.writeTextFile(
      tables.mounted,
      `${root}3 2 8:16 / ${written} rw\n4 3 8:16 / ${written} rw\n`,
    );
    await prepareDataDirectory(dataDir, [null], tables);
    // A node that already uses the directory without the mount still starts.
    await Deno.writeTextFile(tables.mounted, "");
    await Deno.writeTextFile(`${dataDir}/LOCK`, "");
    await prepareDataDirectory(dataDir, [null], tables);
  }));

Deno.test("prepareDataDirectory() recognizes a mounted Btrfs subvolume that is nested in the root's", () =>
  inFolder(async (folder) => {
    const tables = { configured: `${folder}/fstab`, mounted: `${folder}/mounts` };
    const point = `${await Deno.realPath(folder)}/var`;
    await Deno.writeTextFile(
      tables.mounted,
      `2 1 0:30 /@ / rw\n3 2 0:30 /@${point} ${point} rw\n`,
    );
    const prepare = async (options: string) => {
      await Deno.writeTextFile(tables.configured, `UUID=a ${point} btrfs ${options} 0 0\n`);
      await prepareDataDirectory(`${point}/walrus`, [], tables);
    };
    await prepare(`subvol=/@${point}`);
    await prepare(`noatime,subvol=@${point},ssd`);
    await assert.rejects(prepare("subvol=@data"), /isn't mounted/);
  }));

Deno.test(
  skippable(
    "chownToDirectoryOwner() changes only the node's files",
    Deno.uid() === 0 ? null : "it needs root",
  ),
  () =>
    inDataDirectory(async (dataDir) => {
      const disk = await openDisk({ directory: dataDir });
      await (await openLogStore({ disk, clock: new RealClock(), random: new RealRandom() }))
        .close();
      await disk.close();
      for (const name of ["node.json", "ca.key"]) {
        await Deno.writeTextFile(`${dataDir}/${name}`, "");
      }
      await Deno.chown(dataDir, 1234, 1234);
      await chownToDirectoryOwner(dataDir);
      const names = [...Deno.readDirSync(dataDir)].map(({ name }) => name);
      assert.deepEqual(names.filter((name) => Deno.statSync(`${dataDir}/${name}`).uid === 0), [
        "ca.key",
      ]);
    }),
);

Deno.test("prepareDataDirectory() names a node's directory inside the data directory", () =>
  inDataDirectory(async (dataDir) => {
    await Deno.mkdir(`${dataDir}/1`, { recursive: true });
    for (const name of IDENTITY_FILES) await Deno.writeTextFile(`${dataDir}/1/${name}`, "");
    await assert.rejects(prepareDataDirectory(dataDir, []), /specify --data-dir \S+data\/1 /);
  }));
