// The tabs of the Queues page that show the AMQP server.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Button, type Column, count, EmptyState, Filter, FormDialog, Heading, Notice, send, Table, Tabs, Title, to, Trouble, useData, useFilter, Waiting } from "../../ui";
import { apiPath, asText, type Row, type Section, SECTIONS, valueAt, type Values } from "./sections";

interface DialogProps {
  section: Section;
  row: Row;
  onClose: () => void;
  onDone: () => void;
}

export function QueueTabs({ current }: { current: string }): JSX.Element {
  const tabs = Object.entries(SECTIONS).map(([id, { title }]) => ({ name: title, to: `/queues?amqp=${id}` }));
  return <Tabs tabs={[{ name: "All", to: "/queues" }, ...tabs]} current={current} />;
}

function Form({ section: { noun, form }, row, ...handlers }: DialogProps): JSX.Element | null {
  const initial = form?.fields.map(({ name, initial, choices }): [string, string] => [name, asText(row[name] ?? initial ?? choices?.[0])]);
  const [values, setValues] = useState<Values>(Object.fromEntries(initial ?? []));
  if (!form) return null;
  const isNew = !("name" in row);
  const save = async (): Promise<void> => {
    const [method, path, body] = form.request(values);
    await send(method, apiPath(path), body);
  };
  return (
    <FormDialog title={`${isNew ? "Create" : "Edit"} ${noun}`} verb="Save" action={save} success={`Saved the ${noun}`} {...handlers}>
      {form.fields.map(({ name, label, choices, optional }, at) => {
        const common = { value: values[name], onInput: ({ currentTarget: { value } }: { currentTarget: { value: string } }) => setValues((known) => ({ ...known, [name]: value })) };
        const isFixed = !isNew && (name === "name" || name === "vhost");
        return (
          <label key={name}>
            {label}
            {choices ? <select {...common}>{choices.map((it) => <option key={it}>{it}</option>)}</select> : <input required={!optional} disabled={isFixed} autofocus={at === 0} autocomplete="off" {...common} />}
          </label>
        );
      })}
    </FormDialog>
  );
}

function Removal({ section: { noun, removal }, row, ...handlers }: DialogProps): JSX.Element | null {
  const [typed, setTyped] = useState("");
  const path = removal?.path(row);
  if (!removal || !path) return null;
  const name = asText(row["name"] ?? `${asText(row["source"])} → ${asText(row["destination"])}`);
  const losesMessages = path[0] === "queues" || path[0] === "vhosts";
  return (
    <FormDialog title={`${removal.verb} ${noun} ${name}?`} verb={`${removal.verb} ${noun}`} danger disabled={losesMessages && typed !== name} action={() => send("DELETE", apiPath(path))} {...handlers}>
      <p>{removal.effect}</p>
      {losesMessages && <label>Type its name to confirm<input autofocus autocomplete="off" value={typed} onInput={(event) => setTyped(event.currentTarget.value)} /></label>}
    </FormDialog>
  );
}

function columnsOf({ columns }: Section, rows: Row[]): Column<Row>[] {
  return Object.entries(columns).map(([title, path], at, all) => {
    const number = rows.some((row) => typeof valueAt(row, path) === "number");
    const show = (row: Row): JSX.Element | string => {
      const text = asText(valueAt(row, path));
      if (at === 0 && row["kafka_topic"]) return <a class="name" href={to("queues", asText(row["kafka_topic"]))} title={text}>{text}</a>;
      if (at === 0) return <span class="name" title={text}>{text || "(default)"}</span>;
      return text === "" || text === "{}" ? "–" : number ? count(Number(text)) : text;
    };
    const by = (row: Row): number | string => (number ? Number(valueAt(row, path) ?? -1) : asText(valueAt(row, path)));
    return { id: path, title, main: at === 0, wide: at > 0 && at < all.length - 1, number, by, show };
  });
}

export function AmqpPage({ id, section }: { id: string; section: Section }): JSX.Element {
  const { data, error, reload } = useData<Row[]>(apiPath([id]), 5000);
  const [asked, ask] = useState<{ Dialog: typeof Form; row: Row }>();
  const { title, noun, form, removal } = section;
  const rows = data ?? [];
  const words = (row: Row): string => Object.values(section.columns).map((path) => valueAt(row, path)).filter((it) => typeof it !== "number").map(asText).join(" ");
  const shown = useFilter(rows, words);
  const buttons = (row: Row): JSX.Element => (
    <>
      {form?.canEdit && <Button small onClick={() => ask({ Dialog: Form, row })}>Edit</Button>}{" "}
      {removal?.path(row) && <Button small onClick={() => ask({ Dialog: Removal, row })}>{removal.verb}</Button>}
    </>
  );
  const columns = [...columnsOf(section, rows), ...(removal ? [{ id: "actions", title: "Actions", number: true, show: buttons }] : [])];
  const create = form && <Button variant="main" icon="plus" onClick={() => ask({ Dialog: Form, row: {} })}>Create {noun}</Button>;
  const what = id === "queues" ? title : title.toLowerCase();
  return (
    <>
      <Title><Heading text="Queues" />{create}</Title>
      <QueueTabs current={title} />
      {data ? (
        <>
          <Trouble error={error} has />
          {rows.filter((row) => row["kafka_error"]).map((row) => <Notice key={words(row)} tone="warn">Exchange {asText(row["name"])}: {asText(row["kafka_error"])}</Notice>)}
          <div class="tools"><Filter what={what} shown={shown.length} all={rows.length} /></div>
          <Table name={title} columns={columns} rows={shown} id={words} empty={<EmptyState icon="queue" actions={rows.length === 0 && create} title={`No ${rows.length > 0 ? "matching " : ""}${what}`} />} />
        </>
      ) : <Waiting error={error} />}
      {asked && <asked.Dialog section={section} row={asked.row} onClose={() => ask(undefined)} onDone={() => { ask(undefined); reload(); }} />}
    </>
  );
}
