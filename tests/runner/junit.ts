/**
 * Parses the report that `deno test --junit-path` writes. Each test step is a separate test case.
 *
 * @module
 */

import type { TestResult } from "./results.ts";

/**
 * Deno escapes `<`, `>` and `"` in all attributes and text, so regular expressions suffice to parse
 * the report.
 */
const TEST_CASE = /<testcase name="([^"]*)" classname="([^"]*)"[^>]*?(?:\/>|>(.*?)<\/testcase>)/gs;
const PROBLEM = /<(?:failure|error)(?: message="([^"]*)")?[^>]*?(?:\/>|>([^<]*)<)/;
const TOTAL = /<testsuites [^>]*?tests="(\d+)"/;
/** `skippable()` appends the skip reason to the test's name. */
const SKIP_REASON = / \(skipped: (.*)\)$/s;
/** `file_group.ts` prefixes the test's name with its file. */
const FILE_AND_NAME = /^(.+?_test\.tsx?): (.*)$/s;
const ENTITIES: Readonly<Record<string, string>> = {
  amp: "&",
  apos: "'",
  gt: ">",
  lt: "<",
  quot: '"',
};

/**
 * Returns the results in a report.
 *
 * @throws {Error} if the report is incomplete, or has a malformed test case.
 */
export function parseJunit(xml: string): TestResult[] {
  const results = [...xml.matchAll(TEST_CASE)].map(([, name, file, body = ""]) => {
    const grouped = FILE_AND_NAME.exec(name!);
    return resultOf(body, {
      name: decode(grouped?.[2] ?? name!),
      file: decode(grouped?.[1] ?? file!),
    });
  });
  const total = TOTAL.exec(xml)?.[1];
  if (results.length !== Number(total)) {
    throw new Error(`the report declares ${total ?? "no"} tests, but contains ${results.length}`);
  }
  return results;
}

function resultOf(body: string, test: { name: string; file: string }): TestResult {
  // The path of a documentation example has a suffix with its line numbers and a file extension.
  const file = test.file.replace(/^\.\//, "").replace(/[#$]\d+-\d+\.\w+$/, "");
  const problem = PROBLEM.exec(body);
  if (problem !== null) {
    const detail = decode(problem[2] || problem[1] || "");
    return { file, name: test.name, status: "failed", detail };
  }
  if (!body.includes("<skipped")) return { file, name: test.name, status: "passed", detail: "" };
  const detail = SKIP_REASON.exec(test.name)?.[1] ?? "the test gives no reason";
  return { file, name: test.name.replace(SKIP_REASON, ""), status: "skipped", detail };
}

function decode(text: string): string {
  return text.replaceAll(/&(\w+);/g, (entity, name) => ENTITIES[name] ?? entity);
}
