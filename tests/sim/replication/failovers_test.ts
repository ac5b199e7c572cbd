import { runSituation, type SituationName, SITUATIONS } from "./failovers.ts";

for (const [name, [shows]] of Object.entries(SITUATIONS)) {
  Deno.test(shows, async () => {
    for (const seed of [1, 2]) await runSituation(name as SituationName, seed);
  });
}
