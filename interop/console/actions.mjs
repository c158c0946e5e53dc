// The console's actions in the browser, behind a reverse proxy that removes a path. For test_actions.py.

import { once } from "node:events";
import { createServer, request } from "node:http";
import { expect, Hand, launch, seen } from "./browser.mjs";

const [target, shots, password, scenario] = process.argv.slice(2);
const BASE = "/tools/kafka";

// Like nginx by default, it replaces the Host header.
const proxy = createServer((asked, response) => {
  if (!asked.url.startsWith(`${BASE}/`)) return void response.writeHead(404).end();
  const options = { method: asked.method, path: asked.url.slice(BASE.length), headers: { ...asked.headers, host: new URL(target).host } };
  const forwarded = request(target, options, (answer) => answer.pipe(response.writeHead(answer.statusCode, answer.headers)));
  forwarded.on("error", () => response.destroy());
  response.on("close", () => forwarded.destroy());
  asked.pipe(forwarded);
}).listen(0, "127.0.0.1");
await once(proxy, "listening");

// A request outside this URL counts as a problem.
const url = `http://127.0.0.1:${proxy.address().port}${BASE}/`;
const { open, look, problems, close } = await launch(url, shots);
const page = await open({ httpCredentials: { username: "root", password } });
const [hand, dialog, empty] = [new Hand(page), page.getByRole("dialog"), page.locator(".empty-state")];

async function submit(name, fields = {}) {
  await dialog.waitFor();
  for (const [label, value] of Object.entries(fields)) await dialog.getByLabel(new RegExp(`^${label}`)).fill(value);
  await look(page, name);
  await dialog.locator("[type=submit]").click();
  await dialog.waitFor({ state: "detached" });
}

async function navigate() {
  await page.goto("");
  await hand.click("link", "Topics");
  await hand.click("link", "orders");
  await page.waitForURL(`${url}topics/orders`);
  await page.reload();
  await hand.click("link", /^Configuration/);
  const outside = await page.locator("a").evaluateAll((links, base) => links.map(({ href }) => href).filter((href) => !href.startsWith(base)), url);
  expect(outside.length === 0, `links leave the proxy's path: ${outside}`);
}

async function useEmptyPages() {
  for (const [path, button] of [["access", "Create ACL"], ["access/roles", "Grant role"], ["access/quotas", "Create quota"], ["storage", "Tier a topic"], ["tables", "Create table"]]) {
    await page.goto(path);
    await hand.click("button", button, empty);
    await dialog.waitFor();
  }
  await submit("new-table", { Topic: "events" });
  await page.getByRole("row", { name: /^kafka.events / }).waitFor();
  await page.goto("topics/events/settings");
  await hand.click("button", "Add config");
  await submit("add-config", { Name: "iceberg.commit.interval.ms", Value: "7000" });
  await page.getByRole("row", { name: /^iceberg.commit.interval.ms .*7000/ }).waitFor();
}

async function useRecord() {
  await page.goto("topics/orders?from=offset&partition=2&at=0&record=2-0");
  await hand.click("button", "Decode as Protobuf");
  await seen(page.getByRole("group", { name: "Value", exact: true }), "150");
  await hand.click("button", "Record actions");
  await hand.click("menuitem", "Produce tombstone");
  await submit("tombstone");
  await hand.click("button", "Record actions");
  await hand.click("menuitem", "Edit and produce");
  expect((await page.getByLabel("Target partition").inputValue()) === "2", "an edited copy leaves its partition");
  await hand.click("button", "Produce");
  await seen(page, "partition 2, offset 2");
}

async function redriveOne() {
  await page.goto("queues/jobs/dead-letters");
  await hand.click("button", "Redrive 0:1");
  await seen(dialog, "1 earlier dead letter will stay");
  await submit("redrive-one");
}

async function createUser() {
  await page.goto("access/users");
  await hand.click("button", "Create user");
  await submit("new-user", { Username: "ann", Prefixes: "team." });
  await page.getByRole("row", { name: /^ann .*3 ACLs/ }).waitFor();
  await look(page, "client-settings");
  process.stdout.write(await page.locator(".client-settings pre").textContent());
}

async function failToChange() {
  await seen(page.getByRole("banner"), "Read-only");
  await hand.click("button", "Add config");
  await dialog.getByLabel("Name").fill("retention.ms");
  await dialog.getByLabel("Value").fill("1");
  await hand.click("button", "Save", dialog);
  await seen(dialog, "This console is read-only");
}

async function undoDeletions() {
  await page.goto("history");
  await hand.click("button", "Undo…", page.getByRole("row", { name: /deleted topic replaced/ }));
  await seen(dialog, "is in use by another topic");
  await dialog.getByLabel("Restore under another name").fill("earlier");
  await seen(dialog, "from the trash as earlier");
  await submit("undo");
  await hand.click("button", "Restore…", page.getByRole("row", { name: /^mistake / }));
  await submit("restore");
}

try {
  await navigate();
  for (const step of scenario === "read-only" ? [failToChange] : [undoDeletions, useEmptyPages, useRecord, redriveOne, createUser]) await step();
  expect(problems.length === 0, problems.join("\n"));
} finally {
  await page.screenshot({ path: `${shots}/last.png` });
  await close();
  proxy.close();
  proxy.closeAllConnections();
}
