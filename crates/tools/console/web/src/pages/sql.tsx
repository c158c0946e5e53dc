// The SQL editor with live results, the persistent queries, and the streams and tables.

import "./sql.css";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Editor } from "../editor";
import { Button, Card, Heading, Title, Trouble, useData } from "../ui";
import { type Catalog, Queries, Sources } from "./sql/catalog";
import { Results } from "./sql/results";
import { useRun } from "./sql/run";

const DRAFT = "sql-draft";

export function SqlPage(): JSX.Element {
  const { data, error, reload } = useData<Catalog>("sql", 3000);
  const [sql, setSql] = useState(() => sessionStorage.getItem(DRAFT) ?? "SHOW TOPICS;");
  const [fromBeginning, setFromBeginning] = useState(true);
  const { run, start, stop } = useRun(reload);
  const edit = (text: string): void => {
    sessionStorage.setItem(DRAFT, text);
    setSql(text);
  };
  const query = (text: string): void => {
    edit(text);
    start(text, fromBeginning);
    scrollTo(0, 0);
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) start(sql, fromBeginning);
  };
  return (
    <>
      <Title><Heading text="SQL" /></Title>
      <Trouble error={error} has />
      <div class="stack">
        <Card>
          <div class="stack" onKeyDown={onKeyDown}>
            <Editor label="SQL statements" language="sql" value={sql} onChange={edit} rows={6} />
            <div class="sql-actions">
              {run?.isRunning ? <Button icon="stop" onClick={stop}>Stop</Button> : <Button icon="play" variant="main" onClick={() => start(sql, fromBeginning)}>Run</Button>}
              <label><input type="checkbox" checked={fromBeginning} onChange={(event) => setFromBeginning(event.currentTarget.checked)} /> Read from the beginning</label>
              <span class="quiet">Ctrl+Enter runs all statements.</span>
            </div>
          </div>
        </Card>
        {run && <Results run={run} />}
        {data && <Queries queries={data.queries} onChange={reload} />}
        {data && <Sources sources={data.sources} onQuery={query} />}
      </div>
    </>
  );
}
