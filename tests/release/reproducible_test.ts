import assert from "node:assert/strict";
import { ROOT } from "../../packaging/tools.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { RELEASE, shell } from "./artifacts.ts";

Deno.test("A build with another directory, umask, time zone and host name has the same checksums", () =>
  inFolder(async (folder) => {
    // The clone installs its own tools.
    await shell(
      folder,
      `
      umask 077
      git clone --quiet --shared "${ROOT}" other/clone
      cd other/clone
      git -C "${ROOT}" diff --binary HEAD | git apply --index --allow-empty
      TZ=Asia/Tokyo unshare --uts sh -ec 'hostname other; "${Deno.execPath()}" task release'`,
    );
    assert.equal(
      await shell(folder, "cat other/clone/dist/release/SHA256SUMS"),
      await shell(RELEASE, "cat SHA256SUMS"),
    );
  }));
