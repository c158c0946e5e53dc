// Brokers and partition reassignment.

import { seen } from "../browser.mjs";

export const tasks = ({ look }) => ({
  "preview a rebalance": async (page, hand) => {
    await hand.click("link", "Brokers");
    await hand.click("button", "Reassign partitions");
    await seen(page, "No partition needs to move.");
    await look(page, "reassign");
  },
  "find a broker's config": async (page, hand) => {
    await hand.click("link", "Brokers");
    await hand.click("link", "Broker 1");
    await hand.click("link", "Configuration");
    await page.getByLabel("Filter configs").fill("log.retention");
    await seen(page, "log.retention.hours");
    await look(page, "broker-configs");
  },
});

export const screens = () => ({
  brokers: ["/brokers", /B free/],
  broker: ["/brokers/1", /^Produced/],
});
