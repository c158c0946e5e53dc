// Kafka Connect.

import { expect, seen } from "../browser.mjs";
import { replaceText, topic } from "./records.mjs";

const FILE_SOURCE = "/connectors/new/org.apache.kafka.connect.file.FileStreamSourceConnector";
const POSTGRES = "/connectors/new/io.debezium.connector.postgresql.PostgresConnector";
const setting = (page, name) => page.locator(`[id="setting-${name}"]`);

export const tasks = ({ look, hasConnect }) => hasConnect && {
  "create a connector": async (page, hand) => {
    await hand.click("link", "Connectors");
    await hand.click("link", "New connector");
    await hand.click("link", "Local file source");
    await setting(page, "file").fill(process.env.LINES);
    await setting(page, "topic").fill("lines");
    await hand.click("button", "Create connector");
    await page.locator(".facts > div").filter({ hasText: /^Records2since/ }).waitFor();
  },
  "see what is wrong, and what a connector would write": async (page, hand) => {
    await page.goto(FILE_SOURCE);
    await hand.click("button", "Test");
    await seen(page, /Missing required configuration "topic"/);
    await setting(page, "file").fill(process.env.LINES);
    await setting(page, "topic").fill("lines");
    await hand.click("button", "Test");
    await seen(page, "the first line");
    await look(page, "connector-test");
  },
  "choose whose settings a connector takes": async (page, hand) => {
    await page.goto("/connectors/new");
    await page.getByRole("heading", { name: "MySQL" }).waitFor();
    expect((await page.getByRole("heading", { name: /jdbc/i }).count()) === 1, "JDBC has several cards");
    await hand.click("link", "JDBC sink");
    await hand.click("button", "Debezium");
    await seen(page, "io.debezium.connector.jdbc.JdbcSinkConnector");
  },
  "fill in the connection from a service": async (page, hand) => {
    const listed = await (await page.request.get("/api/connect/services")).text();
    expect(listed.includes("shop") && !listed.includes("hunter2"), listed);
    await page.goto(POSTGRES);
    await setting(page, "service").selectOption("shop");
    await page.getByPlaceholder("From service shop").first().waitFor();
    await hand.click("button", "Test");
    await seen(page, /Missing required configuration "topic.prefix"/);
    expect(!(await page.locator(".findings").innerText()).includes("database.hostname"), "the service does not fill in the host");
  },
  "paste JSON, and see its warnings": async (page, hand) => {
    await topic(page, "letters", ['{"n":1}', "not JSON"].map((text) => ({ value: { text } })));
    const config = { "connector.class": "FileStreamSink", topics: "letters", file: `${process.env.LINES}.out`, "tasks.max": 1, "flush.sise": 5, "value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": false };
    await page.goto("/connectors/new");
    await hand.click("button", "Paste JSON");
    await replaceText(page.getByRole("textbox", { name: "Connector JSON" }), JSON.stringify({ name: "letters-archive", config }));
    await hand.click("button", "Continue");
    await hand.click("button", "Create connector");
    await seen(page.locator(".findings"), "flush.sise");
    await hand.click("button", "Create anyway");
    await seen(page, "The record is not JSON");
    await look(page, "connector-failed");
  },
  "open the record at which a connector failed": async (page, hand) => {
    await hand.click("link", "Connectors");
    await hand.click("link", "letters-archive");
    await hand.click("link", "Open the failed record");
    await seen(page.getByRole("group", { name: "Record 0-1" }), "not JSON");
  },
  "repair a connector, and see its offsets": async (page, hand) => {
    await page.goto("/connectors/letters-archive");
    await hand.click("link", "Edit configuration");
    await page.getByLabel("Find a setting").fill("errors.tolerance");
    await setting(page, "errors.tolerance").selectOption("all");
    await setting(page, "flush.sise").fill("");
    await hand.click("button", "Save and restart");
    await seen(page, "1 skipped");
    // Stopping commits the offsets.
    await page.request.put("/api/connect/connectors/letters-archive/stop");
    await seen(page, "The connector has no tasks");
    await hand.click("link", "Offsets");
    await page.getByRole("row").filter({ hasText: /^letters02$/ }).waitFor();
  },
};

export const screens = ({ hasConnect }) => ({
  connectors: ["/connectors", hasConnect ? "local-file-source" : "Kafka Connect is not reachable"],
  ...(hasConnect && {
    catalog: ["/connectors/new", "PostgreSQL"],
    "new-connector": [POSTGRES, "database.hostname"],
    connector: ["/connectors/local-file-source", "Task 0"],
  }),
});
