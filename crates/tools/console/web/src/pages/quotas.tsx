// Client quotas: their table, and the dialog that sets them.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Button, bytes, type Column, EmptyState, Filter, FormDialog, type PagedList, send, sortsOf, Table } from "../ui";

export interface Quota {
  /** Names by entity type; null is the default entity. */
  entity: Record<string, string | null>;
  values: Record<string, number | undefined>;
}

const ENTITIES: Record<string, string> = { user: "User", "client-id": "Client ID", ip: "IP address" };
const perSecond = (value: number): string => `${value}/s`;
const bandwidth = (value: number): string => `${bytes(value)}/s`;
const LIMITS = [
  { name: "producer_byte_rate", title: "Produce rate", unit: "bytes/s", show: bandwidth },
  { name: "consumer_byte_rate", title: "Fetch rate", unit: "bytes/s", show: bandwidth },
  { name: "request_percentage", title: "Request time", unit: "% of a thread", show: (value: number): string => `${value} %` },
  { name: "controller_mutation_rate", title: "Controller mutations", unit: "partitions/s", show: perSecond },
  { name: "connection_creation_rate", title: "Connection rate", unit: "connections/s", show: perSecond },
];

const describe = ({ entity }: Quota): string => Object.entries(entity).map(([type, name]) => `${ENTITIES[type] ?? type} ${name ?? "(default)"}`).join(", ");

function EditQuota({ quota, onClose, onDone }: { quota: Quota | undefined; onClose: () => void; onDone: () => void }): JSX.Element {
  const [type, setType] = useState("user");
  const [name, setName] = useState("");
  const [values, setValues] = useState<Record<string, string | undefined>>({});
  const entity = quota?.entity ?? { [type]: name === "" ? null : name.trim() };
  const limits = LIMITS.filter((limit) => (limit.name === "connection_creation_rate") === "ip" in entity);
  // Only edited fields are sent, so that adding a quota never removes another limit of the entity.
  const changes = limits.flatMap((limit) => {
    const text = values[limit.name];
    return text === undefined || (text === "" && !quota) ? [] : [[limit.name, text === "" ? null : Number(text)]];
  });
  const save = (): Promise<void> => send("PUT", "access/quotas", { entity, values: Object.fromEntries(changes) });
  return (
    <FormDialog title={quota ? `Quota of ${describe(quota)}` : "Create quota"} verb="Save" disabled={changes.length === 0} action={save} success="Saved the quota" onClose={onClose} onDone={onDone}>
      <div class="pair">
        {!quota && <label>Entity type<select value={type} onChange={(event) => setType(event.currentTarget.value)}>{Object.entries(ENTITIES).map(([value, text]) => <option key={value} value={value}>{text}</option>)}</select></label>}
        {!quota && <label>Name<input autofocus placeholder="Empty for the default" value={name} onInput={(event) => setName(event.currentTarget.value)} /></label>}
        {limits.map((limit) => (
          <label key={limit.name}>
            {limit.title} ({limit.unit})
            <input type="number" min="0" step="any" placeholder="Unlimited" value={values[limit.name] ?? quota?.values[limit.name] ?? ""} onInput={(event) => setValues({ ...values, [limit.name]: event.currentTarget.value })} />
          </label>
        ))}
      </div>
      <p class="quiet">Quotas apply per broker. Clear all fields to remove the quota.</p>
    </FormDialog>
  );
}

export const QUOTA_PAGING = { sort: "entity", sorts: sortsOf("entity", ...LIMITS.map(({ name }) => name)) };

export function Quotas({ quotas, paged, reload }: { quotas: Quota[]; paged: PagedList; reload: () => void }): JSX.Element {
  const [editing, setEditing] = useState<{ quota?: Quota }>();
  const close = (): void => setEditing(undefined);
  const columns: Column<Quota>[] = [
    { id: "entity", title: "Entity", by: describe, show: (quota) => <span class="name">{describe(quota)}</span> },
    ...LIMITS.map(({ name, title, show }, at): Column<Quota> => ({ id: name, title, number: true, wide: at > 1, by: ({ values }) => values[name] ?? Infinity, show: ({ values }) => (values[name] === undefined ? "–" : show(values[name])) })),
    { id: "actions", title: "Actions", actions: true, show: (quota) => <Button icon="edit" variant="plain" small label={`Edit the quota of ${describe(quota)}`} onClick={() => setEditing({ quota })} /> },
  ];
  const create = <Button icon="plus" variant="main" onClick={() => setEditing({})}>Create quota</Button>;
  return (
    <>
      <div class="tools"><Filter what="quotas" shown={paged.page.matching} all={paged.page.total} /><span class="spacer" />{create}</div>
      <Table name="Quotas" columns={columns} rows={quotas} id={describe} paged={paged} onRowClick={(quota) => setEditing({ quota })} empty={paged.page.total > 0 ? <EmptyState icon="search" title="No matching quotas" /> : <EmptyState icon="gauge" title="No quotas" actions={create}>A quota throttles a user, client ID or IP address, so that it cannot starve the others.</EmptyState>} />
      {editing && <EditQuota quota={editing.quota} onClose={close} onDone={() => { close(); reload(); }} />}
    </>
  );
}
