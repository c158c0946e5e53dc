// Runs the files in tasks/, one for each area of the console. Each exports two functions of the setup:
//
//   tasks:   what users do, by name. Each starts on the overview and may take four clicks.
//   screens: [URL, a text to wait for] by name. Each is checked in light, in dark and on a phone.

import { readdir } from "node:fs/promises";
import { expect, Hand, launch, seen } from "./browser.mjs";

// With a regular expression, only what matches it as `file: name` is run.
const [url, kind, shots, only = ""] = process.argv.slice(2);
const CLICKS_MAX = 4;
const DESKTOP = { width: 1360, height: 860 };
const PHONE = { width: 360, height: 740 };
const { open, look, problems, close } = await launch(url, shots);
const isOttla = kind === "ottla";
// Dialogs look the same on every broker, so they are checked once.
const setup = { look: isOttla ? look : async () => {}, open, isOttla, hasConnect: process.env.HAS_CONNECT === "yes" };

const files = (await readdir(new URL("tasks", import.meta.url))).sort();
const areas = await Promise.all(files.map(async (file) => [file.replace(".mjs", ""), await import(`./tasks/${file}`)]));
const page = await open({ viewport: DESKTOP });

let failed = 0;
async function attempt(name, work) {
  if (!new RegExp(only).test(name)) return;
  const began = performance.now();
  try {
    await page.setViewportSize(DESKTOP);
    await page.emulateMedia({ colorScheme: "light" });
    await work();
    console.log(`ok      ${name} (${((performance.now() - began) / 1000).toFixed(1)} s)`);
  } catch (error) {
    failed += 1;
    console.log(`FAILED  ${name}: ${error.message.split("\n").slice(0, 6).join("\n        ")}`);
    await page.screenshot({ path: `${shots}/failed-${name.replace(/\W+/g, "-")}.png` });
  }
}

for (const [area, { tasks }] of areas) {
  for (const [name, run] of Object.entries(tasks(setup) || {})) {
    await attempt(`${area}: ${name}`, async () => {
      await page.goto("/");
      const hand = new Hand(page);
      await run(page, hand);
      expect(hand.clicks <= CLICKS_MAX, `it takes ${hand.clicks} clicks`);
    });
  }
}

/** Lets the page react to a new theme or size. */
const settled = () => page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));

for (const [area, { screens }] of areas) {
  for (const [name, [path, text]] of Object.entries(screens(setup) || {})) {
    await attempt(`${area}: screen ${name}`, async () => {
      await page.goto(path);
      await seen(page.getByRole("main"), text);
      await look(page, `${name}-light`);
      // Colors and layout do not depend on the kind of broker.
      if (!isOttla) return;
      await page.emulateMedia({ colorScheme: "dark" });
      await settled();
      await look(page, `${name}-dark`, ["color-contrast"]);
      await page.emulateMedia({ colorScheme: "light" });
      await page.setViewportSize(PHONE);
      await settled();
      await look(page, `${name}-phone`, ["target-size", "scrollable-region-focusable"]);
    });
  }
}

await close();
for (const problem of new Set(problems)) {
  failed += 1;
  console.log(`FAILED  ${problem}`);
}
console.log(failed === 0 ? `console on ${kind}: all passed` : `console on ${kind}: ${failed} problems; screenshots are in ${shots}`);
process.exit(failed === 0 ? 0 : 1);
