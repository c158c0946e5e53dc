// Kafka Connect.

import { seen } from "../browser.mjs";

export const tasks = ({ look, hasConnect }) => hasConnect && {
  "make a connector": async (page, hand) => {
    await hand.click("link", "Connectors");
    await hand.click("link", /New connector|Make the first connector/);
    await hand.click("link", /File Stream Source/);
    await page.getByLabel("File needed").fill("/no/such/file");
    await page.getByLabel("Topic needed").fill("lines");
    await look(page, "new-connector");
    await hand.click("button", "Create");
    await seen(page, /It runs, with 1 task/);
    await look(page, "connector");
  },
  "see what a connector would write": async (page, hand) => {
    await page.goto("/connectors/new/org.apache.kafka.connect.file.FileStreamSourceConnector");
    await page.getByLabel("File needed").fill(process.env.LINES);
    await page.getByLabel("Topic needed").fill("lines");
    await hand.click("button", "Test");
    await seen(page, "the first line");
    await look(page, "connector-test");
  },
  "see what is wrong in a connector's settings": async (page, hand) => {
    await page.goto("/connectors/new/org.apache.kafka.connect.file.FileStreamSourceConnector");
    await hand.click("button", "Test");
    await seen(page, /Missing required configuration "topic"/);
  },
};

export const screens = () => ({
  connectors: ["/connectors", /connector/i],
});
