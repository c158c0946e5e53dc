// An operator's day in the browser, for test_operations.py: a backup, a restore, a failover and the way back.

import { expect, Hand, launch, seen } from "./browser.mjs";

const [url, shots, username, password] = process.argv.slice(2);
const { open, look, problems, close } = await launch(url, shots);
const page = await open({ viewport: { width: 1360, height: 1000 }, httpCredentials: { username, password } });
const [hand, dialog] = [new Hand(page), page.getByRole("dialog")];

async function confirm(verb, word) {
  expect(await dialog.getByRole("button", { name: verb, exact: true }).isDisabled(), `${verb} needs no confirmation`);
  await dialog.getByLabel("to confirm").fill(word);
  await look(page, verb.toLowerCase().replace(" ", "-"));
  await hand.click("button", verb, dialog);
}

try {
  await page.goto("/storage");
  await hand.click("button", "Back up now");
  await hand.click("button", "Start backup", dialog);
  await seen(page, "Created backup");
  await hand.click("button", "Restore");
  await dialog.getByLabel("Topic", { exact: true }).fill("notes");
  await hand.click("button", "Show plan", dialog);
  await seen(dialog, "cannot be restored");
  await dialog.getByLabel("New name").fill("old-notes");
  await hand.click("button", "Show plan", dialog);
  await confirm("Start restore", "restore");
  await seen(page, "Restored 1 topic.");
  await look(page, "storage");

  await page.goto("/mirrors");
  await seen(page, "A failover now loses");
  for (const [verb, state] of [["Pause", "Paused"], ["Resume", "Mirroring"]]) {
    await hand.click("button", verb);
    await hand.click("button", verb, dialog);
    await seen(page, new RegExp(`^${state}$`));
  }
  await look(page, "mirrors");
  await hand.click("button", "Fail over");
  await seen(dialog, "The source still runs");
  // An edit discards the plan.
  await dialog.getByLabel("Fence the source").check();
  await hand.click("button", "Show plan", dialog);
  await confirm("Fail over", "dr");
  await hand.click("button", "Reverse");
  for (const login of [/old source/, /this cluster/].map((name) => dialog.getByRole("group", { name }))) {
    await login.getByLabel("User").fill(username);
    await login.getByLabel("Password").fill(password);
  }
  await hand.click("button", "Show plan", dialog);
  await confirm("Reverse", "dr");
  await seen(page, "now mirrors this cluster");
  expect(problems.length === 0, problems.join("\n"));
} finally {
  await page.screenshot({ path: `${shots}/last.png` });
  await close();
}
