// The record browser, and producing records.

import { expect, seen } from "../browser.mjs";

export const tasks = ({ look }) => ({
  "read one record of yesterday 14:00": async (page, hand) => {
    await hand.click("link", "Topics");
    await hand.click("link", "visits");
    await page.getByLabel("Where to begin").selectOption("time");
    hand.clicks += 1;
    const day = process.env.YESTERDAY;
    await page.getByLabel("Time", { exact: true }).fill(`${day}T14:00:00`);
    await page.getByLabel("Time", { exact: true }).press("Tab");
    await page.getByRole("row").filter({ hasText: "early" }).waitFor({ state: "detached" });
    await hand.click("link", new RegExp(`${day} 14:00:07`));
    await page.getByRole("dialog").getByText("at two").waitFor();
    await look(page, "record-of-a-time");
  },
  "find a record by a word in it": async (page, hand) => {
    await hand.click("link", "Topics");
    await hand.click("link", "orders");
    await page.getByLabel("Search in records").fill("9007199254741000");
    await page.keyboard.press("Enter");
    await page.getByRole("row").filter({ hasText: "9007199254741000" }).waitFor();
    await seen(page, /1 found .*That is all there is/);
    await look(page, "search");
  },
  "write a record and see it": async (page, hand) => {
    await hand.click("link", "Topics");
    await hand.click("link", "empty");
    await hand.click("button", "Write record");
    await page.getByLabel("Value", { exact: true }).fill('{"hello": "world"}');
    await look(page, "write");
    await hand.click("button", "Write");
    await seen(page, /Written to partition 0, offset 0/);
    await page.keyboard.press("Escape");
    await page.getByRole("row").filter({ hasText: "world" }).waitFor();
  },
  "watch a topic live": async (page, hand) => {
    await hand.click("link", "Topics");
    await hand.click("link", "payments");
    await page.getByLabel("Where to begin").selectOption("live");
    hand.clicks += 1;
    await page.getByRole("button", { name: "Stop" }).waitFor();
    // What is written before the reader is there would not be seen.
    await seen(page, /0 found \(/);
    const written = await page.request.post("/api/topics/payments/records", { data: { value: { text: "just now" } } });
    expect(written.ok(), await written.text());
    await page.getByRole("row").filter({ hasText: "just now" }).waitFor();
    await hand.click("button", "Stop");
    await seen(page, /Stopped/);
  },
  "a choice before the first picture": async (page) => {
    await page.goto("/topics");
    // An observer runs before the browser paints, which no hand does except on a busy machine.
    await page.evaluate(() => {
      new MutationObserver((_, observer) => {
        const choice = document.querySelector("select[aria-label='Where to begin']");
        if (!choice) return;
        observer.disconnect();
        choice.value = "time";
        choice.dispatchEvent(new Event("change", { bubbles: true }));
      }).observe(document.body, { childList: true, subtree: true });
    });
    await page.getByRole("link", { name: "visits", exact: true }).click();
    await page.getByLabel("Time", { exact: true }).waitFor();
  },
});

export const screens = () => ({
  records: ["/topics/orders", /found/],
  drafts: ["/topics/drafts", /newer records? waits? for an open transaction/],
  odd: ["/topics/odd", "<script>document.title='broken'</script>"],
});
