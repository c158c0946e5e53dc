import { useLayoutEffect, useState } from "preact/hooks";
import { Button, bytes, Card, Chart, type Column, count, duration, exact, Facts, go, Heading, Notice, setQuery, Share, State, Table, Tabs, Tag, Title, to, Trouble, useAddress, useData, useMetrics, Waiting } from "../ui";
import { Balancer, type BalancerStatus } from "./balancer";
import { BundleDialog } from "./bundle";
import { ClusterSettings } from "./cluster-settings";
import { BrokerMemory, MemoryPools } from "./memory";
import { MoveReplicas, Moves } from "./moves";
import { SettingsPart } from "./settings";
import { BytesChart, LatencyChart, linesOf, MetricsHeading, RecordsChart, SizeChart } from "./traffic";

interface Dir {
  path: string;
  total_bytes: number;
  usable_bytes: number;
  log_bytes: number;
  trash_bytes: number;
  is_offline: boolean;
}

interface Broker {
  id: number;
  address?: string;
  rack?: string | null;
  /** Null for Apache Kafka, and for a broker that is down. */
  version?: string | null;
  is_down?: boolean;
  health: null | { state: "demoted" | "degraded"; reason: string };
  leaders: number;
  replicas: number;
  behind: number;
  dirs: Dir[];
}

interface Member {
  id: number;
  is_leader: boolean;
  is_voter: boolean;
  lag: number;
  caught_up_ms: number;
}

interface Brokers {
  time_ms: number;
  cluster_id: string;
  failure: string | null;
  brokers: Broker[];
  missing: string[];
  balancer: BalancerStatus | null;
  quorum: null | { leader: number; epoch: number; high_watermark: number; members: Member[] };
}

const logSize = ({ dirs }: Broker) => dirs.reduce((sum, dir) => sum + dir.log_bytes, 0);
const free = (dir: Dir) => (dir.is_offline ? -1 : dir.total_bytes > 0 ? dir.usable_bytes / dir.total_bytes : 1);
const fullest = ({ dirs }: Broker): Dir | undefined => dirs.toSorted((a, b) => free(a) - free(b))[0];

function Disk({ dir }: { dir: Dir | undefined }) {
  if (dir?.is_offline) return <State tone="bad">Offline log directory</State>;
  if (!dir || dir.total_bytes <= 0) return <>–</>;
  const tone = free(dir) < 0.1 ? "bad" : free(dir) < 0.2 ? "warn" : undefined;
  return <span title={dir.trash_bytes > 0 ? `${dir.path}: the trash holds ${bytes(dir.trash_bytes)}` : dir.path}><Share value={dir.total_bytes - dir.usable_bytes} most={dir.total_bytes} tone={tone}>{bytes(dir.usable_bytes)} free</Share></span>;
}

function Status({ broker: { is_down, health } }: { broker: Broker }) {
  if (is_down) return <State tone="bad">Down</State>;
  return health ? <State tone="warn">{health.state === "demoted" ? "Demoted" : "Degraded"}</State> : <State tone="good">Online</State>;
}

const HealthNotice = ({ broker: { id, health } }: { broker: Broker }) => health && <Notice tone="warn">Broker {id} is {health.state}: {health.reason}</Notice>;

function columns(controller: number | undefined): Column<Broker>[] {
  const counted = "Includes internal topics";
  return [
    { id: "id", title: "Broker", by: ({ id }) => id, show: ({ id }) => <><a class="name" href={to("brokers", id)}>Broker {id}</a> {id === controller && <span class="wide"><Tag>active controller</Tag></span>}</> },
    { id: "status", title: "Status", by: ({ is_down, health }) => (is_down ? 0 : health ? 1 : 2), show: (broker) => <Status broker={broker} /> },
    { id: "address", title: "Address", wide: true, by: ({ address }) => address ?? "", show: ({ address }) => <span class="mono">{address ?? "–"}</span> },
    { id: "version", title: "Version", wide: true, by: ({ version }) => version ?? "", show: ({ version }) => version ?? "–" },
    { id: "rack", title: "Rack", extra: true, by: ({ rack }) => rack ?? "", show: ({ rack }) => rack ?? "–" },
    { id: "leaders", title: "Leaders", hint: counted, number: true, wide: true, by: ({ leaders }) => leaders, show: ({ leaders }) => count(leaders) },
    { id: "replicas", title: "Replicas", hint: counted, number: true, wide: true, by: ({ replicas }) => replicas, show: ({ replicas }) => count(replicas) },
    { id: "behind", title: "Out of sync", hint: "Replicas that are not in the ISR", number: true, wide: true, by: ({ behind }) => behind, show: ({ behind }) => (behind > 0 ? <State tone="warn">{count(behind)}</State> : 0) },
    { id: "logs", title: "Log size", hint: "All replicas", number: true, extra: true, by: logSize, show: (broker) => (broker.is_down ? "–" : bytes(logSize(broker))) },
    { id: "disk", title: "Disk", hint: "The fullest log directory", number: true, by: (broker) => fullest(broker)?.usable_bytes ?? -1, show: (broker) => <Disk dir={fullest(broker)} /> },
  ];
}

function quorumColumns(now: number): Column<Member>[] {
  return [
    { id: "id", title: "Node", by: ({ id }) => id, show: ({ id }) => <span class="name">Node {id}</span> },
    { id: "role", title: "Role", show: (member) => (member.is_leader ? <State tone="good">Leader</State> : member.is_voter ? "Voter" : "Observer") },
    { id: "lag", title: "Lag", number: true, by: ({ lag }) => lag, show: ({ lag }) => count(lag) },
    { id: "caught", title: "Last caught up", number: true, wide: true, show: (member) => (member.is_leader ? "–" : member.caught_up_ms > 0 ? `${duration(now - member.caught_up_ms)} ago` : "Unknown") },
  ];
}

function ByBroker({ brokers }: { brokers: Broker[] }) {
  const lines = linesOf(brokers.map(({ id }) => String(id)), 12, "Broker ");
  const unavailable = "Only Ottla brokers report this.";
  return (
    <div class="columns">
      <Chart title="Records in" unit="rate" metrics={useMetrics({ by: "broker", metric: "records_in" })} lines={lines} />
      <Chart title="Produce latency (p99)" unit="ms" metrics={useMetrics({ by: "broker", metric: "produce_p99" })} lines={lines} unavailable="No produce requests were reported. Only Ottla brokers report latency." />
      <Chart title="Bytes in" unit="bytes/s" metrics={useMetrics({ by: "broker", metric: "bytes_in" })} lines={lines} unavailable={unavailable} />
      <Chart title="Bytes out" unit="bytes/s" metrics={useMetrics({ by: "broker", metric: "bytes_out" })} lines={lines} unavailable={unavailable} />
      <Chart title="Old data read from disk" unit="bytes/s" metrics={useMetrics({ by: "broker", metric: "cold_read_bytes" })} lines={lines} unavailable={unavailable} />
      <Chart title="Fetch latency (p99)" unit="ms" metrics={useMetrics({ by: "broker", metric: "fetch_p99" })} lines={lines} unavailable="No fetch requests were reported. Only Ottla brokers report latency." />
      <Chart title="Flush time (p99)" unit="ms" metrics={useMetrics({ by: "broker", metric: "flush_p99" })} lines={lines} unavailable="No flushes were reported. Only Ottla brokers report them." />
      <Chart title="Journal size" unit="bytes" metrics={useMetrics({ by: "broker", metric: "journal_bytes" })} lines={lines} unavailable={unavailable} />
    </div>
  );
}

export function BrokersPage() {
  const { query } = useAddress();
  const [round, setRound] = useState(0);
  const { data, error } = useData<Brokers>("brokers", 3000);
  if (!data) return <><Title><Heading text="Brokers" /></Title><Waiting error={error} /></>;
  const { brokers, quorum, time_ms } = data;
  const close = () => setQuery({ ask: null });
  return (
    <>
      <Title>
        <Heading text="Brokers" />
        <Button icon="download" onClick={() => setQuery({ ask: "bundle" })}>Bundle for a bug report</Button>
        <Button icon="reassign" onClick={() => setQuery({ ask: "move" })}>Reassign partitions</Button>
      </Title>
      <Trouble error={error} has />
      {data.failure && <Notice tone="bad">The cluster is unreachable; showing the last known state. {data.failure}</Notice>}
      {data.missing.map((text) => <Notice key={text} tone="warn">Cannot read {text}</Notice>)}
      {brokers.map((broker) => <HealthNotice key={broker.id} broker={broker} />)}
      <div class="stack">
        <Table name="Brokers" columns={columns(quorum?.leader).filter(({ id }) => id !== "rack" || brokers.some(({ rack }) => rack))} rows={brokers} id={({ id }) => String(id)} sort="id" empty="No brokers." onRowClick={({ id }) => go(to("brokers", id))} />
        <Moves round={round} />
        {data.balancer && <Balancer status={data.balancer} />}
        <MetricsHeading />
        <ByBroker brokers={brokers} />
        <MemoryPools />
        <Card title="Controller quorum" flush actions={quorum && <span class="quiet">Epoch {quorum.epoch} · high watermark {exact(quorum.high_watermark)}</span>}>
          <Table name="Controller quorum" columns={quorumColumns(time_ms)} rows={quorum?.members ?? []} id={({ id }) => String(id)} sort="id" localSort empty="The cluster does not report a KRaft quorum." />
        </Card>
        <ClusterSettings />
      </div>
      {query.get("ask") === "bundle" && <BundleDialog onClose={close} />}
      {query.get("ask") === "move" && <MoveReplicas brokers={brokers.map(({ id }) => id)} onClose={close} onDone={() => { close(); setRound(round + 1); }} />}
    </>
  );
}

const DIRS: Column<Dir>[] = [
  { id: "path", title: "Path", show: ({ path }) => <span class="mono" title={path}>{path}</span> },
  { id: "logs", title: "Log size", number: true, show: (dir) => bytes(dir.log_bytes) },
  { id: "trash", title: "Trash", hint: "Deleted data, which is evicted when the disk is almost full", number: true, wide: true, show: (dir) => bytes(dir.trash_bytes) },
  { id: "total", title: "Capacity", number: true, wide: true, show: (dir) => bytes(dir.total_bytes) },
  { id: "disk", title: "Disk", number: true, show: (dir) => <Disk dir={dir} /> },
];

function BrokerMetrics({ broker }: { broker: Broker }) {
  const metrics = useMetrics({ broker: String(broker.id) });
  return (
    <div class="stack">
      <MetricsHeading />
      <div class="columns">
        <BytesChart metrics={metrics} />
        <RecordsChart metrics={metrics} />
        <LatencyChart metrics={metrics} />
        <SizeChart metrics={metrics} />
      </div>
      <BrokerMemory id={broker.id} />
      <Card title="Log directories" flush>
        <Table name="Log directories" columns={DIRS} rows={broker.dirs} id={({ path }) => path} localSort empty="The broker does not report its log directories." />
      </Card>
    </div>
  );
}

export function BrokerPage({ id, tab }: { id: string; tab: string | undefined }) {
  const { query } = useAddress();
  const { data, error } = useData<Brokers>("brokers", 3000);
  const broker = data?.brokers.find((known) => String(known.id) === id);
  // A link to a filtered config need not name the tab.
  const isFiltered = tab === undefined && query.has("q");
  const isConfig = tab === "settings" || isFiltered;
  useLayoutEffect(() => {
    if (isFiltered) go(to("brokers", id, "settings") + location.search, true);
  }, [isFiltered]);
  return (
    <>
      <Title above={<a href="/brokers">Brokers</a>}>
        <Heading text={`Broker ${id}`} />
        {broker && <Status broker={broker} />}
        <span class="spacer" />
      </Title>
      {!data ? <Waiting error={error} /> : !broker ? <Notice tone="bad">Broker {id} does not exist.</Notice> : (
        <>
          <HealthNotice broker={broker} />
          <Facts
            facts={[
              { name: "Address", value: broker.address ?? "–", note: broker.rack ? `Rack ${broker.rack}` : undefined },
              { name: "Version", value: broker.version ?? "–" },
              { name: "Leaders", value: count(broker.leaders) },
              { name: "Replicas", value: count(broker.replicas) },
              { name: "Out of sync", value: count(broker.behind), tone: broker.behind > 0 ? "warn" : undefined },
              { name: "Log size", value: broker.is_down ? "–" : bytes(logSize(broker)) },
            ]}
          />
          <Tabs current={isConfig ? "Configuration" : "Metrics"} tabs={[{ name: "Metrics", icon: "chart", to: to("brokers", id) }, { name: "Configuration", icon: "config", to: to("brokers", id, "settings") }]} />
          {isConfig ? <SettingsPart path={`brokers/${encodeURIComponent(id)}/settings`} own="this broker" /> : <BrokerMetrics broker={broker} />}
        </>
      )}
    </>
  );
}
