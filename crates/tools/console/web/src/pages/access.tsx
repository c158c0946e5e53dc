import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Button, type Column, Destroy, EmptyState, Filter, FormDialog, go, Heading, lazy, Menu, plural, send, setQuery, Table, Tabs, Title, Trouble, useAddress, useData, useFilter, usePermission, Waiting } from "../ui";
import { type Acl, Acls } from "./acls";
import { ClientSettings, type CreatedUser, NewUser, PASSWORD_LENGTH_MIN } from "./new-user";
import { type Quota, Quotas } from "./quotas";
import { type RoleList, Roles } from "./roles";
import { type Tenant, Tenants } from "./tenants";

const Audit = lazy(async () => (await import("./audit")).AuditTab);
const Assistants = lazy(async () => (await import("./assistants")).AssistantsTab);

interface User {
  name: string;
  mechanisms: string[];
}

interface Access {
  /** None without access control. */
  rules: Acl[] | null;
  roles: RoleList | null;
  users: User[];
  quotas: Quota[];
}

const userPath = (name: string) => `access/users/${encodeURIComponent(name)}`;

function NewPassword({ user, ...handlers }: { user: string; onClose: () => void; onDone: () => void }): JSX.Element {
  const [password, setPassword] = useState("");
  return (
    <FormDialog title={`Change the password of ${user}`} verb="Save" action={() => send("PUT", userPath(user), { password })} success={`Saved user ${user}`} {...handlers}>
      <label>Password<input required type="password" minLength={PASSWORD_LENGTH_MIN} autofocus autocomplete="new-password" value={password} onInput={(event) => setPassword(event.currentTarget.value)} /></label>
    </FormDialog>
  );
}

function Users({ users, rules, roles, reload }: Access & { reload: () => void }) {
  const ask = useAddress().query.get("ask");
  const [created, setCreated] = useState<CreatedUser>();
  const shown = useFilter(users, ({ name }) => name);
  const close = () => setQuery({ ask: null });
  const handlers = { onClose: close, onDone: () => { close(); reload(); } };
  const named = (action: string) => (ask?.startsWith(`${action} `) ? ask.slice(action.length + 1) : undefined);
  const [gone, changed] = [named("delete"), named("password")];
  const acls = ({ name }: User) => (rules ?? []).filter(({ principal }) => principal === `User:${name}`).length;
  const aclsLink = ({ name }: User) => `/access?q=${encodeURIComponent(`User:${name}`)}`;
  const usedBy = ({ name }: User) => (roles?.assignments ?? []).filter(({ scope, tenant }) => scope?.replace(":", tenant === null ? ":" : `:${tenant}/`) === `service-account:${name}`).map(({ principal }) => principal);
  const columns: Column<User>[] = [
    { id: "name", title: "User", by: ({ name }) => name, show: ({ name }) => <span class="name">{name}</span> },
    { id: "mechanisms", title: "Mechanisms", wide: true, show: ({ mechanisms }) => <span class="chips">{mechanisms.map((name) => <span key={name} class="chip">{name}</span>)}</span> },
    { id: "account", title: "Service account for", wide: true, show: (user) => usedBy(user).join(", ") || "–" },
    { id: "acls", title: "ACLs", number: true, by: acls, show: (user) => (rules ? <a href={aclsLink(user)}>{plural(acls(user), "ACL")}</a> : "–") },
    {
      id: "actions",
      title: "Actions",
      actions: true,
      show: (user) => (
        <Menu small label={`Actions for ${user.name}`} items={[
          { label: "Show ACLs", icon: "shield", onSelect: () => go(aclsLink(user)) },
          { label: "Change password", icon: "key", onSelect: () => setQuery({ ask: `password ${user.name}` }) },
          { label: "Delete user", icon: "trash", danger: true, onSelect: () => setQuery({ ask: `delete ${user.name}` }) },
        ]} />
      ),
    },
  ];
  const create = <Button icon="plus" variant="main" onClick={() => setQuery({ ask: "user" })}>Create user</Button>;
  const empty = users.length > 0 ? <EmptyState icon="search" title="No matching users" /> : <EmptyState icon="user" title="No SCRAM users" actions={create}>Users created here can authenticate on listeners that enable SASL/SCRAM.</EmptyState>;
  return (
    <>
      {created && <div class="client-settings"><ClientSettings created={created} onClose={() => setCreated(undefined)} /></div>}
      <div class="tools">
        <Filter what="users" shown={shown.length} all={users.length} />
        <span class="spacer" />
        {create}
      </div>
      <Table name="Users" columns={columns} rows={shown} id={({ name }) => name} sort="name" empty={empty} />
      {ask === "user" && <NewUser hasAcls={rules !== null} onCreated={setCreated} {...handlers} />}
      {changed && <NewPassword user={changed} {...handlers} />}
      {gone && <Destroy title="Delete user" name={gone} what="Deletes the user's password, ACLs, roles and quotas, closes its connections and expires its delegation tokens." verb="Delete user" action={() => send("DELETE", userPath(gone))} success={`Deleted user ${gone}`} {...handlers} />}
    </>
  );
}

const TABS: Record<string, string | undefined> = { roles: "Roles", users: "Users", quotas: "Quotas", tenants: "Tenants", audit: "Audit log", assistants: "AI agents" };

export function AccessPage({ tab }: { tab: string | undefined }) {
  const isLoaded = usePermission("describe") || (tab !== "audit" && tab !== "assistants");
  const { data, error, reload } = useData<Access>(isLoaded ? "access" : null, 10_000);
  const listed = useData<{ tenants: Tenant[] }>(usePermission("describe_configs") ? "tenants" : null, 30_000);
  const tenants = listed.data?.tenants ?? [];
  const current = TABS[tab ?? ""] ?? "ACLs";
  const note = (list: unknown[] | null | undefined) => (list ? String(list.length) : undefined);
  return (
    <>
      <Title><Heading text="Security" /></Title>
      <Tabs
        current={current}
        tabs={[
          { name: "ACLs", icon: "shield", to: "/access", note: note(data?.rules) },
          { name: "Roles", icon: "key", to: "/access/roles", note: note(data?.roles?.assignments) },
          { name: "Users", icon: "user", to: "/access/users", note: note(data?.users) },
          { name: "Quotas", icon: "gauge", to: "/access/quotas", note: note(data?.quotas) },
          ...(listed.data ? [{ name: "Tenants", icon: "user" as const, to: "/access/tenants", note: note(tenants) }] : []),
          { name: "Audit log", icon: "records", to: "/access/audit" },
          { name: "AI agents", icon: "sparkles", to: "/access/assistants" },
        ]}
      />
      {current === "AI agents" ? <Assistants /> : current === "Audit log" ? <Audit /> : !data ? <Waiting error={error} /> : (
        <>
          <Trouble error={error} has />
          {current === "ACLs" && <Acls acls={data.rules} reload={reload} />}
          {current === "Roles" && (data.roles ? <Roles roles={data.roles} reload={reload} /> : <Acls acls={null} reload={reload} />)}
          {current === "Users" && <Users {...data} reload={reload} />}
          {current === "Quotas" && <Quotas quotas={data.quotas} reload={reload} />}
          {current === "Tenants" && <Tenants tenants={tenants} hasAcls={data.rules !== null} reload={listed.reload} />}
        </>
      )}
    </>
  );
}
