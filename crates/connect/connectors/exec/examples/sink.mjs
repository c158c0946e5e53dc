#!/usr/bin/env node
// A sink for Ottla: appends records to a file. Put what you want to do with them into `write`.

import { appendFileSync } from "node:fs";
import { createInterface } from "node:readline";

const description = {
  type: "sink",
  title: "Lines of JSON",
  summary: "Appends the value of each record to a file.",
  settings: [{ name: "file", about: "The path of the file." }],
};

// Returns what is wrong with single records: each with its place in the list, and the reason.
function write(records, settings) {
  const good = records.filter((record) => record.value !== null);
  appendFileSync(settings.file, good.map((record) => JSON.stringify(record.value) + "\n").join(""));
  return records.flatMap((record, at) => (record.value === null ? [{ record: at, reason: "it is empty" }] : []));
}

const say = (message) => console.log(JSON.stringify(message));
let settings;
for await (const line of createInterface({ input: process.stdin })) {
  const message = JSON.parse(line);
  if (message.do === "describe") say(description);
  if (message.do === "start") settings = message.settings;
  if (message.do === "write") say({ safe: true, refused: write(message.records, settings) });
}
