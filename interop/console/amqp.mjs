// The AMQP tabs in the browser, for queues/test_management.py.

import { expect, Hand, launch, seen } from "./browser.mjs";

const [url, shots, username, password] = process.argv.slice(2);
const { open, look, problems, close } = await launch(url, shots);
const page = await open({ viewport: { width: 1360, height: 800 }, httpCredentials: { username, password } });
const [hand, dialog] = [new Hand(page), page.getByRole("dialog")];
const row = (name) => page.getByRole("row", { name });

async function submit(tab, button, fields) {
  await hand.click("link", tab);
  await hand.click("button", button);
  for (const [name, value] of Object.entries(fields)) await dialog.getByRole("textbox", { name }).fill(value);
  await dialog.locator("[type=submit]").click();
  await dialog.waitFor({ state: "detached" });
}

try {
  await page.goto("/queues");
  await submit("All", "Create queue", { Name: "reports" });
  await row(/^reports /).waitFor();
  await submit("AMQP queues", "Create AMQP queue", { Name: "orders" });
  await submit("Exchanges", "Create exchange", { Name: "shop" });
  await submit("Bindings", "Create binding", { Source: "shop", Destination: "orders", Routing: "new #1" });
  await row(/^shop /).waitFor();
  await look(page, "bindings");
  await submit("Bindings", "Delete", {});
  await row(/^shop /).waitFor({ state: "detached" });
  await submit("Policies", "Create policy", { Name: "short", Pattern: "^o", Definition: '{"max-length": 5}' });
  await submit("Policies", "Edit", { Definition: '{"max-length": 7}' });
  await row(/"max-length":7/).waitFor();
  await look(page, "policies");
  await hand.click("link", "AMQP queues");
  await row(/^orders \/ classic short 0 0 0/).waitFor();
  await look(page, "queues");
  await hand.click("link", "Connections");
  await seen(page, /Pika/);
  expect(problems.length === 0, problems.join("\n"));
} finally {
  await page.screenshot({ path: `${shots}/last.png` });
  await close();
}
