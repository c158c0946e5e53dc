// Consumer groups: lag, and resetting offsets.

import { expect, seen } from "../browser.mjs";

const number = (text) => Number(text.replace(/\D/g, ""));

export const tasks = ({ look }) => ({
  "see why a group is lagging": async (page, hand) => {
    await hand.click("link", /group statistics/);
    await seen(page, /3,500 records behind in .* The group has no active members/);
  },
  "see one lag on a group's page": async (page) => {
    await page.goto("/groups/billing");
    await page.getByRole("table", { name: "Partitions" }).waitFor();
    // Read in one step: the page may update between two.
    const [total, ...partitions] = await page.evaluate(() => {
      const cells = document.querySelectorAll("[aria-label=Partitions] tbody td:last-child");
      return [document.querySelector(".facts dd").firstChild, ...cells].map((node) => node.textContent);
    });
    const sum = partitions.reduce((all, text) => all + number(text), 0);
    expect(partitions.length === 6 && number(total) === sum, `the lag is ${total}, but its partitions have ${partitions}`);
  },
  "reset offsets to the earliest": async (page, hand) => {
    await hand.click("link", /group statistics/);
    await hand.click("button", "Reset offsets");
    await hand.click("button", "Earliest");
    await seen(page, /will change. Lag afterwards: 5,000/);
    await look(page, "reset-offsets");
    await hand.click("button", "Reset offsets", page.getByRole("dialog"));
    await seen(page, /5,000 records behind/);
  },
});

export const screens = () => ({
  groups: ["/groups", "shipping"],
  group: ["/groups/statistics", /records behind/],
});
