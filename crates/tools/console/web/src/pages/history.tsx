// Administrative changes with their undo, and the deleted topics in the trash.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Button, bytes, Card, type Column, EmptyState, FormDialog, Heading, Notice, SearchInput, send, setQuery, Table, Title, time, useAddress, useData, utc, Waiting } from "../ui";

interface Value {
  what: string;
  old: string | null;
  new: string | null;
  unrestorable?: string;
}

interface Change {
  id: string;
  time_ms: number;
  user: string;
  host: string;
  client: string;
  summary: string;
  changes: Value[];
}

interface Plan {
  steps: string[];
  conflicts: string[];
  warnings: string[];
  notes: string[];
  later_changes: Change[];
  skipped: { group: string }[];
  is_name_in_use: boolean;
}

interface DeletedTopic {
  id: string;
  name: string;
  deleted_ms: number;
  deleted_by: string;
  expires_ms: number;
  bytes: number;
  is_complete: boolean;
}

interface DialogProps {
  onClose: () => void;
  onDone: () => void;
}

const when = (ms: number): JSX.Element => <span title={utc(ms)}>{time(ms)}</span>;

const VALUES: Column<Value>[] = [
  { id: "what", title: "What", main: true, show: ({ what }) => what },
  { id: "old", title: "Old value", show: (value) => value.old ?? "–" },
  { id: "new", title: "New value", show: (value) => value.new ?? value.unrestorable ?? "–" },
];

function UndoDialog({ change, onClose, onDone }: DialogProps & { change: Change }): JSX.Element {
  const [name, setName] = useState("");
  const [append, setAppend] = useState(false);
  const [force, setForce] = useState(false);
  const [withLater, setWithLater] = useState(false);
  const [resetGroups, setResetGroups] = useState(false);
  const path = `changes/${change.id}/undo`;
  const newName = append || withLater || name === "" ? null : name;
  const scope = `${path}?with_later=${withLater}`;
  const first = useData<Plan>(scope);
  const choice = [append && "append=true", newName && `new_name=${encodeURIComponent(newName)}`, resetGroups && "reset_groups=true"].filter(Boolean).join("&");
  const chosen = useData<Plan>(choice ? `${scope}&${choice}` : null);
  const { data: plan, error } = choice ? chosen : first;
  const isPossible = plan !== undefined && plan.steps.length > 0 && (withLater || !plan.is_name_in_use);
  const hasConflicts = (plan?.conflicts.length ?? 0) > 0;
  return (
    <FormDialog title={`Undo change ${change.id}`} verb="Undo" large danger={hasConflicts || (plan?.warnings.length ?? 0) > 0} disabled={!isPossible || (hasConflicts && !force)} action={() => send("POST", path, { new_name: newName, append, with_later: withLater, reset_groups: resetGroups, force })} success={withLater ? "The changes are undone" : "The change is undone"} onClose={onClose} onDone={onDone}>
      <Table name="Changed values" columns={VALUES} rows={change.changes} id={({ what }) => what} empty="No values" />
      <label class="check"><input type="checkbox" checked={withLater} onInput={(event) => setWithLater(event.currentTarget.checked)} />Undo all my changes from this one on</label>
      {first.data?.is_name_in_use && (
        <>
          <label>Restore under another name<input autocomplete="off" disabled={append || withLater} value={name} onInput={(event) => setName(event.currentTarget.value)} /></label>
          <label class="check"><input type="checkbox" checked={append} onInput={(event) => setAppend(event.currentTarget.checked)} />Keep the name, and append the new records to the old</label>
        </>
      )}
      {(first.data?.skipped.length ?? 0) > 0 && <label class="check"><input type="checkbox" checked={resetGroups} onInput={(event) => setResetGroups(event.currentTarget.checked)} />Reset the groups that skipped the records; stop their members first</label>}
      {plan ? (
        <>
          <h3>{plan.later_changes.length > 0 ? `Plan for ${plan.later_changes.length + 1} changes` : "Plan"}</h3>
          {plan.steps.length === 0 && !hasConflicts && <p>There is nothing to undo.</p>}
          <ol>{plan.steps.map((step) => <li key={step}>{step}</li>)}</ol>
          {plan.notes.map((note) => <p key={note} class="quiet">Note: {note}</p>)}
          {plan.warnings.map((warning) => <Notice key={warning} tone="warn">Warning: {warning}</Notice>)}
          {plan.conflicts.map((conflict) => <Notice key={conflict} tone="warn">Conflict: {conflict}</Notice>)}
        </>
      ) : <Waiting error={error} />}
      {isPossible && hasConflicts && <label class="check"><input type="checkbox" checked={force} onInput={(event) => setForce(event.currentTarget.checked)} />Undo despite the conflicts</label>}
    </FormDialog>
  );
}

function RestoreDialog({ topic, onClose, onDone }: DialogProps & { topic: DeletedTopic }): JSX.Element {
  const [name, setName] = useState(topic.name);
  return (
    <FormDialog title={`Restore topic ${topic.name}`} verb="Restore" action={() => send("POST", `trash/${topic.id}/restore`, { name })} success="The topic is restored" onClose={onClose} onDone={onDone}>
      {!topic.is_complete && <Notice tone="warn">Some partitions have no complete copy on a reachable broker.</Notice>}
      <label>Name<input required autocomplete="off" value={name} onInput={(event) => setName(event.currentTarget.value)} /></label>
    </FormDialog>
  );
}

export function HistoryPage(): JSX.Element {
  const { query } = useAddress();
  const [search, all] = [query.get("q") ?? "", query.get("all") ?? "false"];
  const { data, error, reload } = useData<{ changes: Change[]; warnings: string[] }>(`changes?${new URLSearchParams({ search, all })}`);
  const trash = useData<{ topics: DeletedTopic[] }>("trash");
  const [opened, setOpened] = useState<Change | DeletedTopic | null>(null);
  const close = (): void => setOpened(null);
  const refresh = (): void => {
    close();
    reload();
    trash.reload();
  };
  const changes: Column<Change>[] = [
    { id: "time", title: "Time", show: (change) => when(change.time_ms) },
    { id: "user", title: "User", show: ({ user }) => user },
    { id: "from", title: "From", extra: true, show: ({ host, client }) => `${host} ${client}` },
    { id: "change", title: "Change", main: true, show: ({ summary }) => summary },
    { id: "undo", title: "Action", show: (change) => <Button small onClick={() => setOpened(change)}>Undo…</Button> },
  ];
  const topics: Column<DeletedTopic>[] = [
    { id: "name", title: "Topic", main: true, show: ({ name }) => name },
    { id: "size", title: "Size", show: (topic) => bytes(topic.bytes) },
    { id: "deleted", title: "Deleted", show: (topic) => when(topic.deleted_ms) },
    { id: "by", title: "By", extra: true, show: (topic) => topic.deleted_by || "–" },
    { id: "expires", title: "Expires", extra: true, show: (topic) => when(topic.expires_ms) },
    { id: "restore", title: "Action", show: (topic) => <Button small onClick={() => setOpened(topic)}>Restore…</Button> },
  ];
  return (
    <>
      <Title><Heading text="History" /></Title>
      <div class="tools">
        <SearchInput label="Search by user or resource" value={search} onInput={(text) => setQuery({ q: text || null })} />
        <select aria-label="Changes" value={all} onInput={(event) => setQuery({ all: event.currentTarget.value })}>
          <option value="false">Changes by users</option>
          <option value="true">Also automatic changes</option>
        </select>
        <span class="spacer" />
        <Button icon="refresh" onClick={refresh}>Refresh</Button>
      </div>
      {data?.warnings.map((warning) => <Notice key={warning} tone="warn">{warning}</Notice>)}
      {data ? <Table name="Changes" columns={changes} rows={data.changes} id={({ id }) => id} empty={<EmptyState icon="clock" title="No changes" />} /> : <Waiting error={error} />}
      <Card title="Trash" flush>
        {trash.data ? <Table name="Deleted topics" columns={topics} rows={trash.data.topics} id={({ id }) => id} empty={<EmptyState icon="trash" title="No deleted topics" />} /> : <Waiting error={trash.error} />}
      </Card>
      {opened && ("summary" in opened ? <UndoDialog change={opened} onClose={close} onDone={refresh} /> : <RestoreDialog topic={opened} onClose={close} onDone={refresh} />)}
    </>
  );
}
