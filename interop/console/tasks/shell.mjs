// The frame around all pages, and the overview.

import { expect, seen } from "../browser.mjs";

/** The most that a new visitor may download for the overview, charts included. */
const FIRST_SCREEN_BYTES = 150_000;

export const tasks = ({ look, isOttla }) => ({
  "see the cluster's name, version and health": async (page) => {
    const header = page.getByRole("banner");
    await seen(header, isOttla ? "staging" : /127\.0\.0\.1:\d+/);
    await seen(header, isOttla ? /^Ottla \d+\.\d+/ : /^Kafka$/);
    await seen(header, /\d (warning|error)/);
    // Read in one step: the page may update between two.
    const counts = await page.evaluate(() => {
      const sum = (selector) => document.querySelector(selector).textContent.match(/\d+/g).reduce((all, number) => all + Number(number), 0);
      return [sum(".health"), sum(".verdict"), document.querySelectorAll("[aria-label=Problems] li").length];
    });
    expect(new Set(counts).size === 1, `header, verdict and list count ${counts} problems`);
  },
  "read a value from a chart": async (page, hand) => {
    const chart = page.getByRole("figure", { name: "Records", exact: true });
    await chart.locator("canvas").waitFor();
    const bytes = await page.evaluate(() => {
      const entries = [...performance.getEntriesByType("navigation"), ...performance.getEntriesByType("resource")];
      return entries.filter(({ name }) => !name.includes("/api/")).reduce((sum, { encodedBodySize }) => sum + encodedBodySize, 0);
    });
    expect(bytes > 0 && bytes < FIRST_SCREEN_BYTES, `the first screen has ${bytes} bytes`);
    await hand.click("button", "5m");
    expect(page.url().endsWith("range=5m"), page.url());
    const plot = chart.locator(".u-over");
    await plot.hover({ position: { x: (await plot.boundingBox()).width - 3, y: 20 } });
    await chart.locator(".chart-tooltip").filter({ hasText: /\d\d:\d\d:\d\dProduced[\d.,]+\/s/ }).waitFor();
    await seen(page.getByRole("figure", { name: "Throughput" }), isOttla ? /^Out/ : /In \(estimate\)/);
    await seen(page.getByRole("figure", { name: "Latency" }), isOttla ? /Produce p99/ : /Only Ottla brokers/);
  },
  "jump to a group with the command palette": async (page) => {
    await seen(page, "Overview");
    await page.keyboard.press("Control+k");
    await page.getByRole("combobox").fill("shipp");
    await page.getByRole("option", { name: "shipping Consumer group", selected: true }).waitFor();
    await look(page, "palette");
    await page.keyboard.press("Enter");
    await page.getByRole("heading", { name: "shipping" }).waitFor();
  },
  "use the keyboard": async (page) => {
    await page.goto("/topics");
    await page.getByRole("link", { name: "orders", exact: true }).waitFor();
    await page.keyboard.press("/");
    await page.keyboard.type("payments");
    await page.getByRole("link", { name: "orders", exact: true }).waitFor({ state: "detached" });
    expect(page.url().endsWith("q=payments"), page.url());
    await page.locator("h1").click();
    await page.keyboard.press("j");
    await page.keyboard.press("Enter");
    await page.getByRole("heading", { name: "payments", exact: true }).waitFor();
    await page.keyboard.press("g");
    await page.keyboard.press("b");
    await page.getByRole("heading", { name: "Brokers" }).waitFor();
  },
  "keep the chosen theme": async (page, hand) => {
    await hand.click("button", "Switch to dark theme");
    await page.reload();
    await hand.click("button", "Switch to light theme");
    await page.getByRole("button", { name: "Switch to dark theme" }).waitFor();
  },
  "reach every page on a phone": async (page, hand) => {
    await page.setViewportSize({ width: 360, height: 740 });
    await hand.click("button", "Open navigation");
    await look(page, "navigation-phone", ["target-size"]);
    await hand.click("link", "Alerts");
    await page.getByRole("heading", { name: "Alerts" }).waitFor();
  },
});

export const screens = () => ({
  overview: ["/", /Produced/],
  nothing: ["/no/such/page", "does not exist"],
});
