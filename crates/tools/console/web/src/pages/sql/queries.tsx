// The persistent queries with their lag and errors.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Card, type Column, count, Destroy, Menu, type MenuItem, Notice, Properties, send, setQuery, SidePanel, State, Table, to, toast, type Tone, useAddress } from "../../ui";
import { Condition, type Job, summary } from "../job-condition";
import { quoted } from "./sources";

export interface Query {
  id: string;
  /** The name of the materialized view that it maintains. */
  view: string | null;
  /** Its row of the job list, unless it runs outside the brokers. */
  job: Job | null;
  state: string;
  sql: string;
  group: string;
  lag: number | null;
  late_records: number | null;
  watermark: string | null;
  waiting_for: string[];
  key_warnings: string[];
  result_warnings: string[];
  unbounded_state?: string[];
  error: string | null;
  source_topics: string[];
  sink_topics: string[];
}

const TONES: Record<string, Tone | undefined> = { RUNNING: "good", PAUSED: "quiet", ERROR: "bad" };

const capitalized = (word: string): string => word.slice(0, 1) + word.slice(1).toLowerCase();
const nameOf = ({ id, view }: Query): string => view ?? id;
/** The job list knows more of a running query: that it skips records, lags, or has stale input. */
const stateOf = ({ state, job }: Query): JSX.Element => (state === "RUNNING" && job ? <Condition job={job} /> : <State tone={TONES[state] ?? "warn"}>{capitalized(state)}</State>);
const flawOf = ({ state, job }: Query): string | undefined => (state === "RUNNING" && job && summary(job) !== "" ? summary(job) : undefined);
const links = (topics: string[]): JSX.Element[] => topics.map((topic, at) => <span key={topic}>{at > 0 && ", "}<a href={to("topics", topic)}>{topic}</a></span>);

function QueryDetails({ query }: { query: Query }): JSX.Element {
  const warnings = new Set([flawOf(query) ?? [], query.key_warnings, query.result_warnings].flat());
  return (
    <SidePanel title={nameOf(query)} subtitle={query.view === null ? "Persistent query" : "Materialized view"} icon="sql" onClose={() => setQuery({ query: null })}>
      <div class="stack">
        <Properties rows={[["State", stateOf(query)], ["Query ID", query.view === null ? undefined : query.id], ["Lag", count(query.lag ?? undefined)], ["Skipped records", count(query.job?.skipped ?? undefined)], ["Watermark", query.watermark ?? undefined], ["Late records", count(query.late_records ?? undefined)], ["Reads", links(query.source_topics)], ["Writes", links(query.sink_topics)], ["Consumer group", <a key="group" href={to("groups", query.group)}>{query.group}</a>]]} />
        {query.error !== null && <Notice tone={query.state === "ERROR" ? "bad" : "info"}>Latest error: {query.error}</Notice>}
        {[...warnings].map((warning) => <Notice key={warning} tone="warn">{warning}</Notice>)}
        {query.waiting_for.length > 0 && <Notice>{query.waiting_for.join(". ")}.</Notice>}
        {query.unbounded_state && <Notice>Unbounded state: {query.unbounded_state.join("; ")}. A watermark or a comparison with now() can make it expire.</Notice>}
        <pre class="sql-text">{query.sql}</pre>
      </div>
    </SidePanel>
  );
}

export function Queries({ queries, isHealthUnknown, onChange }: { queries: Query[]; isHealthUnknown: boolean; onChange: () => void }): JSX.Element {
  const [ending, setEnding] = useState<string>();
  const wanted = useAddress().query.get("query");
  const selected = queries.find(({ id }) => id === wanted) ?? queries.find(({ view }) => view !== null && view === wanted);
  const control = (verb: string, id: string): Promise<void> => send("POST", "sql/statements", { sql: `${verb} ${quoted(id)};`, dialect: "ksql" }).then(onChange);
  const actions = ({ id, view, state, result_warnings }: Query): MenuItem[] => [
    { label: state === "PAUSED" ? "Resume" : "Pause", icon: state === "PAUSED" ? "play" : "pause", onSelect: () => void control(state === "PAUSED" ? "RESUME" : "PAUSE", id).catch((failure: Error) => toast(failure.message, "bad")) },
    ...(result_warnings.length > 0 ? [{ label: "Dismiss warnings", icon: "check" as const, onSelect: () => void control("DISMISS WARNINGS", id).catch((failure: Error) => toast(failure.message, "bad")) }] : []),
    // The query of a view ends only with the view.
    ...(view === null ? [{ label: "Terminate", icon: "trash" as const, onSelect: () => setEnding(id) }] : []),
  ];
  const columns: Column<Query>[] = [
    { id: "id", title: "Name", by: nameOf, show: (query) => <a class="name" href={`/sql?query=${encodeURIComponent(query.id)}`}>{nameOf(query)}</a> },
    { id: "state", title: "State", by: ({ state }) => state, show: stateOf },
    { id: "writes", title: "Writes", wide: true, show: ({ sink_topics }) => links(sink_topics) },
    { id: "error", title: "Latest error", wide: true, show: (query) => flawOf(query) ?? query.error ?? query.key_warnings[0] ?? query.result_warnings[0] },
    { id: "late", title: "Late records", wide: true, number: true, by: ({ late_records }) => late_records ?? -1, show: ({ late_records }) => count(late_records ?? undefined) },
    { id: "lag", title: "Lag", number: true, by: ({ lag }) => lag ?? -1, show: ({ lag }) => count(lag ?? undefined) },
    { id: "actions", title: "Actions", actions: true, show: (query) => <Menu small label={`Actions for ${nameOf(query)}`} items={actions(query)} /> },
  ];
  return (
    <>
      {isHealthUnknown && <Notice tone="warn">A broker has not reported its jobs, so a query that is shown as running may skip records or have stale input.</Notice>}
      <Card flush title="Materialized views and persistent queries">
        <Table name="Persistent queries" localSort sort="id" columns={columns} rows={queries} id={({ id }) => id} active={selected?.id ?? null} empty="None yet. CREATE MATERIALIZED VIEW keeps the result of a query up to date." onRowClick={({ id }) => setQuery({ query: id })} />
      </Card>
      {selected && <QueryDetails query={selected} />}
      {ending !== undefined && <Destroy title={`Terminate ${ending}?`} name={ending} verb="Terminate" action={() => control("TERMINATE", ending)} what="The query stops for good, and its state is deleted. What it has written stays." onDone={onChange} onClose={() => setEnding(undefined)} />}
    </>
  );
}
