import "./connectors.css";
import { useState } from "preact/hooks";
import { type Failure, send, useData } from "../api";
import { go, setQuery, to, useAddress } from "../address";
import { plural } from "../format";
import { Destroy, Facts, Filter, Heading, State, Title, type Tone, Trouble, useAction, useFilter, Waiting } from "../parts";
import { Table, type Column } from "../table";
import { cause, meaning } from "../trace";

interface Task {
  id: number;
  state: string;
  worker_id: string;
  trace?: string;
}

interface Status {
  name: string;
  type: string;
  connector: { state: string; worker_id: string; trace?: string };
  tasks: Task[];
}

interface Expanded {
  info: { name: string; config: Record<string, string>; type?: string };
  status: Status;
}

const tone = (state: string): Tone => (state === "RUNNING" ? "good" : state === "FAILED" ? "bad" : "quiet");
const words = (state: string) => ({ RUNNING: "runs", FAILED: "failed", PAUSED: "paused", STOPPED: "stopped", UNASSIGNED: "waits for a worker", RESTARTING: "restarts" })[state] ?? state.toLowerCase();

/** The worst state of a connector and its tasks. */
function whole({ connector, tasks }: Status): string {
  const failed = [connector, ...tasks].find(({ state }) => state === "FAILED");
  return failed ? "FAILED" : connector.state;
}

export const shortClass = (name: string) => (name.split(".").pop() ?? name).replace(/Connector$/, "").replace(/([a-z])([A-Z])/g, "$1 $2");

export function NoConnect({ error }: { error: Failure }) {
  if (error.status !== 503) return <Trouble error={error} />;
  return (
    <div class="empty">
      <p>Connectors bring data from databases into topics, and from topics to other systems. Kafka Connect runs them, and it does not answer here. For a worker at another address:</p>
      <pre class="code">ottla start --override console.connect.url=http://HOST:8083</pre>
      <p class="quiet">{error.message}</p>
    </div>
  );
}

const COLUMNS: Column<Expanded>[] = [
  { id: "name", title: "Connector", by: ({ info }) => info.name.toLowerCase(), show: ({ info }) => <a class="name" href={to("connectors", info.name)}>{info.name}</a> },
  { id: "state", title: "State", by: ({ status }) => (whole(status) === "FAILED" ? 0 : 1), show: ({ status }) => <State tone={tone(whole(status))}>{words(whole(status))}</State> },
  { id: "kind", title: "Kind", wide: true, by: ({ info }) => info.config["connector.class"] ?? "", show: ({ info }) => shortClass(info.config["connector.class"] ?? "") },
  { id: "direction", title: "Direction", wide: true, by: ({ status }) => status.type, show: ({ status }) => (status.type === "sink" ? "out of Kafka" : "into Kafka") },
  {
    id: "tasks",
    title: "Tasks",
    number: true,
    by: ({ status }) => status.tasks.length,
    show: ({ status }) => `${status.tasks.filter(({ state }) => state === "RUNNING").length} of ${status.tasks.length}`,
  },
];

export function ConnectorsPage() {
  const { data, error } = useData<Record<string, Expanded>>("connect/connectors?expand=status&expand=info", 3000);
  const rows = Object.values(data ?? {});
  const shown = useFilter(rows, ({ info }) => `${info.name} ${info.config["connector.class"] ?? ""}`);
  return (
    <>
      <Title>
        <Heading text="Connectors" />
        {data && <a class="button" href="/connectors/new">New connector</a>}
      </Title>
      {data ? (
        <>
          <Trouble error={error} has />
          <div class="tools"><Filter what="connectors" shown={shown.length} all={rows.length} /></div>
          <Table name="Connectors" columns={COLUMNS} rows={shown} id={({ info }) => info.name} sort="state" empty={rows.length > 0 ? "No connector fits." : <>No data comes in or goes out yet. <a href="/connectors/new">Make the first connector</a></>} />
        </>
      ) : error ? <NoConnect error={error} /> : <Waiting error={undefined} />}
    </>
  );
}

function Broken({ name, trace }: { name: string; trace: string }) {
  return (
    <li class="bad">
      <a href="#trace">{name} failed</a>
      <p>{meaning(trace)}</p>
      <p class="mono quiet">{cause(trace)}</p>
      <details><summary>Whole message</summary><pre class="code" tabIndex={0}>{trace}</pre></details>
    </li>
  );
}

const SECRET = /password|secret|token|credential|private\.key|sasl\.jaas/i;

function Configuration({ name, config, onSaved }: { name: string; config: Record<string, string>; onSaved: () => void }) {
  const [text, setText] = useState<string>();
  const { run, isBusy, problem } = useAction();
  const lines = Object.entries(config).filter(([key]) => key !== "name").sort(([a], [b]) => a.localeCompare(b));
  const save = async (event: Event) => {
    event.preventDefault();
    const isDone = await run(async () => send("PUT", `connect/connectors/${encodeURIComponent(name)}/config`, JSON.parse(text ?? "") as unknown));
    if (isDone) {
      setText(undefined);
      onSaved();
    }
  };
  if (text !== undefined) {
    return (
      <form onSubmit={save}>
        <label>Settings as JSON<textarea rows={18} spellcheck={false} value={text} onInput={(event) => setText(event.currentTarget.value)} /></label>
        {problem && <p class="trouble" role="alert">{problem}</p>}
        <div class="buttons"><button type="submit" class="main" disabled={isBusy}>Save and restart</button><button type="button" onClick={() => setText(undefined)}>Cancel</button></div>
      </form>
    );
  }
  return (
    <>
      <table class="settings" aria-label="Settings">
        <thead><tr><th scope="col">Setting</th><th scope="col">Value</th></tr></thead>
        <tbody>{lines.map(([key, value]) => <tr key={key}><td>{key}</td><td class="value">{SECRET.test(key) && !value.startsWith("${") ? "hidden" : value}</td></tr>)}</tbody>
      </table>
      <div class="buttons"><button type="button" onClick={() => setText(JSON.stringify(config, null, 2))}>Change</button></div>
    </>
  );
}

export function ConnectorPage({ name }: { name: string }) {
  const { query } = useAddress();
  const path = `connect/connectors/${encodeURIComponent(name)}`;
  const { data: status, error, reload } = useData<Status>(`${path}/status`, 2000);
  const { data: config, reload: reloadConfig } = useData<Record<string, string>>(`${path}/config`);
  const { data: topics } = useData<Record<string, { topics: string[] }>>(`${path}/topics`, 10_000);
  const { run, isBusy, problem } = useAction();
  const above = <a href="/connectors">Connectors</a>;
  if (!status) return <><Title above={above}><Heading text={name} /></Title>{error ? <NoConnect error={error} /> : <Waiting error={undefined} />}</>;
  const act = async (method: "PUT" | "POST", what: string) => {
    await run(() => send(method, `${path}/${what}`));
    reload();
  };
  const state = whole(status);
  const failed = status.tasks.filter((task) => task.state === "FAILED");
  const used = topics?.[name]?.topics ?? [];
  const group = `connect-${name}`;
  const isHalted = status.connector.state === "PAUSED" || status.connector.state === "STOPPED";
  return (
    <>
      <Title above={above}>
        <Heading text={name} />
        {isHalted ? <button type="button" class="main" disabled={isBusy} onClick={() => void act("PUT", "resume")}>Resume</button> : <button type="button" disabled={isBusy} onClick={() => void act("PUT", "pause")}>Pause</button>}
        <button type="button" class={failed.length > 0 ? "main" : ""} disabled={isBusy} onClick={() => void act("POST", `restart?includeTasks=true&onlyFailed=${failed.length > 0}`)}>{failed.length > 0 ? "Restart what failed" : "Restart"}</button>
        <button type="button" class="danger" onClick={() => setQuery({ ask: "delete" })}>Delete</button>
      </Title>
      <Trouble error={error} has />
      {problem && <p class="trouble" role="alert">{problem}</p>}
      <p class={`verdict ${state === "RUNNING" ? "good" : state === "FAILED" ? "bad" : ""}`} role="status">
        {state === "RUNNING" ? `It runs, with ${plural(status.tasks.length, "task")}.` : state === "FAILED" ? `${failed.length > 0 ? `${failed.length} of ${plural(status.tasks.length, "task")}` : "The connector"} failed.` : `It ${words(state)}.`}
      </p>
      <ul class="problems" id="trace">
        {status.connector.trace && <Broken name="The connector" trace={status.connector.trace} />}
        {failed.map((task) => <Broken key={task.id} name={`Task ${task.id}`} trace={task.trace ?? ""} />)}
      </ul>
      <Facts
        facts={[
          { name: "Kind", value: config ? shortClass(config["connector.class"] ?? "") : "–" },
          { name: "Direction", value: status.type === "sink" ? "out of Kafka" : "into Kafka" },
          ...(status.type === "sink" ? [{ name: "Lag", value: <a href={to("groups", group)}>see its group</a> }] : []),
        ]}
      />
      {used.length > 0 && <p>Topics: {used.slice(0, 20).map((topic) => <a key={topic} class="chip" href={to("topics", topic)}>{topic}</a>)}</p>}
      <h2>Tasks</h2>
      <table aria-label="Tasks">
        <thead><tr><th scope="col">Task</th><th scope="col">State</th><th scope="col" class="wide">Worker</th><th scope="col"><span class="quiet">Action</span></th></tr></thead>
        <tbody>
          {status.tasks.map((task) => (
            <tr key={task.id}>
              <td>{task.id}</td>
              <td><State tone={tone(task.state)}>{words(task.state)}</State></td>
              <td class="wide quiet">{task.worker_id}</td>
              <td><button type="button" class="link" disabled={isBusy} onClick={() => void act("POST", `tasks/${task.id}/restart`)}>Restart</button></td>
            </tr>
          ))}
        </tbody>
      </table>
      <h2>Settings</h2>
      {config && <Configuration name={name} config={config} onSaved={() => { reload(); reloadConfig(); }} />}
      {query.get("ask") === "delete" && <Destroy title="Delete the connector" name={name} what="It stops. Its topics and what it has written stay." verb="Delete connector" action={() => send("DELETE", path)} onClose={() => setQuery({ ask: null })} onDone={() => go("/connectors")} />}
    </>
  );
}
