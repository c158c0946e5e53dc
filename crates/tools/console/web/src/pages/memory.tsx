// The memory pool of each broker's services, and who holds it.

import { bytes, Card, type Column, count, Notice, Share, State, Table, to, useData } from "../ui";

interface Use {
  service: string;
  reserved_bytes: number;
  allocated_bytes: number;
}

interface ServiceUse extends Use {
  waiting: number;
  refusals: number;
  stops: number;
}

interface User extends Use {
  tenant: string | null;
  name: string;
  is_job: boolean;
}

interface Pool {
  broker: number;
  memory: { process_bytes: number; pool_bytes: number; services: ServiceUse[]; users: User[] | null };
}

interface Pools {
  brokers: Pool[];
  missing: string[];
}

const SERVICES: Record<string, string> = { sql: "SQL", connect: "Connect", iceberg: "Iceberg", backup: "Backups", mirror: "Mirror links", rest: "REST Proxy", amqp: "AMQP", push: "Push subscriptions", registry: "Schema Registry", console: "Console" };
const ALLOCATED = "What it has really allocated, estimated by sampling";

const title = ({ service }: Use): string => SERVICES[service] ?? service;
const total = ({ memory }: Pool, figure: Exclude<keyof ServiceUse, "service">): number => memory.services.reduce((sum, service) => sum + service[figure], 0);
const fullName = ({ tenant, name }: User): string => (tenant === null ? name : `${tenant}/${name}`);
const warning = (value: number) => (value > 0 ? <State tone="warn">{count(value)}</State> : 0);

function largest({ memory }: Pool): string {
  const first = memory.services.toSorted((a, b) => b.reserved_bytes - a.reserved_bytes)[0];
  return first && first.reserved_bytes > 0 ? title(first) : "–";
}

function Reserved({ value, pool }: { value: number; pool: Pool }) {
  const most = pool.memory.pool_bytes;
  return <Share value={value} most={most} tone={value > most * 0.8 ? "warn" : undefined}>{bytes(value)}</Share>;
}

const POOLS: Column<Pool>[] = [
  { id: "broker", title: "Broker", by: ({ broker }) => broker, show: ({ broker }) => <a class="name" href={to("brokers", broker)}>Broker {broker}</a> },
  { id: "largest", title: "Largest service", wide: true, show: largest },
  { id: "stops", title: "Stopped", hint: "Queries, jobs and requests that the memory guard has stopped since the broker's start", number: true, wide: true, by: (pool) => total(pool, "stops"), show: (pool) => warning(total(pool, "stops")) },
  { id: "pool", title: "Pool", hint: "services.memory.bytes", number: true, wide: true, by: ({ memory }) => memory.pool_bytes, show: ({ memory }) => bytes(memory.pool_bytes) },
  { id: "reserved", title: "Reserved", number: true, by: (pool) => total(pool, "reserved_bytes"), show: (pool) => <Reserved value={total(pool, "reserved_bytes")} pool={pool} /> },
];

function sizes<Row extends Use>(pool: Pool): Column<Row>[] {
  return [
    { id: "allocated", title: "Allocated", hint: ALLOCATED, number: true, wide: true, by: (row) => row.allocated_bytes, show: (row) => bytes(row.allocated_bytes) },
    { id: "reserved", title: "Reserved", number: true, by: (row) => row.reserved_bytes, show: (row) => <Reserved value={row.reserved_bytes} pool={pool} /> },
  ];
}

const SERVICE_COLUMNS: Column<ServiceUse>[] = [
  { id: "service", title: "Service", by: title, show: (row) => <span class="name">{title(row)}</span> },
  { id: "waiting", title: "Waiting", hint: "Reservations that wait for room in the pool", number: true, wide: true, by: (row) => row.waiting, show: (row) => warning(row.waiting) },
  { id: "refusals", title: "Refused", hint: "Since the broker's start. The work then spills, or fails.", number: true, wide: true, by: (row) => row.refusals, show: (row) => count(row.refusals) },
  { id: "stops", title: "Stopped", hint: "By the memory guard, since the broker's start", number: true, wide: true, by: (row) => row.stops, show: (row) => warning(row.stops) },
];

const USER_COLUMNS: Column<User>[] = [
  { id: "name", title: "Job or request", by: fullName, show: (user) => (user.is_job ? <a class="name" href={`${to("jobs")}?q=${encodeURIComponent(user.name)}`}>{fullName(user)}</a> : fullName(user)) },
  { id: "service", title: "Service", wide: true, by: title, show: title },
];

/** The pools of all brokers. Apache Kafka has none, and a user needs DescribeConfigs on the cluster. */
export function MemoryPools() {
  const { data } = useData<Pools>("memory", 5000);
  if (!data || data.brokers.length === 0) return null;
  return (
    <>
      {data.missing.map((text) => <Notice key={text} tone="warn">Cannot read {text}</Notice>)}
      <Card title="Memory of services" flush>
        <Table name="Memory of services" columns={POOLS} rows={data.brokers} id={({ broker }) => String(broker)} sort="broker" localSort empty="No brokers." />
      </Card>
    </>
  );
}

export function BrokerMemory({ id }: { id: number }) {
  const { data } = useData<Pools>("memory", 3000);
  const pool = data?.brokers.find(({ broker }) => broker === id);
  if (!pool) return null;
  const { process_bytes, pool_bytes, services, users } = pool.memory;
  const summary = <span class="quiet">{bytes(total(pool, "reserved_bytes"))} of {bytes(pool_bytes)} reserved · the process may use {bytes(process_bytes)}</span>;
  return (
    <>
      <Card title="Memory by service" flush actions={summary}>
        <Table name="Memory by service" columns={[...SERVICE_COLUMNS, ...sizes<ServiceUse>(pool)]} rows={services} id={({ service }) => service} localSort empty="No service uses the memory pool." />
      </Card>
      {users && users.length > 0 && (
        <Card title="Largest users of memory" flush>
          <Table name="Largest users of memory" columns={[...USER_COLUMNS, ...sizes<User>(pool)]} rows={users} id={(user) => `${user.service}/${fullName(user)}`} localSort empty="None." />
        </Card>
      )}
    </>
  );
}
