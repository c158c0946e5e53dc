// Saves a whole result as a file.

import { saveFile } from "../../api";
import { inline, type JsonValue } from "../../json-value";
import { cell, type Result } from "./run";

export const isNull = (value: JsonValue): boolean => value.kind !== "string" && inline(value) === "null";

/** An apostrophe keeps a spreadsheet from running text as a formula. */
const quoted = (text: string): string => `"${/^\s*[=+\-@＝＋－＠]|^['\t\r\n]/.test(text) ? "'" : ""}${text.replaceAll('"', '""')}"`;

/** As in PostgreSQL's CSV, NULL is an empty field without quotes. */
function field(value: JsonValue): string {
  if (isNull(value)) return "";
  const text = cell(value);
  return value.kind === "string" || /[",]/.test(text) ? quoted(text) : text;
}

export function saveCsv({ columns = [], rows }: Result): void {
  const lines = [columns.map(quoted), ...rows.map(({ values }) => values.map(field))];
  saveFile(new Blob(["\uFEFF", ...lines.map((line) => `${line.join(",")}\r\n`)], { type: "text/csv" }), "result.csv");
}

export function saveJsonLines({ columns = [], rows }: Result): void {
  // A parser keeps only one of the members of a name.
  const names = columns.map((name, at) => (columns.indexOf(name) < at ? `${name}_${at}` : name));
  const line = (values: JsonValue[]): string => `{${values.map((value, at) => `${JSON.stringify(names[at])}:${inline(value)}`).join(",")}}\n`;
  saveFile(new Blob(rows.map(({ values }) => line(values)), { type: "application/jsonl" }), "result.jsonl");
}
