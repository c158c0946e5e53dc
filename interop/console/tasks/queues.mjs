// Queues: depth, dead letters, redrive, purge, and a push subscription that fails.

import { expect, seen } from "../browser.mjs";

export const tasks = ({ look, isOttla }) => isOttla && {
  "see the depth, oldest age and dead letters of all queues": async (page, hand) => {
    await hand.click("link", "Queues");
    await page.getByRole("row", { name: /^thumbnails 0 3 0 0 \d+ (s|min) 0$/ }).waitFor();
    await page.getByRole("row", { name: /^emails .* 2$/ }).waitFor();
    await page.getByRole("row", { name: /^webhooks Push failing 1 1 / }).waitFor();
  },
  "see why a push subscription fails": async (page, hand) => {
    await hand.click("link", /push subscription of queue webhooks is failing/);
    await seen(page, /cannot be reached/);
    await page.getByRole("row", { name: /in flight 1 .*order shipped/ }).waitFor();
  },
  "redrive dead letters": async (page, hand) => {
    const dead = await page.request.get("/api/queues/emails/records?dead_letters=true");
    const states = (await dead.json()).records.map(({ state, value }) => `${state} ${value.text}`);
    expect(states.join() === "expired <b>welcome</b>,expired invoice", `the dead letters are ${states}`);
    await hand.click("link", "Queues");
    await hand.click("link", "emails");
    await hand.click("button", "Redrive");
    await seen(page, /2 dead letters will move back/);
    await look(page, "redrive");
    await hand.click("button", "Redrive", page.getByRole("dialog"));
    await page.getByRole("row", { name: /ready 0 .*<b>welcome<\/b>/ }).waitFor();
  },
  "purge a queue": async (page, hand) => {
    await hand.click("link", "Queues");
    await hand.click("link", "emails");
    await hand.click("button", "Purge");
    await page.getByRole("dialog").getByRole("textbox").fill("emails");
    await hand.click("button", "Purge queue");
    await seen(page, "No unfinished records.");
  },
};

export const screens = ({ isOttla }) => ({
  queues: ["/queues", isOttla ? "thumbnails" : "No queues yet"],
  ...(isOttla && {
    queue: ["/queues/thumbnails", "cat.png"],
    "queue-push": ["/queues/webhooks/details", "Runs as"],
  }),
});
