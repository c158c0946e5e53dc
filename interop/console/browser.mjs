// Chromium on the console, with what each task needs: counted clicks, pictures, accessibility.

import { readFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { join } from "node:path";
import { chromium } from "playwright-core";

const axe = await readFile(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");
/** A busy machine may need long for what takes no time elsewhere; nothing here waits for longer than it must. */
const PATIENCE_MS = Number(process.env.TIMEOUT_MS ?? 60_000);
const QUIET = ["--in-process-gpu", "--disable-extensions", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"];

export async function launch(url, shots) {
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args: QUIET, timeout: PATIENCE_MS });
  const problems = [];

  /** A window of its own. */
  async function open(options = {}) {
    const context = await browser.newContext({ baseURL: url, viewport: { width: 1280, height: 800 }, reducedMotion: "reduce", ...options });
    const page = await context.newPage();
    page.setDefaultTimeout(PATIENCE_MS);
    page.on("pageerror", (error) => problems.push(`${page.url()}: ${error.message}`));
    page.on("dialog", (dialog) => problems.push(`${page.url()}: a window says ${dialog.message()}`));
    page.on("request", (request) => {
      const to = request.url();
      if (!to.startsWith(url) && !to.startsWith("blob:") && !to.startsWith("data:")) problems.push(`the page asks ${to}`);
    });
    page.on("console", (message) => {
      const isRefusal = message.text().startsWith("Failed to load resource");
      if (message.type() === "error" && !isRefusal) problems.push(`${page.url()}: ${message.text()}`);
    });
    return page;
  }

  /** A picture for people, and what a reader of the screen would miss by all rules of axe, or by these. */
  async function look(page, name, rules) {
    await page.screenshot({ path: join(shots, `${name}.png`), timeout: PATIENCE_MS });
    const session = await page.context().newCDPSession(page);
    // The page's own policy forbids foreign scripts; the browser's tools may still run one.
    if (!(await page.evaluate(() => "axe" in window))) await session.send("Runtime.evaluate", { expression: axe });
    const options = JSON.stringify({ resultTypes: ["violations"], ...(rules && { runOnly: rules }) });
    const ask = { expression: `axe.run(document, ${options}).then((r) => JSON.stringify(r.violations))`, awaitPromise: true, returnByValue: true };
    const told = await session.send("Runtime.evaluate", ask);
    for (const { id, help, nodes } of JSON.parse(told.result.value)) {
      problems.push(`${name}: ${id}: ${help}: ${nodes.slice(0, 3).map(({ html }) => html.slice(0, 160)).join(" | ")}`);
    }
    const width = await page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth);
    if (width > 0) problems.push(`${name}: the page is ${width} px too wide`);
    await session.detach();
  }

  return { open, look, problems, close: () => browser.close() };
}

/** Clicks that are counted. */
export class Hand {
  clicks = 0;
  constructor(page) {
    this.page = page;
  }
  async click(role, name, within = this.page) {
    this.clicks += 1;
    await within.getByRole(role, { name, exact: typeof name === "string" }).first().click();
  }
}

export function expect(is, what) {
  if (!is) throw new Error(what);
}

/** Waits until a text is visible within a page or an element. */
export const seen = (within, text) => within.getByText(text).filter({ visible: true }).first().waitFor();
