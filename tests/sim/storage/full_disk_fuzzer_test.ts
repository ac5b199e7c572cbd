import { testSeeds } from "../../helpers/world/mod.ts";
import { fuzzFullDisk } from "./full_disk_fuzzer.ts";

Deno.test("The embedded log keeps every acknowledged entry on a disk that keeps filling up", async () => {
  for (const seed of testSeeds(60)) await fuzzFullDisk(seed);
});
