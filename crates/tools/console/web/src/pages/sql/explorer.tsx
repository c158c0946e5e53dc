// The streams, tables, views and topics beside the editor. The open one shows its columns.

import type { JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Button, exact, Icon, SearchInput, to } from "../../ui";
import { follow } from "./examples";
import type { Field, Source, Vocabulary } from "./sources";

interface ExplorerProps {
  vocabulary: Vocabulary;
  /** What to say if there are no sources. */
  empty: string;
  open: Source | undefined;
  onOpen: (name: string | undefined) => void;
  /** Inserts at the editor's cursor. */
  onInsert: (sql: string) => void;
  /** Replaces the editor's text. */
  onEdit: (sql: string) => void;
  onRun: (sql: string) => void;
}

const KINDS = [["STREAM", "Streams"], ["TABLE", "Tables"], ["MATERIALIZED VIEW", "Materialized views"], ["VIEW", "Views"], ["TOPIC", "Topics"]] as const;
const PAGE_SIZE = 50;

function Fields({ fields, parent, ...props }: ExplorerProps & { fields: Field[]; parent: string }): JSX.Element {
  return (
    <ul class="sql-fields">
      {fields.map(({ name, type, is_key, fields: members }) => {
        const path = parent + props.vocabulary.quote(name);
        return (
          <li key={name}>
            <button type="button" class="plain small" title={`Insert ${path} (${type})`} onClick={() => props.onInsert(path)}>
              <span>{name}</span> <small>{members.length > 0 ? "STRUCT" : type}{is_key && " KEY"}</small>
            </button>
            {members.length > 0 && <Fields {...props} fields={members} parent={`${path}->`} />}
          </li>
        );
      })}
    </ul>
  );
}

function Details({ source: { columns, problem, declaration, definition, topic, value_format }, ...props }: ExplorerProps & { source: Source }): JSX.Element {
  const element = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => void element.current?.parentElement?.scrollIntoView({ block: "nearest" }), [columns?.length, problem]);
  return (
    <div ref={element} class="sql-details">
      {columns ? <Fields {...props} fields={columns} parent="" /> : <p role="status" class={problem ? "trouble" : "quiet"}>{problem ?? "Loading columns…"}</p>}
      {definition && <pre class="sql-text">{definition}</pre>}
      <p class="quiet">
        {declaration && <Button small icon="plus" onClick={() => props.onEdit(declaration)}>CREATE STREAM</Button>}
        {declaration === null && <span>To declare a stream, list its columns: the schemas have a reserved or repeated name.</span>}
        {topic && <a href={to("topics", topic)} title={topic}>Open topic</a>}
        {value_format}
      </p>
    </div>
  );
}

function Group({ title, sources, ...props }: ExplorerProps & { title: string; sources: Source[] }): JSX.Element | null {
  const [limit, setLimit] = useState(PAGE_SIZE);
  if (sources.length === 0) return null;
  return (
    <>
      <h2>{title} <span class="quiet">{exact(sources.length)}</span></h2>
      <ul>
        {sources.slice(0, limit).map((source) => {
          const open = props.open?.name === source.name ? props.open : undefined;
          return (
            <li key={source.name}>
              <div class="sql-source">
                <button type="button" class="plain small" title={source.name} aria-expanded={open !== undefined} onClick={() => props.onOpen(open ? undefined : source.name)}>
                  <Icon name={open ? "expand" : "next"} size={14} /><span>{source.name}</span>
                </button>
                <Button small variant="plain" icon="play" label={`Query ${source.name}`} onClick={() => props.onRun(follow(source, props.vocabulary))} />
              </div>
              {open && <Details {...props} source={open} />}
            </li>
          );
        })}
      </ul>
      {sources.length > limit && <Button small variant="plain" onClick={() => setLimit(limit + PAGE_SIZE)}>Show more {title.toLowerCase()}</Button>}
    </>
  );
}

export function Explorer(props: ExplorerProps): JSX.Element {
  const [filter, setFilter] = useState("");
  const wanted = filter.trim().toLowerCase();
  const found = props.vocabulary.sources.filter(({ name }) => name.toLowerCase().includes(wanted));
  return (
    <section class="card sql-explorer" aria-label="Sources">
      <SearchInput label="Filter sources" value={filter} onInput={setFilter} />
      <div class="sql-sources">
        {KINDS.map(([kind, title]) => <Group key={kind} {...props} title={title} sources={found.filter(({ type }) => type === kind)} />)}
        {found.length === 0 && <p class="quiet" role="status">{wanted ? "No source matches the filter." : props.empty}</p>}
      </div>
    </section>
  );
}
