import { type Column, EmptyState, Table } from "../ui";

export interface Tenant {
  name: string;
  state: string;
  topics: number;
  partitions: number;
  settings: Record<string, string | undefined>;
}

const ofLimit = (count: number, limit: string | undefined) => (limit === undefined ? String(count) : `${count} of ${limit}`);

const COLUMNS: Column<Tenant>[] = [
  { id: "name", title: "Tenant", by: ({ name }) => name, show: ({ name }) => <span class="name">{name}</span> },
  { id: "state", title: "State", by: ({ state }) => state, show: ({ state }) => state },
  {
    id: "topics",
    title: "Topics",
    number: true,
    by: ({ topics }) => topics,
    show: ({ name, topics, settings }) => <a href={`/topics?q=${encodeURIComponent(`${name}.`)}`}>{ofLimit(topics, settings["max.topics"])}</a>,
  },
  { id: "partitions", title: "Partitions", number: true, by: ({ partitions }) => partitions, show: ({ partitions, settings }) => ofLimit(partitions, settings["max.partitions"]) },
  {
    id: "settings",
    title: "Settings",
    wide: true,
    show: ({ settings }) => <span class="chips">{Object.entries(settings).map(([key, value]) => <span key={key} class="chip">{key}={value}</span>)}</span>,
  },
];

export function Tenants({ tenants }: { tenants: Tenant[] }) {
  const empty = <EmptyState icon="user" title="No tenants">Create one with <code>ottla tenant create NAME</code>.</EmptyState>;
  return <Table name="Tenants" columns={COLUMNS} rows={tenants} id={({ name }) => name} sort="name" empty={empty} />;
}
