// Runs a script and collects its results as they arrive.

import { useEffect, useRef, useState } from "preact/hooks";
import { inline, type JsonValue, member, parseJson } from "../../json-value";
import { streamLines } from "../../ui";
import type { Dialect } from "./sources";

export interface Row {
  id: number;
  cells: string[];
}

/** What one statement gave: a table, or text. */
export interface Result {
  columns?: string[];
  rows: Row[];
  /** How many rows have arrived; only the last ROWS_MAX are kept. */
  total: number;
  text?: string;
}

export interface Run {
  results: Result[];
  warnings: string[];
  isRunning: boolean;
  error?: string;
}

export const ROWS_MAX = 1000;
/** A fast query must not redraw the page for every chunk. */
const REDRAW_MS = 100;

const cell = (value: JsonValue): string => (value.kind === "string" ? value.text : inline(value));
const itemsOf = (value: JsonValue | undefined): JsonValue[] => (value?.kind === "array" ? value.items : []);

function addRow(result: Result, cells: string[]): void {
  result.rows.push({ id: result.total++, cells });
  if (result.rows.length > 2 * ROWS_MAX) result.rows = result.rows.slice(-ROWS_MAX);
}

/** An entity is shown as its message, or else as the table of its first list or as JSON. */
function ofEntity(entity: JsonValue): Result {
  const heading = member(entity, "columns");
  if (heading) {
    const rows = itemsOf(member(entity, "rows")).map((row, id) => ({ id, cells: itemsOf(row).map(cell) }));
    return { columns: itemsOf(heading).map(cell), rows, total: rows.length };
  }
  const message = member(member(entity, "commandStatus") ?? entity, "message");
  if (message || entity.kind !== "object") return { rows: [], total: 0, text: cell(message ?? entity) };
  const members = entity.entries.filter(([name]) => !["@type", "statementText", "warnings"].includes(name));
  const [only] = members;
  const list = members.length === 1 && only?.[1].kind === "array" ? only[1].items : undefined;
  const entries = only?.[1].kind === "object" && members.length === 1 ? only[1].entries : members;
  if (!list) return { columns: ["Property", "Value"], rows: entries.map(([name, value], id) => ({ id, cells: [name, cell(value)] })), total: entries.length };
  const [first] = list;
  const columns = first?.kind === "object" ? first.entries.map(([name]) => name) : [only?.[0] ?? ""];
  return { columns, rows: list.map((item, id) => ({ id, cells: columns.map((name) => cell(member(item, name) ?? item)) })), total: list.length };
}

/** Adds a line of the response to the run. Numbers keep their digits. */
function take(run: Run, text: string): void {
  const line = parseJson(text);
  const [kind, value] = (line?.kind === "object" ? line.entries[0] : undefined) ?? [];
  const last = run.results.at(-1);
  if (!value) return;
  if (kind === "result") run.results.push(ofEntity(value));
  else if (kind === "columns") run.results.push({ columns: itemsOf(value).map(cell), rows: [], total: 0 });
  else if (kind === "row" && last) addRow(last, itemsOf(member(value, "columns")).map((item) => (member(value, "tombstone") && cell(item) === "null" ? "<TOMBSTONE>" : cell(item))));
  else if (kind === "line" && last?.columns?.[0] === "Record") addRow(last, [cell(value)]);
  else if (kind === "line") run.results.push({ columns: ["Record"], rows: [{ id: 0, cells: [cell(value)] }], total: 1 });
  else if (kind === "warning") run.warnings.push(cell(value));
  else if (kind === "error") run.error = cell(value);
  if (kind === "error" || kind === "end") run.isRunning = false;
}

export function useRun(dialect: Dialect, onEnd: () => void): { run: Run | undefined; start: (sql: string, fromBeginning: boolean) => void; stop: () => void } {
  const [run, setRun] = useState<Run>();
  const running = useRef<AbortController | undefined>(undefined);
  useEffect(() => () => running.current?.abort(), []);
  const start = (sql: string, fromBeginning: boolean): void => {
    running.current?.abort();
    const controller = new AbortController();
    running.current = controller;
    const next: Run = { results: [], warnings: [], isRunning: true };
    const draw = (): void => {
      if (running.current === controller) setRun({ ...next, results: next.results.map((result) => ({ ...result, rows: result.rows.slice(-ROWS_MAX) })) });
    };
    const timer = setInterval(draw, REDRAW_MS);
    const end = (problem: string): void => {
      clearInterval(timer);
      if (next.isRunning && !controller.signal.aborted) next.error = problem;
      next.isRunning = false;
      draw();
      onEnd();
    };
    draw();
    streamLines("sql/stream", (lines) => lines.forEach((line) => take(next, line)), controller.signal, { sql, dialect, from_beginning: fromBeginning }).then(
      () => end("The connection closed before the statements ended."),
      (error: unknown) => end(error instanceof Error ? error.message : String(error)),
    );
  };
  return { run, start, stop: () => running.current?.abort() };
}
