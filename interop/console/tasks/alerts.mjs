// Alerts.

import { seen } from "../browser.mjs";

export const tasks = ({ look }) => ({
  "add and test a receiver": async (page, hand) => {
    await hand.click("link", "Alerts");
    await hand.click("button", "Add receiver");
    const dialog = page.getByRole("dialog");
    await dialog.getByLabel("URL").fill(process.env.RECEIVER);
    await hand.click("button", "Send test", dialog);
    await seen(dialog, "Test notification delivered.");
    await look(page, "new-receiver");
    await hand.click("button", "Add", dialog);
    await seen(page.getByRole("table", { name: "Receivers" }), "Slack");
  },
  "add a team for alerts": async (page, hand) => {
    await hand.click("link", "Alerts");
    await hand.click("button", "Add team");
    const dialog = page.getByRole("dialog");
    await dialog.getByLabel("Name").fill("finance");
    await dialog.getByLabel("Subjects").fill("ledger-*, invoices");
    await look(page, "new-team");
    await hand.click("button", "Save", dialog);
    await seen(page.getByRole("table", { name: "Teams" }), "Subjects: ledger-*, invoices");
  },
  "add and end a silence": async (page, hand) => {
    await hand.click("link", "Alerts");
    await hand.click("button", "Add silence");
    const dialog = page.getByRole("dialog");
    await dialog.getByLabel("Subjects").fill("backfill-*");
    await look(page, "new-silence");
    await hand.click("button", "Silence", dialog);
    await seen(page.getByRole("table", { name: "Silences" }), "Subjects: backfill-*");
    await hand.click("button", "End now");
    await seen(page, "No silences");
  },
});

export const screens = () => ({
  alerts: ["/alerts", "Enabled"],
});
