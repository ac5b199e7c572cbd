/**
 * Runs tests of the web console in headless Chromium.
 *
 * @module
 */

/// <reference lib="dom" />

import assert from "node:assert/strict";
import axe from "../tools/axe.ts";
import { type Browser, chromium, type Page } from "../tools/playwright.ts";

/** Executable names of Chromium on different systems. */
const NAMES = ["chromium", "chromium-browser", "google-chrome"] as const;
/**
 * Timeout for any action in the console. Some test hosts are busy and eight times slower than
 * others.
 */
const WAIT_TIMEOUT_MS = 120_000;

/** A running browser. */
export interface TestBrowser {
  /** Opens a tab. Its errors are collected in `problems`. */
  open(
    address: string,
    options?: { colorScheme?: "light" | "dark"; width?: number },
  ): Promise<Page>;
  /** Script errors and Content Security Policy violations of all pages. */
  readonly problems: readonly string[];
}

/** Path of the browser, or `null` if none is installed. */
export const BROWSER_PATH: string | null = findBrowser();
/** Suffix with the skip reason, for the names of tests that need a browser. */
export const WHY_SKIPPED: string = BROWSER_PATH === null
  ? " (skipped: Chromium is not installed)"
  : "";

function findBrowser(): string | null {
  const folders = (Deno.env.get("PATH") ?? "").split(":");
  const paths = folders.flatMap((folder) => NAMES.map((name) => `${folder}/${name}`));
  return paths.find((path) => {
    try {
      return Deno.statSync(path).isFile;
    } catch {
      return false;
    }
  }) ?? null;
}

/** Starts a browser for a test, and always closes it afterwards. */
export async function withBrowser(test: (browser: TestBrowser) => Promise<void>): Promise<void> {
  const browser: Browser = await chromium.launch({
    executablePath: BROWSER_PATH!,
    args: [
      // Chromium's sandbox doesn't work as root, which is common in containers.
      "--no-sandbox",
      // For the proxy tests.
      "--host-resolver-rules=MAP *.example.com 127.0.0.1",
      "--ignore-certificate-errors",
    ],
    timeout: WAIT_TIMEOUT_MS,
  });
  const problems: string[] = [];
  try {
    await test({
      problems,
      open: async (address, { colorScheme = "light", width = 1280 } = {}) => {
        const page = await browser.newPage({ colorScheme, viewport: { width, height: 800 } });
        page.setDefaultTimeout(WAIT_TIMEOUT_MS);
        page.on("pageerror", (error) => problems.push(`${error}`));
        page.on("console", (message) => {
          if (/Content.Security.Policy/.test(message.text())) problems.push(message.text());
        });
        await page.goto(address);
        return page;
      },
    });
  } finally {
    await browser.close();
  }
}

/** Returns the page's accessibility violations. */
export async function faultsOf(page: Page): Promise<string[]> {
  await page.evaluate(axe.source);
  return await page.evaluate(async () => {
    const { violations } = await (globalThis as typeof globalThis & { axe: typeof axe }).axe.run();
    return violations.map(({ id, nodes }) => `${id} in ${nodes.map(({ html }) => html).join()}`);
  });
}

/**
 * Asserts that the view is accessible and fits the window, on a dark phone and on a light desktop.
 * With a directory as the test's argument, it saves both screenshots there:
 * `deno test -A FILE -- DIRECTORY`.
 */
export async function assertUsable(page: Page, name: string): Promise<void> {
  for (const [width, height, colorScheme] of [[320, 568, "dark"], [1280, 800, "light"]] as const) {
    await page.setViewportSize({ width, height });
    await page.emulateMedia({ colorScheme, reducedMotion: "reduce" });
    assert.deepEqual(await faultsOf(page), [], `${name} at ${width} px`);
    if (Deno.args[0]) await page.screenshot({ path: `${Deno.args[0]}/${name}-${width}.png` });
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), width, name);
  }
}
