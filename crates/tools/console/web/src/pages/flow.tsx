import "./topology/topology.css";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { Button, count, EmptyState, Heading, Icon, Notice, plural, SearchInput, Segmented, setQuery, Title, Trouble, useAddress, useData, Waiting } from "../ui";
import { Canvas } from "./topology/canvas";
import { BrokerDetails, NodeDetails } from "./topology/details";
import { type Flow, type FlowNode, lineage, subgraph, toGraph } from "./topology/graph";
import { List } from "./topology/list";

const VIEWS = [["graph", "Graph"], ["list", "List"]] as const;
const IDLE_SHOWN = 6;
const narrow = matchMedia("(max-width: 760px)");

/** Whether the window is too narrow for the graph. This changes when a phone is turned. */
function useIsNarrow(): boolean {
  const [isNarrow, setNarrow] = useState(() => narrow.matches);
  useLayoutEffect(() => {
    const update = (): void => setNarrow(narrow.matches);
    narrow.addEventListener("change", update);
    return () => narrow.removeEventListener("change", update);
  }, []);
  return isNarrow;
}

function Folded({ idle, internal }: { idle: FlowNode[]; internal: number }) {
  const { query } = useAddress();
  const showsInternal = query.get("internal") === "1";
  const total = idle.reduce((sum, node) => sum + node.count, 0);
  return (
    <div class="topology-bar">
      {total > 0 && <span class="quiet">{plural(total, "idle topic")}</span>}
      {idle.slice(0, IDLE_SHOWN).map(({ id, label, link }) => <a key={id} class="chip wide" href={link}>{label}</a>)}
      {idle.length > IDLE_SHOWN && <a class="chip wide" href="/topics?sort=rate">more…</a>}
      <span class="spacer" />
      <label class="check"><input type="checkbox" checked={showsInternal} onChange={() => setQuery({ internal: showsInternal ? null : "1" })} />Show {plural(internal, "internal topic")}</label>
    </div>
  );
}

export function FlowPage() {
  const { query } = useAddress();
  const [search, selected, focus] = [query.get("q") ?? "", query.get("node"), query.get("focus")];
  const isNarrow = useIsNarrow();
  const view = query.get("view") ?? (isNarrow ? "list" : "graph");
  const parameters = new URLSearchParams({ ...(search && { search }), ...(query.get("internal") === "1" && { internal: "true" }) }).toString();
  const { data, error } = useData<Flow>(`flow${parameters && `?${parameters}`}`, 1500);
  // The graph stays while another search loads.
  const last = useRef(data);
  const flow = (last.current = data ?? last.current);
  const whole = useMemo(() => flow && toGraph(flow), [flow]);
  const isFocused = focus !== null && whole?.nodes.has(focus) === true;
  const graph = useMemo(() => (whole && isFocused ? subgraph(whole, lineage(whole, focus)) : whole), [whole, focus]);
  const [hoveredBroker, setHoveredBroker] = useState<number>();
  const select = (node: string | null) => setQuery({ node });
  const title = (
    <Title>
      <Heading text="Topology" />
      {isFocused && <Button icon="close" onClick={() => setQuery({ focus: null })}>Focus: {whole?.nodes.get(focus)?.label}</Button>}
      <div class="filter"><SearchInput label="Find a topic, group or client" value={search} onInput={(q) => setQuery({ q })} /></div>
      <Segmented label="View" options={VIEWS} value={view === "list" ? "list" : "graph"} onChange={(chosen) => setQuery({ view: chosen })} />
    </Title>
  );
  if (!flow || !whole || !graph) return <>{title}<Waiting error={error} /></>;
  const node = selected === null ? undefined : whole.nodes.get(selected);
  const broker = flow.brokers.find(({ id }) => `broker:${id}` === selected);
  const ledBy = (id: number) => [...graph.nodes.values()].filter(({ brokers }) => brokers?.includes(id));
  const litBroker = hoveredBroker ?? broker?.id;
  return (
    <>
      {title}
      <Trouble error={error} has />
      {flow.missing.map((text) => <Notice key={text} tone="warn">Cannot read {text}</Notice>)}
      <div class={`card topology ${view === "list" ? "" : "fills"}`}>
        <div class="topology-bar" role="group" aria-label="Brokers">
          {flow.brokers.map(({ id, is_down, leaders }) => (
            <button key={id} type="button" class={is_down ? "broker is-bad" : "broker"} aria-pressed={id === broker?.id} onClick={() => select(`broker:${id}`)} onMouseEnter={() => setHoveredBroker(id)} onMouseLeave={() => setHoveredBroker(undefined)}>
              <Icon name="broker" size={15} />Broker {id} <small>{is_down ? "down" : `${count(leaders)} leaders`}</small>
            </button>
          ))}
          <span class="spacer" />
          <span class="legend wide"><span class="is-good">Flowing</span><span class="is-warn">Lagging</span><span class="is-bad">Failed</span><span class="is-idle">Idle</span></span>
        </div>
        {graph.nodes.size === 0 ? (
          search ? <EmptyState icon="search" title="No active topic, group or client matches" /> : <EmptyState icon="topology" title="No traffic yet" command="ottla demo">Producers, consumer groups and connectors appear here as soon as they use a topic. For a cluster with traffic to look at, run:</EmptyState>
        ) : view === "list" ? (
          <List graph={graph} onSelect={select} />
        ) : (
          <Canvas key={`${search} ${focus}`} graph={graph} selected={selected} highlighted={litBroker === undefined ? undefined : new Set(ledBy(litBroker).map(({ id }) => id))} onSelect={select} />
        )}
        <Folded idle={whole.idle} internal={flow.internal_topics} />
      </div>
      {node && <NodeDetails graph={whole} node={node} isFocused={focus === node.id} onFocus={() => setQuery({ focus: focus === node.id ? null : node.id })} onSelect={select} />}
      {broker && <BrokerDetails broker={broker} topics={ledBy(broker.id)} onSelect={select} />}
    </>
  );
}
