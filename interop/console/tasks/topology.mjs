// The topology.

import { expect, seen } from "../browser.mjs";

export const tasks = ({ look, isOttla, hasConnect }) => ({
  "follow a topic from its producer to its consumers": async (page, hand) => {
    await hand.click("link", "Topology");
    await page.getByRole("button", { name: /^Consumer group statistics .* lag/ }).waitFor();
    await hand.click("button", /^Topic orders/);
    const panel = page.getByRole("dialog", { name: "orders" });
    await seen(panel, isOttla ? "shop" : "unknown");
    await seen(panel, "billing");
    await look(page, "topology-panel");
    await hand.click("button", "Focus");
    await page.getByRole("button", { name: /^Topic clicks/ }).waitFor({ state: "detached" });
    await page.keyboard.press("Escape");
    await panel.waitFor({ state: "detached" });
    await hand.click("button", "Zoom in");
    await seen(page, "125%");
  },
  ...(hasConnect && {
    "find a sink that failed at its first record": async (page, hand) => {
      const config = { "connector.class": "FileStreamSinkConnector", topics: "clicks", file: `${process.env.LINES}.out`, "value.converter": "io.confluent.connect.avro.AvroConverter" };
      const created = await page.request.put("/api/connect/connectors/archive/config", { data: config });
      expect(created.ok(), await created.text());
      await hand.click("link", "Topology");
      await hand.click("button", /^Sink connector archive Failed lag ~5,000/);
      const panel = page.getByRole("dialog", { name: "archive" });
      await seen(panel, "0: failed");
      await seen(panel, "clicks");
      await look(page, "topology-failure");
    },
  }),
});

export const screens = () => ({
  topology: ["/flow", "billing"],
  "topology-list": ["/flow?view=list", "billing"],
});
