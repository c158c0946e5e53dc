// Tiered storage and scheduled backups.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Button, bytes, Card, type Column, Command, count, duration, EmptyState, type Entry, Facts, Heading, Notice, type Paged, type Paging, plural, State, Table, Tag, time, Title, to, Trouble, useData, usePagedData, usePaging, utc, Waiting } from "../ui";
import { EnableOnTopic } from "./enable-on-topic";
import { OperationList, useOperations } from "./operations";
import { ProblemList } from "./problems";
import { BackUp, CheckTier, Restore } from "./storage-dialogs";

interface TieredTopic {
  name: string;
  local_bytes: number | null;
  remote_bytes: number;
  lag_bytes: number;
  lag_ms: number;
  is_behind: boolean;
}

interface Backup {
  id: string;
  time_ms: number;
  bytes: number;
  new_bytes: number;
  lacks_secrets: boolean;
}

interface Backups {
  location: string;
  interval_ms: number;
  age_ms: number;
  lag_ms: number | null;
  count: number;
  is_running: boolean;
  error: string | null;
  failed: Record<string, string>;
  waiting: string | null;
  selection: string | null;
  foreign: number;
  unerased_bytes: number | null;
  drill: { time_ms: number; duration_ms: number; failure: string | null } | null;
  newest: Backup[];
}

interface Storage extends Paged<"topics"> {
  failure: string | null;
  /** The brokers whose tiered topics, damage and backups are missing from this response. */
  unknown: { broker: number; reason: string }[];
  topics: TieredTopic[];
  backups: Backups | null;
  backups_are_behind: boolean;
  has_backup_location: boolean;
  problems: Entry[];
}

const TOPIC_COLUMNS: Column<TieredTopic>[] = [
  { id: "name", title: "Topic", main: true, by: ({ name }) => name.toLowerCase(), show: ({ name }) => <a class="name" href={to("topics", name)} title={name}>{name}</a> },
  { id: "local", title: "Local size", hint: "One replica, on the leaders' disks", number: true, by: (row) => row.local_bytes ?? -1, show: (row) => bytes(row.local_bytes) },
  { id: "remote", title: "Remote size", number: true, by: (row) => row.remote_bytes, show: (row) => bytes(row.remote_bytes) },
  { id: "pending", title: "To upload", hint: "Closed segments that are not in the object store yet", number: true, wide: true, by: (row) => row.lag_bytes, show: (row) => bytes(row.lag_bytes) },
  { id: "lag", title: "Upload lag", hint: "How long the oldest of them has waited", by: (row) => row.lag_ms, show: (row) => <State tone={row.is_behind ? "warn" : "good"}>{row.lag_bytes === 0 ? "Up to date" : duration(row.lag_ms)}</State> },
];

const BACKUP_COLUMNS: Column<Backup>[] = [
  { id: "id", title: "Backup", main: true, by: ({ id }) => id, show: (row) => <><span class="name">{row.id}</span> {row.lacks_secrets && <Tag>without secrets</Tag>}</> },
  { id: "time", title: "Time", wide: true, show: (row) => <span title={utc(row.time_ms)}>{time(row.time_ms).slice(0, 19)}</span> },
  { id: "size", title: "Size", number: true, by: (row) => row.bytes, show: (row) => bytes(row.bytes) },
  { id: "uploaded", title: "Uploaded", hint: "What no earlier backup had", number: true, by: (row) => row.new_bytes, show: (row) => bytes(row.new_bytes) },
];

function TieredTopics({ data, paging, enable }: { data: Storage; paging: Paging; enable: JSX.Element }): JSX.Element {
  const empty = data.unknown.length > 0 ? (
    <EmptyState icon="database" title="Tiered topics are unknown" actions={enable}>A broker has not reported its topics.</EmptyState>
  ) : (
    <EmptyState icon="database" title="No tiered topics" actions={enable} command="ottla config set topic orders remote.storage.enable=true">
      After <code>ottla config set cluster remote.log.storage.url=URL</code> and a restart, a topic keeps its older segments in an object store.
    </EmptyState>
  );
  return <Table name="Tiered topics" columns={TOPIC_COLUMNS} rows={data.topics} id={({ name }) => name} paged={{ paging, page: data.pages.topics }} empty={empty} />;
}

function Schedule({ backups, isBehind }: { backups: Backups; isBehind: boolean }): JSX.Element {
  const [newest] = backups.newest;
  const { drill } = backups;
  const failed = Object.keys(backups.failed).length;
  return (
    <div class="stack">
      {backups.error && <Notice tone="bad">The last attempt failed: {backups.error}</Notice>}
      {backups.waiting && <Notice tone="warn">The backup is waiting: {backups.waiting}</Notice>}
      {backups.selection && <Notice>Only selected topics are backed up: {backups.selection}</Notice>}
      {backups.foreign > 0 && <Notice>The location also has {plural(backups.foreign, "backup")} of an earlier cluster with this cluster ID.</Notice>}
      {newest?.lacks_secrets && <Notice tone="warn">Users and connectors are not backed up. Set <code>backup.passphrase</code> to store them encrypted.</Notice>}
      <Facts
        facts={[
          { name: "Last backup", value: newest ? time(newest.time_ms).slice(0, 16) : "None yet", tone: isBehind ? "bad" : undefined, note: backups.is_running ? "One is running" : undefined },
          { name: "Not backed up", value: newest ? `The last ${duration(backups.lag_ms ?? backups.age_ms)}` : "Everything", tone: isBehind || failed > 0 ? "bad" : undefined, note: failed > 0 ? `And more of ${plural(failed, "failed topic")}` : "Lost if the cluster fails now" },
          { name: "Last drill", value: drill ? time(drill.time_ms).slice(0, 16) : "Never", tone: drill?.failure ? "bad" : undefined, note: drill ? (drill.failure ? "Failed or overdue" : `Verified in ${duration(drill.duration_ms)}`) : undefined },
          { name: "Interval", value: duration(backups.interval_ms), note: backups.lag_ms === null ? undefined : "Continuous in between" },
          { name: "Retained", value: count(backups.count) },
          { name: "Size", value: bytes(newest?.bytes), note: backups.unerased_bytes ? `${bytes(backups.unerased_bytes)} of deleted data awaits erasure` : undefined },
        ]}
      />
      <Table name="Backups" columns={BACKUP_COLUMNS} rows={backups.newest} id={({ id }) => id} sort="-id" localSort empty="The first backup is taken once the cluster has a topic." />
      <Card title="Restore a topic"><Command text={`ottla backup restore ${backups.location} --topic NAME`} /></Card>
      <Card title="Recover the whole cluster into an empty one, or run a drill there"><Command text={`ottla recover ${backups.location} --server HOST:PORT`} /></Card>
    </div>
  );
}

export function StoragePage(): JSX.Element {
  const paging = usePaging("topics", { sort: "-remote", sorts: { name: "name", local: "local_bytes", remote: "remote_bytes", pending: "lag_bytes", lag: "lag_ms" } });
  const { data, error } = usePagedData<Storage>("storage", `${paging.query}&fold=true`, 2000);
  const isHidden = useData<{ describe_configs: boolean }>("permissions").data?.describe_configs === false;
  const { mayStart, operations, reload } = useOperations("backup", "restore", "tier");
  const [dialog, setDialog] = useState<"tier" | "backup" | "restore" | "verify" | "rebuild">();
  const events = { onClose: () => setDialog(undefined), onDone: () => { setDialog(undefined); reload(); } };
  const enable = <Button icon="plus" onClick={() => setDialog("tier")}>Tier a topic</Button>;
  const title = <Title><Heading text="Storage" /></Title>;
  if (!data) return <>{title}<Waiting error={error} /></>;
  return (
    <>
      {title}
      <Trouble error={error} has />
      {data.failure && <Notice tone="bad">The cluster is unreachable; showing the last known state. {data.failure}</Notice>}
      {!isHidden && data.unknown.map(({ broker, reason }) => <Notice key={broker} tone="warn">The tiered storage and backups of broker {broker} are unknown: {reason}</Notice>)}
      {data.problems.length > 0 && <Card flush><ProblemList problems={data.problems} /></Card>}
      <OperationList operations={operations} />
      <section>
        <div class="title-row">
          <h2>Tiered storage</h2>
          {data.topics.length > 0 && enable}
          {mayStart && data.topics.length > 0 && <><Button icon="check" onClick={() => setDialog("verify")}>Verify</Button><Button icon="refresh" onClick={() => setDialog("rebuild")}>Rebuild metadata</Button></>}
        </div>
        <TieredTopics data={data} paging={paging} enable={enable} />
      </section>
      <section>
        <div class="title-row">
          <h2>Backups</h2>
          {mayStart && data.has_backup_location && <><Button icon="reset" onClick={() => setDialog("restore")}>Restore</Button><Button icon="database" variant="main" onClick={() => setDialog("backup")}>Back up now</Button></>}
        </div>
        {data.backups ? <Schedule backups={data.backups} isBehind={data.backups_are_behind} /> : isHidden ? (
          <Card flush><EmptyState icon="shield" title="You cannot see backups">This needs the DescribeConfigs permission on the cluster.</EmptyState></Card>
        ) : data.unknown.length > 0 ? (
          <Card flush><EmptyState icon="clock" title="Backups are unknown">A broker has not reported its schedule.</EmptyState></Card>
        ) : (
          <Card flush>
            <EmptyState icon="clock" title="No scheduled backups" command="ottla config set cluster backup.url=s3://bucket/prefix --from-file backup.passphrase=passphrase.txt">
              With <code>backup.url</code>, the cluster backs itself up continuously.
            </EmptyState>
          </Card>
        )}
      </section>
      {dialog === "tier" && <EnableOnTopic title="Tier a topic" verb="Enable" settings={{ "remote.storage.enable": "true" }} {...events}><p class="quiet">Its closed segments are uploaded to the object store of <code>--tiered-storage</code>.</p></EnableOnTopic>}
      {dialog === "backup" && <BackUp {...events} />}
      {dialog === "restore" && <Restore backups={data.backups?.newest.map(({ id }) => id) ?? []} {...events} />}
      {(dialog === "verify" || dialog === "rebuild") && <CheckTier isRebuild={dialog === "rebuild"} {...events} />}
    </>
  );
}
