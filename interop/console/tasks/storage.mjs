// Tiered storage and scheduled backups.

import { expect, seen } from "../browser.mjs";

export const tasks = ({ look, isOttla }) => isOttla && {
  "see how much of a topic is in the object store, and the last backup": async (page, hand) => {
    const settings = { "remote.storage.enable": "true", "local.retention.ms": "1" };
    const created = await page.request.post("/api/topics", { data: { name: "years", partitions: 1, replicas: 1, settings } });
    expect(created.ok(), await created.text());
    const written = await page.request.post("/api/topics/years/records", { data: { value: { text: "old ".repeat(50_000) } } });
    expect(written.ok(), await written.text());
    await hand.click("link", "Storage");
    await page.getByRole("row", { name: /years .* (19\d|200)(\.\d)? [kK]i?B .*Up to date/ }).waitFor({ timeout: 60_000 });
    await page.getByRole("row", { name: /^\d{8}T[\d.]+Z/ }).first().waitFor({ timeout: 90_000 });
    await seen(page, "ottla backup restore file://");
    await look(page, "storage-tiered");
    expect((await page.request.delete("/api/topics/years")).ok(), "the topic is not deleted");
  },
};

export const screens = ({ isOttla }) => ({
  storage: ["/storage", isOttla ? "Last backup" : "No scheduled backups"],
});
