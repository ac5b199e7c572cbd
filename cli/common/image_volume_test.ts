import assert from "node:assert/strict";
import { IDENTITY_FILES } from "../../server/mod.ts";
import { inFolder } from "../../tests/helpers/world/mod.ts";
import { validateImageDataDir } from "./image_volume.ts";

Deno.test("validateImageDataDir() refuses to leave the directory that an older image used", () =>
  inFolder(async (folder) => {
    const files = { node: IDENTITY_FILES[0], other: IDENTITY_FILES[0], empty: ".keep", input: "a" };
    for (const [name, file] of Object.entries(files)) {
      await Deno.mkdir(`${folder}/${name}`);
      await Deno.writeTextFile(`${folder}/${name}/${file}`, "");
    }
    const validate = (volume: string, former: string, variable?: string) =>
      validateImageDataDir(variable && `${folder}/${variable}`, {
        volume: volume && `${folder}/${volume}`,
        former: `${folder}/${former}`,
      });
    assert.throws(() => validate("empty", "node"), /WALRUS_DATA_DIR=\S+node\./);
    assert.throws(() => validate("other", "node"), /node has a node's data/);
    assert.throws(() => validate("missing", "empty"), /empty is mounted/);
    assert.throws(() => validate("node", "missing", "empty"), /WALRUS_DATA_DIR=\S+node\./);
    validate("", "node");
    validate("empty", "missing");
    validate("empty", "input");
    validate("node", "empty");
    validate("other", "node", "node");
    validate("empty", "missing", "missing");
  }));
