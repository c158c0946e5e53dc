// The results of a script.

import type { JSX } from "preact";
import { Card, type Column, count, Notice, plural, Table } from "../../ui";
import { type Result, type Row, ROWS_MAX, type Run } from "./run";

function Rows({ result, isRunning }: { result: Result; isRunning: boolean }): JSX.Element {
  const columns = (result.columns ?? []).map((title, at): Column<Row> => ({ id: String(at), title, show: ({ cells }) => <span title={cells[at]}>{cells[at]}</span> }));
  const kept = result.total > ROWS_MAX ? `; the last ${count(ROWS_MAX)} are shown` : "";
  return (
    <Card flush title={`${plural(result.total, "row")}${isRunning ? " so far" : ""}${kept}`}>
      <Table name="Result" localSort columns={columns} rows={result.rows} id={({ id }) => String(id)} empty={isRunning ? "Waiting for rows." : "No rows."} />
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
