// The results of a script.

import type { JSX } from "preact";
import { Button, Card, type Column, count, Notice, plural, Table } from "../../ui";
import { isNull, saveCsv, saveJsonLines } from "./export";
import { cell, type Result, type Row, ROWS_MAX, type Run } from "./run";

function show({ values, isTombstone }: Row, at: number): JSX.Element {
  const value = values[at];
  if (!value || isNull(value)) return <i class="quiet">{isTombstone ? "<TOMBSTONE>" : "NULL"}</i>;
  return <span title={cell(value)}>{cell(value)}</span>;
}

/** Only a whole result is exported, since a file cannot say what it lacks. */
function Export({ result }: { result: Result }): JSX.Element {
  if (result.rows.length < result.total) return <span class="quiet">Too large to export here; use ottla sql</span>;
  return (
    <>
      <Button icon="download" variant="plain" small onClick={() => saveCsv(result)}>CSV</Button>
      <Button icon="download" variant="plain" small onClick={() => saveJsonLines(result)}>JSON Lines</Button>
    </>
  );
}

function Rows({ result, isRunning }: { result: Result; isRunning: boolean }): JSX.Element {
  const columns = (result.columns ?? []).map((title, at): Column<Row> => ({ id: String(at), title, show: (row) => show(row, at) }));
  const rows = result.isLive ? result.rows.slice(-ROWS_MAX) : result.rows.slice(0, ROWS_MAX);
  const kept = result.total > ROWS_MAX ? `; the ${result.isLive ? "last" : "first"} ${count(ROWS_MAX)} are shown` : "";
  return (
    <Card flush title={`${plural(result.total, "row")}${isRunning ? " so far" : ""}${kept}`} actions={result.isWhole && !result.isLive && <Export result={result} />}>
      <Table name="Result" localSort columns={columns} rows={rows} id={({ id }) => String(id)} empty={isRunning ? "Waiting for rows." : "No rows."} />
    </Card>
  );
}

export function Results({ run: { results, warnings, isRunning, error } }: { run: Run }): JSX.Element {
  return (
    <>
      {warnings.map((warning, at) => <Notice key={at} tone="warn">{warning}</Notice>)}
      {results.map((result, at) => (result.columns ? <Rows key={at} result={result} isRunning={isRunning && at === results.length - 1} /> : <Notice key={at}>{result.text}</Notice>))}
      {error !== undefined && <Notice tone="bad"><pre class="sql-text">{error}</pre></Notice>}
      {!isRunning && error === undefined && results.length === 0 && <Notice>Done.</Notice>}
    </>
  );
}
