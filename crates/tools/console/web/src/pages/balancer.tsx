import { bytes, Card, type Column, count, duration, Notice, State, Table, to } from "../ui";

interface Load {
  id: number;
  size: number;
  bytes_in: number;
  bytes_out: number;
  leaders: number;
  trash_bytes: number;
  disk_full_seconds: number | null;
}

interface Move {
  topic: string;
  partition: number;
  from: number[];
  to: number[];
  bytes: number;
  reason: string;
  state: string;
}

export interface BalancerStatus {
  state: string;
  detail: string;
  brokers: Load[];
  moves: Move[];
  problems: { title: string; advice: string }[];
}

const sentence = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);

const LOADS: Column<Load>[] = [
  { id: "id", title: "Broker", by: ({ id }) => id, show: ({ id }) => <a class="name" href={to("brokers", id)}>Broker {id}</a> },
  { id: "size", title: "Log size", hint: "Local replicas", number: true, by: ({ size }) => size, show: ({ size }) => bytes(size) },
  { id: "trash", title: "Trash", hint: "Counts as free space", number: true, wide: true, by: (load) => load.trash_bytes, show: (load) => bytes(load.trash_bytes) },
  { id: "in", title: "Bytes in", hint: "Includes replication", number: true, wide: true, by: (load) => load.bytes_in, show: (load) => `${bytes(load.bytes_in)}/s` },
  { id: "out", title: "Bytes out", hint: "Includes replication", number: true, wide: true, by: (load) => load.bytes_out, show: (load) => `${bytes(load.bytes_out)}/s` },
  { id: "leaders", title: "Leaders", number: true, wide: true, by: ({ leaders }) => leaders, show: ({ leaders }) => count(leaders) },
  { id: "full", title: "Disk full in", hint: "If its partitions keep growing as they have", number: true, show: ({ disk_full_seconds: left }) => (left === null ? "–" : duration(left * 1000)) },
];

const MOVES: Column<Move & { row: number }>[] = [
  { id: "partition", title: "Partition", show: (move) => <a class="name" href={to("topics", move.topic)}>{move.topic}-{move.partition}</a> },
  { id: "replicas", title: "Replicas", wide: true, show: (move) => `${move.from.join(", ")} → ${move.to.join(", ")}` },
  { id: "size", title: "Size", hint: "What is copied", number: true, wide: true, show: (move) => bytes(move.bytes) },
  { id: "state", title: "State", by: ({ row }) => row, show: ({ state }) => sentence(state) },
  { id: "reason", title: "Reason", show: ({ reason }) => sentence(reason) },
];

export function Balancer({ status }: { status: BalancerStatus }) {
  const { state, detail, brokers, moves, problems } = status;
  const tone = state === "balanced" ? "good" : state === "paused" || state === "limited" ? "warn" : "quiet";
  return (
    <>
      {problems.map(({ title, advice }) => <Notice key={title} tone="warn">{title}. {advice}</Notice>)}
      <Card title="Self-balancing" flush actions={<><State tone={tone}>{sentence(state)}</State> <span class="quiet">{sentence(detail)}</span></>}>
        <Table name="Load by broker" columns={LOADS} rows={brokers} id={({ id }) => String(id)} sort="id" localSort empty="No load has been reported." />
      </Card>
      {moves.length > 0 && (
        <Card title="Moves of the balancer" flush>
          <Table name="Moves of the balancer" columns={MOVES} rows={moves.map((move, row) => ({ ...move, row }))} id={({ row }) => String(row)} sort="state" localSort empty="No moves." />
        </Card>
      )}
    </>
  );
}
