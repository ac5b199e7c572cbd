import { deepEqual, match } from "node:assert/strict";
import { goalsReport, rowReport } from "./report.ts";
import type { Row } from "./row.ts";
import type { Results } from "./turns.ts";

const ROW: Row = {
  title: "a row",
  compared: ["rate"],
  ratios: { "many ÷ other's rate": { of: "many", by: "rate", at: "other" } },
  goals: { "rate ÷ kafka": ["≥", 2], "many ÷ other's rate": ["≤", 0.4], many: ["≤", 5] },
  load: () => Promise.resolve(),
};

function resultsOf(all: Record<string, Record<string, number[]>>): Results {
  const servers = Object.entries(all).map(([name, values]) =>
    [name, { version: "", samples: new Map(Object.entries(values)) }] as const
  );
  const noise = new Map([["stolen, %", [1, 2, 30]]]);
  return { servers: new Map(servers), skipped: new Map([["redis", "not found"]]), noise };
}

function linesOf(text: string): string[] {
  return text.replace(/ +/g, " ").split("\n").filter((line) => !line.startsWith("| -"));
}

Deno.test("rowReport() computes ratios per round, and checks the median against the goal", () => {
  const results = resultsOf({
    other: { rate: [10, 2, 10], many: [1, 1, 1] },
    walrus: { rate: [10, 2, 30], many: [5, 6, 3] },
    kafka: { rate: [5, 2, 10] },
  });
  deepEqual(linesOf(rowReport(ROW, results)), [
    "| | other | walrus | kafka | walrus ÷ other | goal |",
    "| rate | 10 (2–10) | 10 (2–30) | 5 (2–10) | 1 (1–3) | |",
    "| many | 1 (1–1) | 5 (3–6) | | 5 (3–6) | ≤ 5: met, 2 of 3 rounds pass |",
    "| rate ÷ kafka | 1 (1–2) | 2 (1–3) | | 1 (1–3) | ≥ 2: met, 2 of 3 rounds pass |",
    "| many ÷ other's rate | 0.1 (0.1–0.5) | 0.5 (0.3–3) | | 5 (3–6) | ≤ 0.4: MISSED, 1 of 3 rounds pass |",
    "",
    "Noise: stolen, %: 2 (1–30).",
    "redis was skipped: not found.",
  ]);
});

Deno.test("goalsReport() does not report a goal as met if its peer was not measured", () => {
  const text = goalsReport([["one", ROW, resultsOf({ walrus: { rate: [10], many: [1] } })]]);
  match(text, /rate ÷ kafka .*≥ 2: not measured/);
  match(text, /other's rate .*≤ 0.4: not measured/);
  match(text, /many .*≤ 5: met/);
});
