// Uses the search, the sidebar and a diagram of the site at a file URL, with the browser offline.

import assert from "node:assert/strict";
import { chromium } from "playwright-core";

const site = process.argv[2];
/** Each query has this page among its first five results. */
const SEARCHES = {
  "disk is full": "guide/runbooks.html",
  "deleted topic": "guide/undo/README.html",
  "materialized view": "guide/sql/views.html",
  "openapi": "reference/apis.html",
};

const browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args: ["--in-process-gpu", "--disable-gpu"] });
try {
  const page = await browser.newPage({ offline: true });
  const problems = [];
  page.on("pageerror", (error) => problems.push(error.message));
  page.on("request", (request) => {
    if (!request.url().startsWith(site)) problems.push(`requested ${request.url()}`);
  });

  await page.goto(`${site}/index.html`);
  await page.waitForURL("**/guide/README.html");
  for (const [query, expected] of Object.entries(SEARCHES)) {
    await page.locator("#mdbook-search-toggle").click();
    await page.locator("#mdbook-searchbar").pressSequentially(query);
    await page.getByText(`for '${query}'`).waitFor();
    const results = page.locator("#mdbook-searchresults a");
    const urls = await results.evaluateAll((links) => links.slice(0, 5).map((link) => link.href));
    const rank = urls.findIndex((url) => url.includes(expected));
    assert(rank >= 0, `"${query}" finds ${urls.join(", ")}`);
    await results.nth(rank).click();
    await page.waitForURL((url) => url.pathname.endsWith(expected));
  }

  await page.locator('#mdbook-sidebar a[href$="guide/queues/README.html"]').click();
  await page.locator(".mermaid svg .node").first().waitFor();
  assert.deepEqual(problems, []);
} finally {
  await browser.close();
}
