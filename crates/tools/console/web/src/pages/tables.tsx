// The Iceberg tables of topics.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Button, bytes, type Column, count, duration, EmptyState, Filter, FormDialog, Heading, Notice, send, State, Table, Title, to, type Tone, Trouble, useData, useFilter, Waiting } from "../ui";
import { EnableOnTopic } from "./enable-on-topic";

interface TableStatus {
  topic: string;
  table: string;
  state: string;
  reason: string | null;
  mode: string | null;
  lag: number | null;
  last_commit_ms: number | null;
  rows: number | null;
  files: number | null;
  bytes: number | null;
  bad_records: number;
}

const STATES: Record<string, [Tone, string]> = {
  starting: ["quiet", "Starting"],
  running: ["good", "Running"],
  retrying: ["warn", "Retrying"],
  stopped: ["bad", "Stopped"],
  blocked: ["bad", "Blocked"],
  standby: ["quiet", "Standby"],
  detached: ["quiet", "Detached"],
};
const REASONS_SHOWN = 5;

const ACTIONS = [
  { name: "Try again", body: {}, effect: "The table stops again unless the cause is gone." },
  { name: "Skip the gap", body: { skip: true }, effect: "The table keeps its rows, and never gets the skipped records." },
  { name: "Take over from another cluster", body: { take_over: true }, effect: "The cluster that wrote the table before can no longer change it." },
  { name: "Rebuild", body: { rebuild: true }, effect: "The table is deleted and written again. Rows whose records the topic no longer has are lost." },
] as const;

function TableState({ state }: { state: string }): JSX.Element {
  const [tone, text] = STATES[state] ?? ["warn", "Unknown"];
  return <State tone={tone}>{text}</State>;
}

const COLUMNS: Column<TableStatus>[] = [
  { id: "table", title: "Table", main: true, by: ({ table }) => table.toLowerCase(), show: ({ table }) => <span class="name" title={table}>{table}</span> },
  { id: "topic", title: "Topic", wide: true, by: ({ topic }) => topic.toLowerCase(), show: ({ topic, state }) => (state === "detached" ? topic : <a href={to("topics", topic)}>{topic}</a>) },
  { id: "state", title: "State", by: ({ state }) => state, show: ({ state }) => <TableState state={state} /> },
  { id: "mode", title: "Mode", wide: true, by: ({ mode }) => mode ?? "", show: ({ mode }) => mode ?? "–" },
  { id: "lag", title: "Lag", hint: "Records that are not committed to the table yet", number: true, by: ({ lag }) => lag ?? -1, show: ({ lag }) => count(lag) },
  { id: "rows", title: "Rows", number: true, wide: true, by: ({ rows }) => rows ?? -1, show: ({ rows }) => count(rows) },
  { id: "bad", title: "Bad records", hint: "Written to the errors table since the table came to its broker", number: true, wide: true, by: (row) => row.bad_records, show: (row) => count(row.bad_records) },
  { id: "files", title: "Files", number: true, wide: true, by: ({ files }) => files ?? -1, show: ({ files }) => count(files) },
  { id: "size", title: "Size", number: true, wide: true, by: (row) => row.bytes ?? -1, show: (row) => bytes(row.bytes) },
  { id: "commit", title: "Last commit", number: true, wide: true, by: (row) => row.last_commit_ms ?? -1, show: ({ last_commit_ms: at }) => (at === null ? "–" : `${duration(Math.max(0, Date.now() - at))} ago`) },
];

function Resume({ table, ...handlers }: { table: TableStatus; onClose: () => void; onDone: () => void }): JSX.Element {
  const [chosen, setChosen] = useState(0);
  const { name, body, effect } = ACTIONS[chosen] ?? ACTIONS[0];
  const resume = (): Promise<void> => send("POST", `tables/${encodeURIComponent(table.topic)}/resume`, body);
  return (
    <FormDialog title={`Resume ${table.table}`} verb={name} danger={chosen > 0} action={resume} {...handlers}>
      <p>{table.reason}</p>
      <label>
        Action
        <select value={name} onChange={(event) => setChosen(event.currentTarget.selectedIndex)}>
          {ACTIONS.map((action) => <option key={action.name}>{action.name}</option>)}
        </select>
      </label>
      <p class="quiet">{effect}</p>
    </FormDialog>
  );
}

function NewTable(handlers: { onClose: () => void; onDone: () => void }): JSX.Element {
  const [mode, setMode] = useState("");
  return (
    <EnableOnTopic title="Create Iceberg table" verb="Create" settings={{ "iceberg.enable": "true", ...(mode && { "iceberg.mode": mode }) }} {...handlers}>
      <label>
        Mode
        <select value={mode} onChange={(event) => setMode(event.currentTarget.value)}>
          <option value="">Automatic</option>
          <option value="append">Append: one row per record</option>
          <option value="upsert">Upsert: one row per key</option>
        </select>
      </label>
      <p class="quiet">The other <code>iceberg.*</code> configs can be added in the topic's Configuration tab.</p>
    </EnableOnTopic>
  );
}

export function TablesPage(): JSX.Element {
  const { data, error, reload } = useData<{ tables: TableStatus[]; warning: string | null }>("tables", 5000);
  const [resumed, setResumed] = useState<TableStatus>();
  const rows = data?.tables ?? [];
  const shown = useFilter(rows, ({ table, topic }) => `${table} ${topic}`);
  const [isCreating, setCreating] = useState(false);
  const create = <Button icon="plus" variant="main" onClick={() => setCreating(true)}>Create table</Button>;
  const title = <Title><Heading text="Iceberg tables" />{create}</Title>;
  if (!data) return <>{title}<Waiting error={error} /></>;
  const empty = rows.length > 0 ? <EmptyState icon="search" title="No matching tables" /> : (
    <EmptyState icon="iceberg" title="No tables yet" actions={create} command="ottla config set topic orders iceberg.enable=true">
      With one setting, an Ottla topic is also an Apache Iceberg table that DuckDB, Spark and PyIceberg can query.
    </EmptyState>
  );
  return (
    <>
      {title}
      {isCreating && <NewTable onClose={() => setCreating(false)} onDone={() => { setCreating(false); reload(); }} />}
      {resumed && <Resume table={resumed} onClose={() => setResumed(undefined)} onDone={() => { setResumed(undefined); reload(); }} />}
      <Trouble error={error} has />
      {data.warning && <Notice tone="warn">{data.warning}</Notice>}
      {shown.filter((row) => row.reason !== null && row.state !== "standby").slice(0, REASONS_SHOWN).map((row) => (
        <Notice key={row.topic} tone={row.state === "retrying" ? "warn" : "bad"}>
          <strong>{row.table}</strong>: {row.reason}{" "}
          {row.state === "stopped" && <Button onClick={() => setResumed(row)}>Resume</Button>}
        </Notice>
      ))}
      <div class="tools"><Filter what="tables or topics" shown={shown.length} all={rows.length} /></div>
      <Table name="Iceberg tables" columns={COLUMNS} rows={shown} id={({ table, topic }) => `${table} ${topic}`} sort="table" empty={empty} />
    </>
  );
}
