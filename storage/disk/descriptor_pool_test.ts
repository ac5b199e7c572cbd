import assert from "node:assert/strict";
import type { DiskFile } from "../../world/mod.ts";
import { OPEN_FILES_MAX } from "./descriptor_pool.ts";
import { openDisk } from "./open_disk.ts";
import type { OpenFile } from "./open_file.ts";

const NAMES = Array.from({ length: OPEN_FILES_MAX + 20 }, (_, index) => `file-${index}`);

for (const disableUring of [true, false]) {
  const backend = disableUring ? "file calls" : "the default backend";
  Deno.test(`DescriptorPool closes only synced files, and reopens them (${backend})`, async () => {
    const directory = await Deno.makeTempDir({ prefix: "walrus_descriptors_" });
    for (const name of NAMES) Deno.writeTextFileSync(`${directory}/${name}`, `..${name}`);
    const disk = await openDisk({ directory, disableUring });
    const files: OpenFile[] = [];
    const transfer = (file: DiskFile, buffer: Uint8Array) => (
      { file, fileOffset: 0, buffer, bufferOffset: 0, length: buffer.length, got: 0 }
    );
    const write = (file: DiskFile) => [transfer(file, Uint8Array.of(7))];
    const firstByteOf = async (file: DiskFile) => {
      const read = transfer(file, new Uint8Array(1));
      await disk.read([read]);
      return read.buffer[0];
    };
    try {
      await disk.openIdle!(NAMES, {
        tailBytes: 6,
        onFile(file, tail) {
          assert.equal(new TextDecoder().decode(tail!), file.name.slice(-6));
          files.push(file as OpenFile);
        },
      });
      assert.ok(files.length === NAMES.length && files.every(({ isIdle }) => isIdle));
      const written = files.slice(0, 4) as [OpenFile, OpenFile, OpenFile, OpenFile];
      await disk.commit(write(written[0]), []);
      await disk.write(write(written[1]));
      await disk.commit(write(written[2]), [written[2]]);
      await disk.write(write(written[3]));
      await disk.sync([written[3]]);
      for (const file of files.slice(written.length)) await firstByteOf(file);
      assert.equal(files.filter(({ isIdle }) => !isIdle).length, OPEN_FILES_MAX);
      assert.deepEqual(written.map(({ isIdle }) => isIdle), [false, false, true, true]);
      assert.deepEqual(await Promise.all(written.map(firstByteOf)), [7, 7, 7, 7]);

      const gone = files.find(({ isIdle }) => isIdle)!;
      Deno.removeSync(`${directory}/${gone.name}`);
      await assert.rejects(disk.commit(write(gone), [gone]), { code: "NotFound" });
      await disk.commit(write(written[0]), [written[0]]);
    } finally {
      await disk.close();
      await Deno.remove(directory, { recursive: true });
    }
  });
}
