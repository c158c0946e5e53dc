// One connector: its health, throughput, tasks, offsets and configuration.

import type { JSX } from "preact";
import { cause, failedRecord, hint } from "../trace";
import { Button, Card, Chart, type Column, copyText, count, Facts, go, Heading, Icon, latest, lazy, Menu, Notice, Properties, RangePicker, rate, send, setQuery, Table, Tabs, Title, to, toast, Trouble, useAction, useAddress, useData, useMetrics } from "../ui";
import { type Config, connectorApi, groupOf, masked, type Plugin, PLUGINS, StateBadge, stateOf, type Status, type Task, taskState, toJson, WaitingForConnect } from "./connectors/connect";
import { type Counters, useCounters } from "./connectors/counters";
import { DeleteConnector } from "./connectors/delete";
import { Offsets } from "./connectors/offsets";
import { connectorTitle, Logo, systemOf } from "./connectors/systems";
import { isVerifiable, Verification } from "./connectors/verification";
import { recordLink } from "./records/record";

const ConnectorForm = lazy(async () => (await import("./connectors/form")).ConnectorForm);

const TABS: Record<string, string> = { "": "Overview", offsets: "Offsets", verification: "Verification", config: "Configuration" };
const TOPICS_MAX = 30;

type Act = (method: "PUT" | "POST", path: string) => void;

function Failed({ name, subject, unit: { state, trace = "" } }: { name: string; subject: string; unit: Omit<Task, "id"> }): JSX.Element {
  const record = failedRecord(trace);
  return (
    <Notice tone={state === "FAILED" ? "bad" : "warn"}>
      <b>{subject} {state === "FAILED" ? "failed" : "is retrying"}.</b> {hint(trace)}
      <pre class="code" tabIndex={0}>{cause(trace)}</pre>
      {cause(trace) !== trace.trim() && <details class="trace"><summary>Full trace</summary><pre class="code" tabIndex={0}>{trace}</pre></details>}
      <div class="failure-links">
        {record && <a href={recordLink(record.topic, record.partition, record.offset)}>Open the failed record</a>}
        <a href={`${to("connectors", name, "config")}?edit=1`}>Edit configuration</a>
      </div>
    </Notice>
  );
}

function runtimeOf({ runtime, runtime_reason: reason }: Status): string | undefined {
  const name = runtime === "java" ? "Java worker" : runtime === "built-in" ? "Built in" : runtime;
  return name && reason ? `${name}, because ${reason}` : name;
}

function Overview({ name, status, config, act }: { name: string; status: Status; config: Config; act: Act }): JSX.Element {
  const isSink = status.type === "sink";
  const groupUrl = to("groups", groupOf(name, config));
  const metrics = useMetrics({ connector: name });
  const lag = useData<{ group: { lag: number } }>(isSink ? groupUrl.slice(1) : null, 3000).data?.group.lag;
  const used = useData<Record<string, { topics: string[] }>>(`${connectorApi(name)}/topics`, 10_000).data?.[name]?.topics ?? [];
  const topics = [...new Set([...used, ...(isSink ? (config.topics ?? "").split(",") : []).map((topic) => topic.trim()).filter(Boolean)])];
  const deadLetters = config["errors.deadletterqueue.topic.name"];
  const counters = useCounters(name);
  const { tasks } = status;
  const total = (counter: keyof Counters): number | undefined => {
    const values = tasks.flatMap(({ id }) => counters[id]?.[counter] ?? []);
    return values.length > 0 && values.length === tasks.length ? values.reduce((sum, value) => sum + value) : undefined;
  };
  const running = tasks.filter(({ state }) => state === "RUNNING").length;
  const counter = (id: keyof Counters, title: string): Column<Task> => ({ id, title, number: true, wide: id !== "records", show: (task) => count(counters[task.id]?.[id]) });
  const columns: Column<Task>[] = [
    { id: "task", title: "Task", show: ({ id }) => <span class="name">Task {id}</span> },
    { id: "state", title: "State", show: (task) => <StateBadge state={taskState(task)} /> },
    { id: "worker", title: "Worker", wide: true, show: ({ worker_id }) => worker_id },
    counter("records", "Records"),
    counter("errors", "Errors"),
    counter("skipped", "Skipped"),
    { id: "actions", title: "Actions", actions: true, show: ({ id }) => <Button icon="refresh" variant="plain" small label={`Restart task ${id}`} onClick={() => act("POST", `tasks/${id}/restart`)} /> },
  ];
  const topicLink = (topic: string): JSX.Element => <a key={topic} class="chip" href={to("topics", topic)}><Icon name="topic" size={13} />{topic}</a>;
  const unavailable = "No samples in this time range.";
  return (
    <div class="stack">
      <Facts facts={[
        { name: "Running tasks", value: `${running} of ${tasks.length}`, tone: stateOf(status) === "FAILED" ? "bad" : undefined },
        { name: "Throughput", value: `${metrics?.estimated.records ? "~" : ""}${rate(latest(metrics?.series.records))}` },
        { name: "Records", value: count(total("records")), note: total("records") !== undefined && "since the tasks started" },
        { name: "Record errors", value: count(total("errors")), tone: total("errors") ? "bad" : undefined, note: total("skipped") ? `${count(total("skipped"))} skipped` : undefined },
        ...(isSink ? [{ name: "Lag", value: count(lag), note: lag !== undefined && <a class="group-link" href={groupUrl}>Consumer group</a> }] : []),
      ]} />
      {(topics.length > 0 || deadLetters || status.runtime) && (
        <Card>
          <Properties rows={[
            ["Runtime", runtimeOf(status)],
            ["Topics", topics.length > 0 ? <span class="topic-chips">{topics.slice(0, TOPICS_MAX).map(topicLink)}{topics.length > TOPICS_MAX && `and ${topics.length - TOPICS_MAX} more`}</span> : undefined],
            ["Dead letter queue", deadLetters ? topicLink(deadLetters) : undefined],
          ]} />
        </Card>
      )}
      <div class="title-row"><h2>Metrics</h2><RangePicker /></div>
      <div class="columns">
        <Chart title="Throughput" unit="rate" metrics={metrics} lines={{ records: "Records" }} hideLatest unavailable={unavailable} />
        {(!isSink || metrics?.series.errors?.some(Boolean)) && <Chart title="Record errors" unit="rate" color={5} metrics={metrics} lines={{ errors: "Errors" }} hideLatest unavailable={unavailable} />}
        {isSink && <Chart title="Lag" unit="count" color={3} metrics={metrics} lines={{ lag: "Records" }} hideLatest unavailable={unavailable} />}
      </div>
      <Table name="Tasks" localSort columns={columns} rows={tasks} id={({ id }) => String(id)} empty="The connector has no tasks." />
    </div>
  );
}

function Configuration({ name, config, onSaved }: { name: string; config: Config; onSaved: () => void }): JSX.Element {
  const isEditing = useAddress().query.has("edit");
  const plugin = useData<Plugin[]>(isEditing ? PLUGINS : null).data?.find((known) => known.class === config["connector.class"]);
  if (isEditing) return <ConnectorForm isNew={false} plugin={plugin} initial={{ ...config, name }} onSaved={onSaved} onCancel={() => setQuery({ edit: null })} />;
  return (
    <>
      <div class="tools">
        <Button icon="edit" onClick={() => setQuery({ edit: "1" })}>Edit</Button>
        <Button icon="copy" onClick={() => void copyText(toJson({ ...config, name }))}>Copy JSON</Button>
        <span class="quiet">Secrets are hidden here, but are part of the copy.</span>
      </div>
      <div class="table-frame">
        <table class="config" aria-label="Configuration">
          <thead><tr><th scope="col">Setting</th><th scope="col">Value</th></tr></thead>
          <tbody>{Object.entries(config).sort(([a], [b]) => a.localeCompare(b)).map(([key, value]) => <tr key={key}><td class="mono">{key}</td><td class="mono">{masked(key, value)}</td></tr>)}</tbody>
        </table>
      </div>
    </>
  );
}

export function ConnectorPage({ name, tab = "" }: { name: string; tab: string | undefined }): JSX.Element {
  const { query } = useAddress();
  const path = connectorApi(name);
  // The status of a new connector appears a moment after its config.
  const { data: status, error, reload } = useData<Status>(`${path}/status?expand=runtime`, 2000);
  const { data: config, error: configError, reload: reloadConfig } = useData<Config>(`${path}/config`, 10_000);
  const { run, isBusy, problem } = useAction();
  const above = <a href="/connectors">Connectors</a>;
  if (!status || !config) return <><Title above={above}><Heading text={name} /></Title><WaitingForConnect error={configError ?? (error?.status === 404 ? undefined : error)} /></>;
  const act: Act = (method, action) => void run(() => send(method, `${path}/${action}`)).then(reload);
  const className = config["connector.class"] ?? "";
  const state = stateOf(status);
  const current = Object.hasOwn(TABS, tab) ? tab : "";
  // Tasks often fail for the same reason.
  const troubled = status.tasks.filter(({ state, trace }) => trace || state === "FAILED");
  const distinct = troubled.filter((task, at) => troubled.findIndex(({ trace }) => trace === task.trace) === at);
  const dismissWarnings = (): void => void run(async () => {
    // Task 0 also stands for the tasks that a connector no longer has.
    for (let task = 0; task < Math.max(status.tasks.length, 1); task++) await send("POST", `${path}/tasks/${task}/dismiss-warnings`);
    toast("Dismissed the warnings about past events");
  });
  const saved = (): void => {
    toast("Saved the configuration");
    reloadConfig();
    go(to("connectors", name));
  };
  return (
    <>
      <Title above={above} subtitle={connectorTitle(className, status.type)}>
        <Logo system={systemOf(className)} size={32} />
        <Heading text={name} />
        <StateBadge state={state} />
        <span class="spacer" />
        {["PAUSED", "STOPPED"].includes(status.connector.state) ? <Button icon="play" variant="main" disabled={isBusy} onClick={() => act("PUT", "resume")}>Resume</Button> : <Button icon="pause" disabled={isBusy} onClick={() => act("PUT", "pause")}>Pause</Button>}
        <Button icon="refresh" variant={state === "FAILED" ? "main" : undefined} disabled={isBusy} onClick={() => act("POST", `restart?includeTasks=true&onlyFailed=${state === "FAILED"}`)}>{state === "FAILED" ? "Restart failed" : "Restart"}</Button>
        <Menu label="Connector actions" text="Actions" items={[
          { label: "Stop", icon: "stop", onSelect: () => act("PUT", "stop") },
          { label: "Dismiss warnings", icon: "check", onSelect: dismissWarnings },
          { label: "Show in topology", icon: "topology", onSelect: () => go(`/flow?q=${encodeURIComponent(name)}`) },
          { label: "Delete connector", icon: "trash", danger: true, onSelect: () => setQuery({ ask: "delete" }) },
        ]} />
      </Title>
      <Trouble error={error} has />
      {problem && <Notice tone="bad">{problem}</Notice>}
      {Object.entries(status.failed_tables ?? {}).map(([table, cause]) => <Notice key={table} tone="bad"><b>Table {table} has failed.</b> {cause}</Notice>)}
      {status.warnings?.map((warning) => <Notice key={warning} tone="warn">{warning}</Notice>)}
      {status.connector.trace && <Failed name={name} subject="The connector" unit={status.connector} />}
      {distinct.map((task) => <Failed key={task.id} name={name} subject={`Task ${troubled.filter(({ trace }) => trace === task.trace).map(({ id }) => id).join(", ")}`} unit={task} />)}
      <Tabs current={TABS[current] ?? ""} tabs={Object.entries(TABS).filter(([segment]) => segment !== "verification" || isVerifiable(config)).map(([segment, label]) => ({ name: label, to: segment ? to("connectors", name, segment) : to("connectors", name) }))} />
      {current === "" && <Overview name={name} status={status} config={config} act={act} />}
      {current === "offsets" && <Offsets name={name} isSink={status.type === "sink"} isStopped={status.connector.state === "STOPPED"} />}
      {current === "verification" && <Verification name={name} />}
      {current === "config" && <Configuration name={name} config={config} onSaved={saved} />}
      {query.get("ask") === "delete" && <DeleteConnector name={name} onClose={() => setQuery({ ask: null })} />}
    </>
  );
}
