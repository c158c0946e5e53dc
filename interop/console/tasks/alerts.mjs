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
});

export const screens = () => ({
  alerts: ["/alerts", "Enabled"],
});
