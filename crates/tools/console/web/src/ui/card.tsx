// Containers and small pieces of content.

import { type ComponentChildren, Fragment, type JSX } from "preact";
import { Icon, type IconName } from "./icon";

interface CardProps {
  title?: string;
  /** Shown at the right of the title. */
  actions?: ComponentChildren;
  /** No padding, for a table or an empty state. */
  flush?: boolean;
  children: ComponentChildren;
}

export function Card({ title, actions, flush, children }: CardProps): JSX.Element {
  return (
    <div class="card">
      {title && <div class="card-header"><h2>{title}</h2><span class="spacer" />{actions}</div>}
      {flush ? children : <div class="card-body">{children}</div>}
    </div>
  );
}

const NOTICE_ICONS = { info: "info", good: "ok", warn: "alert", bad: "error" } satisfies Record<string, IconName>;

/** A banner. Screen readers announce a `bad` one at once. */
export function Notice({ tone = "info", children }: { tone?: keyof typeof NOTICE_ICONS; children: ComponentChildren }): JSX.Element {
  return (
    <div class={`notice ${tone}`} role={tone === "bad" ? "alert" : "status"}>
      <Icon name={NOTICE_ICONS[tone]} />
      <div>{children}</div>
    </div>
  );
}

/** Names and values. Rows whose value is undefined are left out. */
export function Properties({ rows }: { rows: [string, ComponentChildren][] }): JSX.Element {
  return (
    <dl class="properties">
      {rows.map(([name, value]) => value !== undefined && <Fragment key={name}><dt>{name}</dt><dd>{value}</dd></Fragment>)}
    </dl>
  );
}

/** A neutral label, such as "internal". */
export function Tag({ children }: { children: ComponentChildren }): JSX.Element {
  return <span class="tag">{children}</span>;
}

/** Marks a number as approximate, and says why on hover. */
export function Estimate({ why, children }: { why: string; children: ComponentChildren }): JSX.Element {
  return <span class="estimate" title={`Estimate: ${why}`}>~{children}</span>;
}

/** Text from the server in which `backticks` mark code. */
export function Prose({ text }: { text: string }): JSX.Element {
  return <>{text.split("`").map((part, at) => (at % 2 === 1 ? <code key={at}>{part}</code> : part))}</>;
}
