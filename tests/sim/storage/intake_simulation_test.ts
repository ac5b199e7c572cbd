import { testSeeds } from "../../helpers/world/mod.ts";
import { simulateIntake } from "./intake_simulation.ts";

Deno.test("The intake keeps each acknowledged entry through crashes and disk faults", async () => {
  for (const seed of testSeeds(60)) await simulateIntake(seed);
});
