import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { Button, bytes, Card, type Column, duration, FormDialog, Notice, plural, send, Share, Table, useData, usePermission, useOverview } from "../ui";
import { usePreview } from "./preview";

interface Plan {
  partitions: number;
  bytes: number;
  has_more: boolean;
  moves: { topic: string; partition: number; before: number[]; after: number[]; bytes: number }[];
}

/** What should be where, as the server takes it. */
export type Aim = "spread" | { empty: number } | { copies: { topic: string; count: number } };

const MEGA = 1_000_000;

/** Shows what would move, and starts it. */
function Plan({ title, aim, children, onClose, onDone }: { title: string; aim: Aim | undefined; children: ComponentChildren; onClose: () => void; onDone: () => void }) {
  const [limit, setLimit] = useState("50");
  const [mayReduce, setMayReduce] = useState(false);
  const isDrain = typeof aim === "object" && "empty" in aim;
  const order = isDrain && mayReduce ? { aim, reduce_replicas: true } : { aim };
  const { preview: plan, problem } = usePreview<Plan>("moves", aim === undefined ? undefined : order);
  const rate = Number(limit) > 0 ? Math.round(Number(limit) * MEGA) : undefined;
  return (
    <FormDialog title={title} verb="Start reassignment" disabled={!plan || plan.partitions === 0} action={() => send("POST", "moves", { ...order, rate })} success="Reassignment started" onClose={onClose} onDone={onDone}>
      <div class="pair">
        {children}
        <label>Throttle per broker (MB/s)<input type="number" min="0" step="any" value={limit} placeholder="Unlimited" onInput={(event) => setLimit(event.currentTarget.value)} /></label>
      </div>
      {isDrain && <label class="check"><input type="checkbox" checked={mayReduce} onChange={(event) => setMayReduce(event.currentTarget.checked)} />Allow a lower replication factor where too few brokers remain</label>}
      {plan && (
        <div class="preview" tabIndex={0} role="group" aria-label="Preview">
          <p role="status">
            {plan.partitions === 0 ? "No partition needs to move." : `${plural(plan.partitions, "partition")} will be reassigned, copying ${bytes(plan.bytes)}${rate && plan.bytes > 0 ? ` (about ${duration((plan.bytes / rate) * 1000)} from a single broker)` : ""}.`}
            {plan.has_more && " Run it again afterwards for the remaining partitions."}
          </p>
          {plan.partitions > 0 && (
            <table aria-label="Reassignment plan">
              <thead><tr><th scope="col">Partition</th><th scope="col">Replicas</th><th scope="col">New replicas</th><th scope="col" class="number">To copy</th></tr></thead>
              <tbody>{plan.moves.map((move) => <tr key={`${move.topic}-${move.partition}`}><td>{move.topic}-{move.partition}</td><td>{move.before.join(", ")}</td><td class="name">{move.after.join(", ")}</td><td class="number">{bytes(move.bytes)}</td></tr>)}</tbody>
            </table>
          )}
        </div>
      )}
      {problem && <Notice tone="bad">{problem}</Notice>}
    </FormDialog>
  );
}

export function MoveReplicas({ brokers, onClose, onDone }: { brokers: number[]; onClose: () => void; onDone: () => void }) {
  const [empty, setEmpty] = useState("");
  return (
    <Plan title="Reassign partitions" aim={empty === "" ? "spread" : { empty: Number(empty) }} onClose={onClose} onDone={onDone}>
      <label>
        Goal
        <select value={empty} onChange={(event) => setEmpty(event.currentTarget.value)}>
          <option value="">Rebalance across all brokers</option>
          {brokers.map((id) => <option key={id} value={String(id)}>Drain broker {id}</option>)}
        </select>
      </label>
    </Plan>
  );
}

export function ChangeCopies({ topic, now, onClose, onDone }: { topic: string; now: number; onClose: () => void; onDone: () => void }) {
  const [wanted, setWanted] = useState(String(now));
  const brokers = useOverview().data?.counts.brokers;
  const copies = Number(wanted);
  return (
    <Plan title={`Replication factor of ${topic}`} aim={copies > 0 ? { copies: { topic, count: copies } } : undefined} onClose={onClose} onDone={onDone}>
      <label>Replication factor<input type="number" min="1" max={brokers} autofocus value={wanted} onInput={(event) => setWanted(event.currentTarget.value)} /></label>
    </Plan>
  );
}

interface Moving {
  partitions: number;
  moves: { topic: string; partition: number; adding: number[]; removing: number[]; bytes: number | null; copied: number | null }[];
}

const MOVING: Column<Moving["moves"][number]>[] = [
  { id: "partition", title: "Partition", show: ({ topic, partition }) => <span class="name">{topic}-{partition}</span> },
  { id: "adding", title: "Adding replicas", show: ({ adding }) => adding.join(", ") || "–" },
  { id: "removing", title: "Removing replicas", wide: true, show: ({ removing }) => removing.join(", ") || "–" },
  { id: "progress", title: "Copied", number: true, show: (move) => <Share value={move.copied ?? 0} most={move.bytes ?? 0}>{bytes(move.copied)} of {bytes(move.bytes)}</Share> },
];

/** What moves at present, and how far it is. */
export function Moves({ round }: { round: number }) {
  const { data, reload } = useData<Moving>(usePermission("describe") ? `moves?round=${round}` : null, 3000);
  const [isCancelling, setCancelling] = useState(false);
  if (!data || data.partitions === 0) return null;
  const close = () => setCancelling(false);
  return (
    <Card title={`Reassigning ${plural(data.partitions, "partition")}`} flush actions={<Button small variant="danger" onClick={() => setCancelling(true)}>Cancel all</Button>}>
      <Table name="Reassignments" columns={MOVING} rows={data.moves} id={({ topic, partition }) => `${topic}-${partition}`} localSort empty="" />
      {isCancelling && (
        <FormDialog title="Cancel all reassignments" verb="Cancel reassignments" danger action={() => send("DELETE", "moves")} success="Reassignments canceled" onClose={close} onDone={() => { close(); reload(); }}>
          <p>Partitions that are still moving return to their previous replicas.</p>
        </FormDialog>
      )}
    </Card>
  );
}
