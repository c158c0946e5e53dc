// Streaming SQL.

import { readFile } from "node:fs/promises";
import { expect, seen } from "../browser.mjs";
import { post } from "./records.mjs";

const editorOf = (page) => page.getByRole("textbox", { name: "SQL statements" });
const sourcesOf = (page) => page.getByRole("region", { name: "Sources" });

/** Typed over a colored selection, Chromium itself would add an inline style, which the page's policy blocks. */
async function type(page, text) {
  const editor = editorOf(page);
  await editor.press("ControlOrMeta+a");
  await editor.press("Backspace");
  await page.keyboard.insertText(text);
}

async function hasText(page, expected) {
  const text = (await editorOf(page).locator(".cm-line").allTextContents()).join("\n");
  expect(text === expected, `the editor has ${text} instead of ${expected}`);
}

/** Types a text, the part before `|` last, and waits for suggestions. */
async function suggest(page, text) {
  const [before, after] = text.split("|");
  await type(page, after);
  await page.keyboard.press("ControlOrMeta+Home");
  await page.keyboard.insertText(before);
  if (before.endsWith(" ")) await page.keyboard.press("Control+Space");
  await page.locator(".cm-tooltip-autocomplete:not(.cm-tooltip-autocomplete-disabled)").waitFor();
}

export async function completes(page, text, expected) {
  await suggest(page, text);
  await page.keyboard.press("Tab");
  await hasText(page, expected);
}

const COMPLETIONS = [
  ["sel|", "SELECT"],
  ["SELECT * FROM sal|", "SELECT * FROM SALES"],
  ["SELECT * FROM web-|", "SELECT * FROM `web-hits`"],
  ["SELECT * FROM `web|x`;", "SELECT * FROM `web-hits`;"],
  ["DROP TABLE |", "DROP TABLE PER_ITEM"],
  ["SELECT ucas|", "SELECT UCASE("],
  ["SELECT 1-it| FROM sales", "SELECT 1-ITEM FROM sales"],
  ["SELECT p.| FROM sales s JOIN per_item AS p", "SELECT p.ITEM FROM sales s JOIN per_item AS p"],
  ["SELECT * FROM sales; SELECT ';', /* ; */ | FROM per_item", "SELECT * FROM sales; SELECT ';', /* ; */ ITEM FROM per_item"],
  ["SELECT gro| FROM `web-hits`", "SELECT `GROUP` FROM `web-hits`"],
  ["SELECT `gro| FROM `web-hits`", "SELECT `GROUP` FROM `web-hits`"],
  ["SELECT geo->| FROM `web-hits`", "SELECT geo->`THE CITY` FROM `web-hits`"],
  ["SELECT img| FROM `web-hits`", "SELECT `<IMG SRC=``X``>` FROM `web-hits`"],
];
const HIT = { "<img src=`x`>": "<b>ad</b>", group: 7, geo: { "the city": "Ulm" } };

const SETUP = `CREATE STREAM sales (id BIGINT, item STRING) WITH (kafka_topic='sales', partitions=1, value_format='JSON');
CREATE TABLE per_item AS SELECT item, COUNT(*) AS n FROM sales GROUP BY item;
INSERT INTO sales VALUES (9007199254740993, '<b>fig</b>');`;

export const tasks = ({ look, isOttla }) => isOttla && {
  "begin with standard SQL": async (page, hand) => {
    await hand.click("link", "SQL");
    await type(page, "SELECT sum(n) FROM generate_series(1, 100) n; DESCRIBE FUNCTION date_trunc;");
    await hand.click("button", "Run");
    await seen(page, "5050");
    await seen(page, "signature");
  },
  // The page remembers the choice of ksqlDB's language for the tasks that follow.
  "see the top of a large result, export all of it, and learn which statement failed": async (page, hand) => {
    await hand.click("link", "SQL");
    await type(page, "SELECT n, NULL AS a, 'null' AS b, timestamptz '2027-01-02 03:04:05.123456Z' AS t FROM generate_series(1, 2500) n ORDER BY n DESC;\nSELECT 1 / 0;");
    await hand.click("button", "Run");
    await seen(page, "Statement 2, at line 2: division by zero");
    await seen(page, "the first 1,000 are shown");
    const cells = await page.getByRole("table", { name: "Result" }).getByRole("row").nth(1).getByRole("cell").allInnerTexts();
    expect(cells.join("|") === "2500|NULL|null|2027-01-02T03:04:05.123456Z", cells.join("|"));
    const [download] = await Promise.all([page.waitForEvent("download"), page.getByRole("button", { name: "CSV", exact: true }).click()]);
    const lines = (await readFile(await download.path(), "utf8")).trimEnd().split("\r\n");
    expect(lines.length === 2501 && lines[2500] === '1,,"null","2027-01-02T03:04:05.123456Z"', lines.at(-1));
    await hand.click("button", "ksqlDB");
  },
  "run a script, and follow a stream live": async (page, hand) => {
    await hand.click("link", "SQL");
    await type(page, SETUP);
    await hand.click("button", "Run");
    await seen(page, "CTAS_PER_ITEM");
    await hand.click("button", "Query SALES");
    await seen(page, "9007199254740993");
    await seen(page, "<b>fig</b>");
    await post(page, "sql/statements", { sql: "INSERT INTO sales VALUES (2, 'quince');", dialect: "ksql" });
    await seen(page, "2 rows so far");
    await look(page, "sql-live");
    await hand.click("button", "Stop");
    await page.getByRole("button", { name: "Run", exact: true }).waitFor();
  },
  "learn what is wrong with a statement": async (page, hand) => {
    await hand.click("link", "SQL");
    await type(page, "SHOW STREAMS;\nSELECT itme FROM sales;");
    await page.keyboard.press("Control+Enter");
    const text = await page.getByRole("alert").innerText();
    expect(/Line: 2, Col: 8/.test(text) && /ITEM/.test(text), text);
  },
  "complete names with the keyboard": async (page) => {
    await post(page, "topics", { name: "web-hits" });
    await post(page, "topics/web-hits/records", { value: { text: JSON.stringify(HIT) } });
    await page.goto("/sql");
    await seen(sourcesOf(page), "web-hits");
    await seen(sourcesOf(page), "PER_ITEM");
    for (const [text, expected] of COMPLETIONS) await completes(page, text, expected);
    await suggest(page, "SELECT | FROM `web-hits`");
    await page.keyboard.press("ArrowDown");
    await page.keyboard.press("ArrowDown");
    await page.getByRole("option", { name: "<IMG SRC=`X`>", selected: true }).waitFor();
    await look(page, "sql-completion");
    await page.keyboard.press("Enter");
    await page.keyboard.press("Control+Enter");
    await seen(page, "<b>ad</b>");
    await suggest(page, "sel|");
    await page.keyboard.press("Enter");
    await hasText(page, "sel\n");
    await page.keyboard.press("Tab");
    await page.locator("button:focus", { hasText: "Run" }).waitFor();
  },
  "insert a column from the list of sources": async (page, hand) => {
    await hand.click("link", "SQL");
    await type(page, "SELECT ");
    await hand.click("button", "web-hits");
    await hand.click("button", "THE CITY STRING");
    await page.keyboard.insertText(" FROM `web-hits`;");
    await hand.click("button", "Run");
    await seen(page, "Ulm");
  },
  "declare a stream on a topic with a schema": async (page, hand) => {
    const schema = JSON.stringify({ type: "record", name: "Fee", fields: [{ name: "amount", type: "int" }] });
    const { id } = await post(page, "registry/subjects/fees-value/versions", { schema });
    await post(page, "topics", { name: "fees" });
    await post(page, "topics/fees/records", { key: { text: "1" }, value: { schema: { id, json: '{"amount":3}' } } });
    await hand.click("link", "SQL");
    await hand.click("button", "fees");
    await page.getByRole("button", { name: "AMOUNT INTEGER" }).waitFor();
    await hand.click("button", "CREATE STREAM");
    await seen(editorOf(page), "'AVRO'");
    await look(page, "sql-declaration");
    await hand.click("button", "Run");
    await page.getByRole("button", { name: "Query FEES", exact: true }).waitFor();
  },
  "run every example of a stream, a table and a topic": async (page) => {
    await page.goto("/sql");
    for (const [name, count, text] of [["SALES", 4, "quince"], ["PER_ITEM", 2, "quince"], ["web-hits", 4, "<b>ad</b>"]]) {
      await sourcesOf(page).getByRole("button", { name, exact: true }).click();
      const examples = page.getByRole("group", { name: `Examples for ${name}` }).getByRole("button");
      for (let nth = 0; nth < count; nth += 1) {
        // The earlier rows are gone by the time of the response.
        await Promise.all([page.waitForResponse("**/sql/stream"), examples.nth(nth).click()]);
        await seen(page.getByRole("table", { name: "Result" }), text);
      }
    }
  },
  "create a materialized view, and subscribe to it": async (page, hand) => {
    await page.goto("/sql");
    await hand.click("button", "Standard SQL");
    await type(page, "CREATE MATERIALIZED VIEW total AS SELECT sum(amount) * 1111 AS cents FROM fees;");
    await hand.click("button", "Run");
    await seen(sourcesOf(page), "Materialized views");
    await hand.click("button", "total");
    await seen(sourcesOf(page), "sum(amount)");
    await hand.click("button", "Query total");
    await seen(page.getByRole("table", { name: "Result" }), "3333");
    await look(page, "sql-view");
  },
  "find a query in the topology, and pause it": async (page, hand) => {
    await page.goto("/flow?q=per_item");
    await page.getByRole("button", { name: /CTAS_PER_ITEM/ }).first().click();
    await hand.click("link", "Open query");
    await seen(page, "GROUP BY");
    await page.goto("/sql");
    await page.getByRole("button", { name: /Actions for CTAS_PER_ITEM/ }).click();
    await hand.click("menuitem", "Pause");
    await seen(page, "Paused");
  },
};

export const screens = ({ isOttla }) => isOttla && { sql: ["/sql", "CTAS_PER_ITEM"] };
