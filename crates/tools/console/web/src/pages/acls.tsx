// ACLs: their table, the dialog that creates them, and a topic's ACLs tab.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Button, Card, type Column, EmptyState, Filter, FormDialog, type Paged, type PagedList, plural, Segmented, send, setQuery, sortsOf, State, Table, Tag, useAddress, usePagedData, usePaging, Waiting } from "../ui";

export interface Acl {
  principal: string;
  permission: string;
  operation: string;
  resource: string;
  name: string;
  pattern: string;
  host: string;
}

/** The operations that Kafka checks on each resource type. */
const OPERATIONS: Record<string, string[]> = {
  topic: ["read", "write", "describe", "create", "delete", "alter", "describe configs", "alter configs", "all"],
  group: ["read", "describe", "delete", "describe configs", "alter configs", "all"],
  "transactional id": ["write", "describe", "all"],
  cluster: ["describe", "create", "alter", "describe configs", "alter configs", "idempotent write", "cluster action", "all"],
};
const ROLES = [["consumer", "Consumer"], ["producer", "Producer"], ["custom", "Custom"]] as const;

const label = (words: string): string => words.replace(/^./, (first) => first.toUpperCase()).replace(/ id$/, " ID");
const key = (acl: Acl): string => [acl.principal, acl.permission, acl.operation, acl.resource, acl.name, acl.pattern, acl.host].join(" ");

function CreateAcls({ topic, onClose, onDone }: { topic: string | undefined; onClose: () => void; onDone: () => void }): JSX.Element {
  const [role, setRole] = useState<(typeof ROLES)[number][0]>("consumer");
  const [form, setForm] = useState({ principal: "", host: "*", permission: "allow", operation: "read", resource: "topic", name: topic ?? "", pattern: "literal", group: "" });
  const bind = (field: keyof typeof form) => ({ value: form[field], onInput: (event: { currentTarget: { value: string } }) => setForm({ ...form, [field]: event.currentTarget.value }) });
  const resource = role === "custom" ? form.resource : "topic";
  const operations = OPERATIONS[resource] ?? [];
  const operation = operations.includes(form.operation) ? form.operation : (operations[0] ?? "");
  const principal = form.principal.includes(":") ? form.principal.trim() : `User:${form.principal.trim()}`;
  const target = resource === "cluster" ? { name: "kafka-cluster", pattern: "literal" } : { name: form.name.trim(), pattern: form.pattern };
  const base: Acl = { principal, host: form.host.trim(), permission: "allow", operation, resource, ...target };
  const acls = {
    consumer: [{ ...base, operation: "read" }, { ...base, operation: "read", resource: "group", name: form.group.trim(), pattern: "literal" }],
    producer: [{ ...base, operation: "write" }],
    custom: [{ ...base, permission: form.permission }],
  }[role];
  const create = async (): Promise<void> => {
    for (const acl of acls) await send("POST", "access/rules", acl);
  };
  return (
    <FormDialog title="Create ACL" verb="Create" action={create} success={`Created ${plural(acls.length, "ACL")} for ${principal}`} onClose={onClose} onDone={onDone}>
      <p><Segmented label="Role" options={ROLES} value={role} onChange={setRole} /></p>
      <div class="pair">
        <label>Principal<input required autofocus autocomplete="off" placeholder="User:alice" {...bind("principal")} /></label>
        <label>Host<input required {...bind("host")} /></label>
        {role === "custom" && (
          <>
            <label>Permission<select {...bind("permission")}><option value="allow">Allow</option><option value="deny">Deny</option></select></label>
            <label>Resource type<select {...bind("resource")}>{Object.keys(OPERATIONS).map((name) => <option key={name} value={name}>{label(name)}</option>)}</select></label>
            <label>Operation<select {...bind("operation")} value={operation}>{operations.map((name) => <option key={name} value={name}>{label(name)}</option>)}</select></label>
            <span class="wide" />
          </>
        )}
        {resource !== "cluster" && (
          <>
            <label>{label(resource)}<input required autocomplete="off" placeholder="Name, or * for all" {...bind("name")} /></label>
            <label>Pattern type<select {...bind("pattern")}><option value="literal">Literal</option><option value="prefixed">Prefixed</option></select></label>
          </>
        )}
        {role === "consumer" && <label>Consumer group<input required autocomplete="off" placeholder="Group ID, or * for all" {...bind("group")} /></label>}
      </div>
      {role !== "custom" && <p class="quiet">{role === "consumer" ? "Allows Read on the topic and on the group." : "Allows Write on the topic."} That implies Describe.</p>}
    </FormDialog>
  );
}

function columns(remove: (acl: Acl) => void): Column<Acl>[] {
  return [
    { id: "principal", title: "Principal", by: ({ principal }) => principal, show: ({ principal }) => <span class="name" title={principal}>{principal}</span> },
    { id: "permission", title: "Permission", by: ({ permission }) => permission, show: ({ permission }) => <State tone={permission === "deny" ? "bad" : "good"}>{label(permission)}</State> },
    { id: "operation", title: "Operation", by: ({ operation }) => operation, show: ({ operation }) => label(operation) },
    { id: "resource", title: "Resource type", wide: true, by: ({ resource }) => resource, show: ({ resource }) => label(resource) },
    { id: "where", title: "Resource", by: ({ name }) => name, show: ({ name, pattern }) => <><span class="mono">{name}</span> {pattern === "prefixed" && <Tag>prefixed</Tag>}</> },
    { id: "host", title: "Host", wide: true, by: ({ host }) => host, show: ({ host }) => <span class="mono">{host}</span> },
    { id: "actions", title: "Actions", actions: true, wide: true, show: (acl) => <Button icon="trash" variant="plain" small label={`Delete ${key(acl)}`} onClick={() => remove(acl)} /> },
  ];
}

export const ACL_PAGING = { sort: "principal", sorts: { ...sortsOf("principal", "permission", "operation", "resource", "host"), where: "name" } };

/** `acls` is null if the cluster has no authorizer. */
export function Acls({ acls, paged, topic, reload }: { acls: Acl[] | null; paged: PagedList; topic?: string; reload: () => void }): JSX.Element {
  const ask = useAddress().query.get("ask");
  const [deleting, setDeleting] = useState<Acl[]>();
  if (acls === null) {
    return (
      <Card flush>
        <EmptyState icon="shield" title="Authorization is off" command="ottla start --secure">
          Every client may do everything. A cluster that starts with <code>--secure</code> has TLS, logins and ACLs. In an existing one, set <code>authorizer.class.name</code> on all nodes.
        </EmptyState>
      </Card>
    );
  }
  const close = (): void => {
    setDeleting(undefined);
    setQuery({ ask: null });
    reload();
  };
  const remove = async (): Promise<void> => {
    for (const acl of deleting ?? []) await send("DELETE", "access/rules", acl);
  };
  const create = <Button icon="plus" variant="main" onClick={() => setQuery({ ask: "rule" })}>Create ACL</Button>;
  const empty = paged.page.total > 0 ? <EmptyState icon="search" title="No matching ACLs" /> : <EmptyState icon="shield" title="No ACLs" actions={create}>Without ACLs only super users have access, unless allow.everyone.if.no.acl.found is set.</EmptyState>;
  return (
    <>
      <div class="tools">
        <Filter what="ACLs" shown={paged.page.matching} all={paged.page.total} />
        <span class="spacer" />
        {create}
      </div>
      <Table name="ACLs" columns={columns((acl) => setDeleting([acl]))} rows={acls} id={key} paged={paged} empty={empty} bulk={(rows) => <Button icon="trash" variant="danger" onClick={() => setDeleting(rows)}>Delete</Button>} />
      {ask === "rule" && <CreateAcls topic={topic} onClose={close} onDone={close} />}
      {deleting && (
        <FormDialog title={`Delete ${plural(deleting.length, "ACL")}`} verb="Delete" danger action={remove} success={`Deleted ${plural(deleting.length, "ACL")}`} onClose={close} onDone={close}>
          <p>This takes effect at once, also for connected clients.</p>
          <pre class="code" tabIndex={0}>{deleting.map(key).join("\n")}</pre>
        </FormDialog>
      )}
    </>
  );
}

export function TopicAcls({ topic }: { topic: string }): JSX.Element {
  const paging = usePaging("rules", ACL_PAGING);
  const { data, error, reload } = usePagedData<{ rules: Acl[] | null } & Paged<"rules">>("access", `limit=0&${paging.query}&topic=${encodeURIComponent(topic)}`, 10_000);
  if (!data) return <Waiting error={error} />;
  return <Acls acls={data.rules} paged={{ paging, page: data.pages.rules }} topic={topic} reload={reload} />;
}
