import assert from "node:assert/strict";
import { progressText } from "./progress.ts";

Deno.test("progressText() shows a bar, and the remaining time once the rate is known", () => {
  assert.equal(
    progressText({ done: 1e9, totalBytes: 4e9, bytesPerMs: 2e5 }),
    "[######                  ]  25 %  1.0 GB of 4.0 GB, 200 MB/s, 15 s left",
  );
  assert.equal(
    progressText({ done: 0, totalBytes: 0, bytesPerMs: NaN }),
    "[                        ]   0 %  0 B of 0 B",
  );
});
