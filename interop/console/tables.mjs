// The page of Iceberg tables in the browser, for test_tables.py.

import { expect, Hand, launch, seen } from "./browser.mjs";

const [url, shots, password] = process.argv.slice(2);
const { open, look, problems, close } = await launch(url, shots);
const page = await open({ viewport: { width: 1360, height: 800 }, httpCredentials: { username: "root", password } });
const [hand, dialog] = [new Hand(page), page.getByRole("dialog")];

try {
  await page.goto("/");
  await hand.click("link", /Iceberg table of topic orders is not being written/);
  await page.getByRole("row", { name: /^kafka.orders orders Stopped/ }).waitFor();
  await look(page, "tables");
  await hand.click("button", "Resume");
  await dialog.getByRole("combobox").selectOption("Skip the gap");
  await seen(page, /keeps its rows, and never/);
  await look(page, "resume");
  await dialog.locator("[type=submit]").click();
  await page.getByRole("row", { name: /^kafka.orders orders Running append 0 12 / }).waitFor();
  expect(problems.length === 0, problems.join("\n"));
} finally {
  await page.screenshot({ path: `${shots}/last.png` });
  await close();
}
