// Runs a script and collects its results as they arrive.

import { useEffect, useRef, useState } from "preact/hooks";
import { inline, type JsonValue, member, parseJson } from "../../json-value";
import { streamLines } from "../../ui";
import type { Dialect } from "./sources";

export interface Row {
  id: number;
  values: JsonValue[];
  isTombstone?: boolean;
}

/** What one statement gave: a table, or text. */
export interface Result {
  columns?: string[];
  rows: Row[];
  /** How many rows have arrived, which may be more than are kept. */
  total: number;
  /** The characters of the rows that are kept. */
  size?: number;
  /** It runs until it is stopped, so its last rows are kept instead of its first. */
  isLive?: boolean;
  /** The server has said that no row follows. */
  isWhole?: boolean;
  text?: string;
}

export interface Run {
  results: Result[];
  warnings: string[];
  isRunning: boolean;
  error?: string;
}

/** The rows that are shown. */
export const ROWS_MAX = 1000;
/** Further rows of a result that ends are kept for its export, up to this many characters. */
const SIZE_MAX = 20_000_000;
/** A fast query must not redraw the page for every chunk. */
const REDRAW_MS = 100;

export const cell = (value: JsonValue): string => (value.kind === "string" ? value.text : inline(value));
const itemsOf = (value: JsonValue | undefined): JsonValue[] => (value?.kind === "array" ? value.items : []);

function addRow(result: Result, row: Omit<Row, "id">, size: number): void {
  const id = result.total++;
  if (!result.isLive && id >= ROWS_MAX && (result.size ?? 0) > SIZE_MAX) return;
  result.size = (result.size ?? 0) + size;
  result.rows.push({ id, ...row });
  if (result.isLive && result.rows.length > 2 * ROWS_MAX) result.rows = result.rows.slice(-ROWS_MAX);
}

/** An entity is shown as its message, or else as the table of its first list or as JSON. */
function ofEntity(entity: JsonValue): Result {
  const heading = member(entity, "columns");
  if (heading) {
    const rows = itemsOf(member(entity, "rows")).map((row, id) => ({ id, values: itemsOf(row) }));
    return { columns: itemsOf(heading).map(cell), rows, total: rows.length };
  }
  const message = member(member(entity, "commandStatus") ?? entity, "message");
  if (message || entity.kind !== "object") return { rows: [], total: 0, text: cell(message ?? entity) };
  const members = entity.entries.filter(([name]) => !["@type", "statementText", "warnings"].includes(name));
  const [only] = members;
  const list = members.length === 1 && only?.[1].kind === "array" ? only[1].items : undefined;
  const entries = only?.[1].kind === "object" && members.length === 1 ? only[1].entries : members;
  if (!list) return { columns: ["Property", "Value"], rows: entries.map(([name, value], id) => ({ id, values: [{ kind: "string", text: name }, value] })), total: entries.length };
  const [first] = list;
  const columns = first?.kind === "object" ? first.entries.map(([name]) => name) : [only?.[0] ?? ""];
  return { columns, rows: list.map((item, id) => ({ id, values: columns.map((name) => member(item, name) ?? item) })), total: list.length };
}

/** Adds a line of the response to the run. Numbers keep their digits. */
function take(run: Run, text: string): void {
  const line = parseJson(text);
  const [kind, value] = (line?.kind === "object" ? line.entries[0] : undefined) ?? [];
  const last = run.results.at(-1);
  if (!value) return;
  if (kind === "result") run.results.push({ ...ofEntity(value), isWhole: true });
  else if (kind === "columns") run.results.push({ columns: itemsOf(value).map(cell), rows: [], total: 0 });
  else if (kind === "live" && last) last.isLive = true;
  else if (kind === "row" && last) addRow(last, { values: itemsOf(member(value, "columns")), isTombstone: member(value, "tombstone") !== undefined }, text.length);
  else if (kind === "line" && last?.columns?.[0] === "Record") addRow(last, { values: [value] }, text.length);
  else if (kind === "line") run.results.push({ columns: ["Record"], rows: [{ id: 0, values: [value] }], total: 1, isLive: true });
  else if ((kind === "message" || kind === "end") && last) last.isWhole = true;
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
      if (running.current === controller) setRun({ ...next, results: next.results.map((result) => ({ ...result })) });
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
