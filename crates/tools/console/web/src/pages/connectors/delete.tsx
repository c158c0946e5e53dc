// The dialog that deletes a connector, and drops the replication slot that it has created.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Destroy, FormDialog, go, Notice, send, useData } from "../../ui";
import { connectorApi } from "./connect";

interface Slots {
  copy: string | null;
  slots: { name: string; identity: string; is_own: boolean }[];
}

export function DeleteConnector({ name, onClose }: { name: string; onClose: () => void }): JSX.Element {
  const path = connectorApi(name);
  const { data, error } = useData<Slots>(`${path}/slots`);
  const [keepSlot, setKeepSlot] = useState(false);
  // A Java worker or an attached cluster lacks the route.
  const found = data ?? (error?.status === 404 ? { copy: null, slots: [] } : undefined);
  if (!found) {
    return <FormDialog danger disabled title="Delete connector" verb="Delete connector" action={() => Promise.resolve()} onClose={onClose} onDone={onClose}>{error ? <Notice tone="bad">{error.message}</Notice> : <p>Looking for its replication slot…</p>}</FormDialog>;
  }
  const { copy, slots } = found;
  if (copy !== null) {
    return <FormDialog title="Delete connector" verb="Show copies" action={() => Promise.resolve()} onClose={onClose} onDone={() => go("/copies")}><p>This connector is the source of copy {copy}. Delete the copy instead, which also removes its replication slot, its topics and its sink.</p></FormDialog>;
  }
  const own = slots.filter((slot) => slot.is_own);
  const drops = own.length > 0 && !keepSlot;
  const action = async (): Promise<void> => {
    // After a failure to drop the slot, the connector is gone already.
    await send("DELETE", path).catch((failure: { status?: number }) => {
      if (!drops || failure.status !== 404) throw failure;
    });
    if (drops) await send("DELETE", `${path}/slots`);
  };
  const what = `Its tasks stop. Its topics${drops ? "" : ", its offsets"} and the data that it wrote remain.`;
  return (
    <Destroy title="Delete connector" name={name} what={what} verb="Delete connector" success={`Deleted ${name}`} action={action} onClose={onClose} onDone={() => go("/connectors")}>
      {own.map((slot) => <p key={slot.identity}>The replication slot {slot.identity} {drops ? "is dropped, with its offsets and unread changes" : "is kept, and retains WAL until it is dropped"}.</p>)}
      {own.length > 0 && <label class="check"><input type="checkbox" checked={keepSlot} onChange={() => setKeepSlot(!keepSlot)} />Keep the replication slot, for another connector of this name</label>}
      {slots.filter((slot) => !slot.is_own).map((slot) => <Notice key={slot.identity} tone="warn">The replication slot {slot.identity} is kept, because the connector is not known to have created it. If nothing else reads it, run <code>SELECT pg_drop_replication_slot('{slot.name}')</code> in that database.</Notice>)}
    </Destroy>
  );
}
