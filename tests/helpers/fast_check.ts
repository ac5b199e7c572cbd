/**
 * fast-check with a fixed seed (`world/test_effort.ts`). `deno.json` maps `fast-check` to this
 * file, so no property test can draw a seed of its own.
 *
 * @module
 */

import * as fc from "fast-check-library";
import { firstTestSeed } from "./world/test_effort.ts";

fc.configureGlobal({ seed: firstTestSeed() });

export default fc;
