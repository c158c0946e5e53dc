// Small parts that several pages use.

import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import type { Failure } from "./api";
import { setQuery, useAddress } from "./address";
import { Button } from "./ui/button";
import { Notice } from "./ui/card";
import { FormDialog } from "./ui/form-dialog";
import { Icon, type IconName } from "./ui/icon";
import { copyText } from "./ui/toast";

export function Title({ children, above, subtitle }: { children: ComponentChildren; above?: ComponentChildren; subtitle?: ComponentChildren }) {
  return (
    <header class="title">
      {above && <nav aria-label="Breadcrumb" class="above">{above}<Icon name="next" size={13} /></nav>}
      <div class="title-row">{children}</div>
      {subtitle && <p class="subtitle">{subtitle}</p>}
    </header>
  );
}

export function Heading({ text }: { text: string }) {
  useEffect(() => {
    document.title = `${text} · Ottla`;
  }, [text]);
  return <h1 title={text}>{text}</h1>;
}

/** What went wrong, and what is still shown. */
export function Trouble({ error, has }: { error: Failure | undefined; has?: boolean }) {
  if (!error) return null;
  return (
    <Notice tone="bad">
      {has && "Showing the last known state. "}
      {error.message}
    </Notice>
  );
}

/** Until the first answer is there. */
export function Waiting({ error }: { error: Failure | undefined }) {
  return error ? <Trouble error={error} /> : <div class="skeleton" role="status"><span class="visually-hidden">Loading</span><i /><i /><i /></div>;
}

export function SearchInput({ label, value, onInput }: { label: string; value: string; onInput: (text: string) => void }) {
  return (
    <span class="search">
      <Icon name="search" size={15} />
      <input type="search" aria-label={label} placeholder={label} value={value} onInput={(event) => onInput(event.currentTarget.value)} />
      <kbd aria-hidden="true">/</kbd>
    </span>
  );
}

/** Narrows a list down while one types; the address remembers it. */
export function Filter({ what, shown, all }: { what: string; shown: number; all: number }) {
  const { query } = useAddress();
  return (
    <div class="filter">
      <SearchInput label={`Filter ${what}`} value={query.get("q") ?? ""} onInput={(q) => setQuery({ q, page: null })} />
      <span class="quiet" role="status">{shown === all ? `${all.toLocaleString("en")} total` : `${shown.toLocaleString("en")} of ${all.toLocaleString("en")}`}</span>
    </div>
  );
}

export function useFilter<Row>(rows: Row[], text: (row: Row) => string): Row[] {
  const search = (useAddress().query.get("q") ?? "").toLowerCase();
  return useMemo(() => {
    const words = search.split(/\s+/).filter((word) => word !== "");
    if (words.length === 0) return rows;
    return rows.filter((row) => {
      const within = text(row).toLowerCase();
      return words.every((word) => within.includes(word));
    });
  }, [rows, search]);
}

export function Tabs({ tabs, current }: { tabs: { name: string; to: string; note?: string; icon?: IconName }[]; current: string }) {
  return (
    <nav class="tabs" aria-label="Tabs">
      {tabs.map(({ name, to, note, icon }) => (
        <a key={name} href={to} {...(name === current ? { "aria-current": "page" as const } : {})}>
          {icon && <Icon name={icon} size={15} />}
          {name}
          {note && <span class="note">{note}</span>}
        </a>
      ))}
    </nav>
  );
}

export interface Fact {
  name: string;
  value: ComponentChildren;
  tone?: Tone | undefined;
  /** A small line below the value. */
  note?: ComponentChildren;
}

export function Facts({ facts }: { facts: Fact[] }) {
  return (
    <dl class="facts">
      {facts.map(({ name, value, tone, note }) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd class={tone ?? ""}>{value}{note && <small>{note}</small>}</dd>
        </div>
      ))}
    </dl>
  );
}

export type Tone = "good" | "warn" | "bad" | "quiet";

export function State({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  return <span class={`state ${tone}`}>{children}</span>;
}

/** A window over the page that asks or tells; Escape closes it. */
export function Dialog({ title, large, onClose, children }: { title: string; large?: boolean; onClose: () => void; children: ComponentChildren }) {
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const element = dialog.current;
    const opener = document.activeElement;
    element?.showModal();
    // Removing an open dialog does not restore the focus; closing it does.
    return () => {
      if (opener instanceof HTMLElement && opener.isConnected) queueMicrotask(() => opener.focus({ preventScroll: true }));
    };
  }, []);
  return (
    <dialog ref={dialog} class={large ? "large" : undefined} aria-label={title} onClose={onClose} onMouseDown={(event) => event.target === dialog.current && onClose()}>
      <div class="dialog">
        <div class="title-row">
          <h2>{title}</h2>
          <Button icon="close" variant="plain" label="Close" onClick={onClose} />
        </div>
        {children}
      </div>
    </dialog>
  );
}

/** Runs something that may fail, and tells whether it runs and why it failed. */
export function useAction(): { run: (action: () => Promise<unknown>) => Promise<boolean>; isBusy: boolean; problem: string } {
  const [isBusy, setBusy] = useState(false);
  const [problem, setProblem] = useState("");
  const run = async (action: () => Promise<unknown>) => {
    setBusy(true);
    setProblem("");
    try {
      await action();
      return true;
    } catch (error) {
      setProblem(error instanceof Error ? error.message : String(error));
      return false;
    } finally {
      setBusy(false);
    }
  };
  return { run, isBusy, problem };
}

/** A button that copies a text. */
export function Copy({ text }: { text: string }) {
  return <Button icon="copy" variant="plain" small onClick={() => void copyText(text)}>Copy</Button>;
}

/** Asks before something is gone. What matters has to be typed. */
export function Destroy(properties: {
  title: string;
  name: string;
  what: string;
  verb: string;
  /** The toast afterwards. */
  success?: string;
  action: () => Promise<unknown>;
  onClose: () => void;
  onDone: () => void;
  /** Further fields. */
  children?: ComponentChildren;
}) {
  const { name, what, children, ...rest } = properties;
  const [typed, setTyped] = useState("");
  return (
    <FormDialog {...rest} danger disabled={typed !== name}>
      <p>{what}</p>
      {children}
      <label>
        <span>Type <code>{name}</code> to confirm</span>
        <input value={typed} autofocus autocomplete="off" onInput={(event) => setTyped(event.currentTarget.value)} />
      </label>
    </FormDialog>
  );
}

/** A number with its share of the largest one. */
export function Share({ value, most, tone, children }: { value: number; most: number; tone?: Tone | undefined; children: ComponentChildren }) {
  const percent = most > 0 ? Math.min(100, (value / most) * 100) : 0;
  return <span class={`share ${tone ?? ""}`}>{children}<span class="bar" aria-hidden="true"><i style={{ width: `${percent}%` }} /></span></span>;
}
