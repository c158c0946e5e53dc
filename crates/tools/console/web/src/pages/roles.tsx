// Roles: who has which, and the dialog that grants one.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Button, type Column, EmptyState, Filter, FormDialog, type PagedList, send, setQuery, sortsOf, State, Table, useAddress } from "../ui";

interface Predefined {
  name: string;
  summary: string;
  cluster_wide: boolean;
}

interface Assignment {
  /** The tenant whose names the role and the scope have. Its own administrators revoke the role. */
  tenant: string | null;
  principal: string;
  role: string;
  /** Null for a member of a custom role. */
  scope: string | null;
  complete: boolean;
}

export interface RoleList {
  predefined: Predefined[];
  assignments: Assignment[];
}

const CUSTOM = "custom";
const SCOPES = [["prefix", "Prefix"], ["topic", "Topic"], ["group", "Consumer group"], ["transactional-id", "Transactional ID"], ["subject", "Schema subject"], ["connector", "Connector"], ["service-account", "Service account"]] as const;

const roleName = ({ role, scope }: Assignment): string => (scope === null ? `Role:${role}` : role);
const key = (assignment: Assignment): string => [assignment.principal, roleName(assignment), assignment.scope ?? ""].join(" ").trim();

function Grant({ predefined, onClose }: { predefined: Predefined[]; onClose: () => void }): JSX.Element {
  const [form, setForm] = useState({ principal: "", role: predefined[0]?.name ?? CUSTOM, kind: "prefix", name: "", custom: "" });
  const bind = (field: keyof typeof form): { value: string; onInput: (event: { currentTarget: { value: string } }) => void } => ({
    value: form[field],
    onInput: (event) => setForm({ ...form, [field]: event.currentTarget.value }),
  });
  const role = predefined.find(({ name }) => name === form.role);
  const principal = form.principal.includes(":") ? form.principal.trim() : `User:${form.principal.trim()}`;
  const body = role ? { principal, role: role.name, scope: role.cluster_wide ? "cluster" : `${form.kind}:${form.name.trim()}` } : { principal, role: form.custom.trim() };
  return (
    <FormDialog title="Grant role" verb="Grant" action={() => send("POST", "access/roles", body)} success={`Granted ${body.role} to ${principal}`} onClose={onClose} onDone={onClose}>
      <div class="pair">
        <label>Principal<input required autofocus autocomplete="off" placeholder="Group:billing" {...bind("principal")} /></label>
        <label>
          Role
          <select {...bind("role")}>
            {predefined.map(({ name }) => <option key={name} value={name}>{name}</option>)}
            <option value={CUSTOM}>Custom role</option>
          </select>
        </label>
        {!role && <label>Role name<input required autocomplete="off" {...bind("custom")} /></label>}
        {role && !role.cluster_wide && (
          <>
            <label>Scope<select {...bind("kind")}>{SCOPES.map(([kind, title]) => <option key={kind} value={kind}>{title}</option>)}</select></label>
            <label>Name or prefix<input required autocomplete="off" placeholder={form.kind === "subject" || form.kind === "connector" ? "billing.*" : "billing."} {...bind("name")} /></label>
          </>
        )}
      </div>
      <p class="quiet">{role ? `${role.summary}.` : `Members have the permissions that are granted to Role:${form.custom || "name"}.`}</p>
    </FormDialog>
  );
}

function columns(revoke: (assignment: Assignment) => void): Column<Assignment>[] {
  return [
    { id: "principal", title: "Principal", by: ({ principal }) => principal, show: ({ principal }) => <span class="name" title={principal}>{principal}</span> },
    { id: "role", title: "Role", by: roleName, show: (assignment) => <>{roleName(assignment)} {!assignment.complete && <State tone="warn">Some ACLs are missing</State>}</> },
    { id: "scope", title: "Scope", by: ({ scope }) => scope ?? "", show: ({ scope, tenant }) => <><span class="mono">{scope ?? "–"}</span>{tenant !== null && ` in tenant ${tenant}`}</> },
    { id: "actions", title: "Actions", actions: true, wide: true, show: (assignment) => assignment.tenant === null && <Button icon="trash" variant="plain" small label={`Revoke ${key(assignment)}`} onClick={() => revoke(assignment)} /> },
  ];
}

export const ROLE_PAGING = { sort: "principal", sorts: sortsOf("principal", "role", "scope") };

export function Roles({ roles: { predefined, assignments }, paged, reload }: { roles: RoleList; paged: PagedList; reload: () => void }): JSX.Element {
  const ask = useAddress().query.get("ask");
  const [revoking, setRevoking] = useState<Assignment>();
  const close = (): void => {
    setRevoking(undefined);
    setQuery({ ask: null });
    reload();
  };
  const revoke = ({ principal, role, scope }: Assignment): Promise<void> => send("DELETE", "access/roles", { principal, role, scope });
  const create = <Button icon="plus" variant="main" onClick={() => setQuery({ ask: "grant" })}>Grant role</Button>;
  const empty = paged.page.total > 0 ? <EmptyState icon="search" title="No matching roles" /> : <EmptyState icon="key" title="No roles granted" actions={create}>A role gives a user, or a group from LDAP or OIDC, a set of ACLs.</EmptyState>;
  return (
    <>
      <div class="tools">
        <Filter what="roles" shown={paged.page.matching} all={paged.page.total} />
        <span class="spacer" />
        {create}
      </div>
      <Table name="Roles" columns={columns(setRevoking)} rows={assignments} id={key} paged={paged} empty={empty} />
      {ask === "grant" && <Grant predefined={predefined} onClose={close} />}
      {revoking && (
        <FormDialog title="Revoke role" verb="Revoke" danger action={() => revoke(revoking)} success={`Revoked ${roleName(revoking)}`} onClose={close} onDone={close}>
          <p>This takes effect at once, also for connected clients.</p>
          <pre class="code" tabIndex={0}>{key(revoking)}</pre>
        </FormDialog>
      )}
    </>
  );
}
