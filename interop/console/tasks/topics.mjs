// Topics: the list, creating, configuring and deleting.

import { expect, seen } from "../browser.mjs";

const row = (page, name) => page.getByRole("row").filter({ has: page.getByRole("link", { name, exact: true }) });

export const tasks = ({ look, isOttla }) => ({
  "create a topic with configs": async (page, hand) => {
    await hand.click("link", "Topics");
    await hand.click("button", "Create topic");
    const dialog = page.getByRole("dialog");
    await dialog.getByLabel("Name").fill("invoices-eu");
    await dialog.getByLabel("Partitions").fill("3");
    await dialog.getByLabel("Retention").selectOption({ label: "3 days" });
    await hand.click("button", "Add config");
    await dialog.getByLabel("Config 1", { exact: true }).fill("max.message.bytes");
    await dialog.getByLabel("Value 1").fill("2097152");
    await look(page, "new-topic");
    await hand.click("button", "Create", dialog);
    await page.getByRole("heading", { name: "invoices-eu" }).waitFor();
    await page.goto("/topics/invoices-eu/settings?overrides=1");
    await seen(page, "2 MiB");
    await page.goto("/topics");
    await seen(row(page, "invoices-eu"), "3 days");
  },
  "keep records for a day": async (page, hand) => {
    await hand.click("link", "Topics");
    await hand.click("link", "orders", page.getByRole("table", { name: "Topics", exact: true }));
    await hand.click("link", "Configuration");
    await hand.click("button", "retention.ms");
    await page.getByLabel(/Value for/).fill("86400000");
    await look(page, "topic-config");
    await page.keyboard.press("Enter");
    await seen(page.getByRole("row").filter({ hasText: "Override" }), "1 day");
  },
  "delete the filtered topics, and no others": async (page, hand) => {
    await page.request.post("/api/topics", { data: { name: "invoices-us", replicas: 1 } });
    await page.goto("/topics");
    await row(page, "invoices-us").waitFor();
    await hand.click("checkbox", "Select all");
    await page.getByLabel("Filter topics").fill("invoices");
    await seen(page, "2 selected");
    await look(page, "topics-selected");
    await hand.click("button", "Delete");
    await page.getByLabel(/Type/).fill("2 topics");
    await hand.click("button", "Delete topics");
    await seen(page, "No matching topics");
    await page.getByLabel("Filter topics").fill("");
    await row(page, "orders").waitFor();
  },
  "delete a topic from its page": async (page, hand) => {
    await page.request.post("/api/topics", { data: { name: "obsolete", replicas: 1 } });
    await page.goto("/topics/obsolete/partitions");
    await hand.click("button", "Topic actions");
    await hand.click("menuitem", "Delete topic");
    await page.getByLabel(/Type/).fill("obsolete");
    await hand.click("button", "Delete topic", page.getByRole("dialog"));
    await row(page, "orders").waitFor();
    expect((await row(page, "obsolete").count()) === 0, "the topic is still listed");
  },
  ...(isOttla && {
    "cancel a repartition": async (page, hand) => {
      await page.request.post("/api/topics", { data: { name: "widened", partitions: 1, replicas: 1 } });
      await page.request.post("/api/topics/widened/records", { data: { value: { text: "a" } } });
      // The first request reaches the console only after Cancel, as if the copy had taken that long.
      const cancelled = Promise.withResolvers();
      await page.route("**/api/topics/widened/repartition", (route) => cancelled.promise.then(() => route.continue()));
      await page.goto("/topics/widened/partitions");
      await hand.click("button", "Topic actions");
      await hand.click("menuitem", "Repartition");
      const dialog = page.getByRole("dialog");
      await dialog.getByLabel("Partitions", { exact: true }).fill("3");
      await hand.click("button", "Repartition", dialog);
      await seen(dialog, /Cancel deletes the copy/);
      await hand.click("button", "Cancel", dialog);
      cancelled.resolve();
      await seen(page, "Cancelled the repartition of widened");
      const plan = await (await page.request.post("/api/topics/widened/repartition/plan", { data: { partitions: 2 } })).json();
      expect(plan.obstacles.length === 0 && plan.steps[0].includes("from 1 to 2"), "the topic has changed, or its copy is left");
      await page.request.delete("/api/topics/widened");
    },
  }),
  "sort by partition count": async (page, hand) => {
    await hand.click("link", "Topics");
    await hand.click("button", "Partitions");
    await seen(page.locator("tbody tr").first(), "clicks");
  },
});

export const screens = () => ({
  topics: ["/topics", "1 day"],
  "topics-internal": ["/topics?internal=1&q=__consumer", "__consumer_offsets"],
  "topic-metrics": ["/topics/orders/metrics", /^Produced/],
  partitions: ["/topics/orders/partitions", "Broker 1"],
  "topic-groups": ["/topics/orders/groups", "shipping"],
  "topic-settings": ["/topics/orders/settings", "retention.ms"],
  unknown: ["/topics/no-such-topic", "Topic no-such-topic does not exist"],
});
