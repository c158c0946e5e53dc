// Creates a user with its permissions, and shows its client settings once.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Button, Card, Command, FormDialog, Notice, Segmented, send } from "../ui";

const CLIENTS = [["java", "Java"], ["librdkafka", "librdkafka"], ["environment", "Environment"]] as const;
type Client = (typeof CLIENTS)[number][0];

export const PASSWORD_LENGTH_MIN = 12;

export interface CreatedUser {
  user: string;
  /** Null if it was not generated. */
  password: string | null;
  clients: Record<Client, string> | null;
}

interface NewUserProps {
  hasAcls: boolean;
  onCreated: (created: CreatedUser) => void;
  onClose: () => void;
  onDone: () => void;
}

export function NewUser({ hasAcls, onCreated, ...handlers }: NewUserProps): JSX.Element {
  const [name, setName] = useState("");
  const [password, setPassword] = useState("");
  const [prefixes, setPrefixes] = useState("");
  const create = async (): Promise<void> => onCreated(await send<CreatedUser>("POST", "access/users", { name, password: password || undefined, prefixes: prefixes.split(/[\s,]+/).filter(Boolean) }));
  return (
    <FormDialog title="Create user" verb="Save" action={create} success={`Saved user ${name}`} {...handlers}>
      <label>Username<input required autofocus autocomplete="off" value={name} onInput={(event) => setName(event.currentTarget.value)} /></label>
      <label>Password<input type="password" minLength={PASSWORD_LENGTH_MIN} placeholder="Generated if empty" autocomplete="new-password" value={password} onInput={(event) => setPassword(event.currentTarget.value)} /></label>
      {hasAcls ? (
        <label>
          Prefixes
          <input class="mono" placeholder="billing. shared." value={prefixes} onInput={(event) => setPrefixes(event.currentTarget.value)} />
          <small>Full access to the topics, groups and transactional IDs that start with one of them.</small>
        </label>
      ) : <Notice tone="warn">Authorization is off, so this user may do everything.</Notice>}
    </FormDialog>
  );
}

export function ClientSettings({ created: { user, password, clients }, onClose }: { created: CreatedUser; onClose: () => void }): JSX.Element {
  const [client, setClient] = useState<Client>("java");
  const text = clients?.[client] ?? password;
  const actions = <>{clients && <Segmented<Client> label="Client" options={CLIENTS} value={client} onChange={setClient} />}<Button small onClick={onClose}>Done</Button></>;
  return (
    <Card title={`Client settings of ${user}`} actions={actions}>
      {!clients && <Notice tone="warn">The console knows no listener with SCRAM-SHA-512.</Notice>}
      {text && <><p>{password ? "Save the password now: it cannot be shown again." : "Replace PASSWORD with the one that you chose."}</p><Command text={text} /></>}
    </Card>
  );
}
