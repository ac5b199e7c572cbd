import assert from "node:assert/strict";
import {
  DELIVER_AFTER,
  deliverAfterIn,
  isForOtherQueue,
  TARGET_QUEUE_HEADER,
} from "./control_headers.ts";

const NOW_MS = Date.parse("2027-01-01T00:00:00Z");
const DUE_MS = Date.parse("2027-01-31T08:00:00Z");

function parse(...texts: string[]): number | string {
  const headers = texts.flatMap((text) => [DELIVER_AFTER, text]);
  return deliverAfterIn([null, null, ...headers.map((t) => new TextEncoder().encode(t))], {
    dateMs: NOW_MS,
  });
}

Deno.test("deliverAfterIn() parses the timestamp formats of common languages, and rounds up", () => {
  const texts = [
    `${DUE_MS}`,
    `${DUE_MS - 1}.25`,
    "2027-01-31T08:00:00Z",
    "2027-01-31T07:59:59.999000001Z",
    "2027-01-31 08:00:00+00:00",
    "2027-01-31T03:00:00-0500",
    "2027-01-31T08:00Z[UTC]",
    "2027-01-31T09:00:00+01:00[Europe/Paris]",
  ];
  for (const text of texts) assert.equal(parse(text), DUE_MS, text);
  assert.equal(parse("0"), 0);
});

Deno.test("deliverAfterIn() returns the reason for an invalid timestamp", () => {
  const problems = {
    "is not a timestamp with a time zone": [
      "",
      "soon",
      "-1",
      "2027-01-31",
      "2027-01-31T08:00:00",
      "2027-02-30T08:00:00Z",
      "1".repeat(81),
    ],
    "looks like seconds or a duration": [`${DUE_MS / 1000}`, "86400000"],
    "is more than a year in the future": [`${DUE_MS * 1000}`, "2029-01-01T00:00:00Z"],
  };
  for (const [problem, texts] of Object.entries(problems)) {
    for (const text of texts) assert.match(`${parse(text)}`, new RegExp(`"${text}" ${problem}`));
  }
});

Deno.test("deliverAfterIn() uses the latest of several headers", () => {
  assert.equal(parse(`${NOW_MS}`, `${DUE_MS}`, `${NOW_MS}`), DUE_MS);
  assert.equal(typeof parse(`${NOW_MS}`, "soon"), "string");
});

Deno.test("isForOtherQueue() tells apart two names that differ in a byte order mark", () => {
  const header = [TARGET_QUEUE_HEADER, "\ufeffq"].map((text) => new TextEncoder().encode(text));
  assert.equal(isForOtherQueue([null, null, ...header], "\ufeffq"), false);
  assert.equal(isForOtherQueue([null, null, ...header], "q"), true);
});
