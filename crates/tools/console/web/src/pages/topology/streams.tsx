// The topology of a streams group: its topics, processors and state stores.

import "./topology.css";
import type { JSX } from "preact";
import { useMemo, useState } from "preact/hooks";
import { Card, Properties, SidePanel, to, useData, Waiting } from "../../ui";
import { Canvas } from "./canvas";
import { type FlowNode, type Graph, kindOf } from "./graph";

interface Step {
  kind: "topic" | "source" | "processor" | "sink" | "subtopology";
  name: string;
  /** Topics and the nodes of global stores have none. */
  subtopology?: string;
  stores?: string[];
}

interface Topology {
  is_described: boolean;
  nodes: Record<string, Step>;
  edges: [string, string][];
}

const kindIn = ({ kind, stores }: Step): string => (kind === "topic" || kind === "subtopology" ? kind : stores ? "stateful" : `${kind}-node`);

/** A generated name such as KSTREAM-FILTER-0000000003 would be cut off before its number. */
const shortened = (name: string): string => name.replace(/^K(?:STREAM|TABLE)-(.+)-0*(\d+)$/, "$1-$2");

function toGraph({ nodes, edges }: Topology): Graph {
  const node = ([id, step]: [string, Step]): [string, FlowNode] => {
    const plain: FlowNode = { id, kind: kindIn(step), label: step.kind === "topic" ? step.name : shortened(step.name), count: 1, rate: 0, lag: 0, state: "idle", link: "" };
    return [id, { ...plain, status: step.stores?.join(", ") ?? kindOf(plain).title }];
  };
  return { nodes: new Map(Object.entries(nodes).map(node)), edges: edges.map(([from, to]) => ({ id: `${from}\n${to}`, from, to, rate: 0, lag: 0, state: "idle" })), idle: [] };
}

function Details({ step, onClose }: { step: Step; onClose: () => void }): JSX.Element {
  const isTopic = step.kind === "topic";
  return (
    <SidePanel title={step.name} onClose={onClose}>
      <Properties
        rows={[
          ["Topic", isTopic ? <a href={to("topics", step.name)}>{step.name}</a> : undefined],
          ["Subtopology", isTopic ? undefined : (step.subtopology ?? "Global store")],
          [step.kind === "subtopology" ? "Changelog topics" : "State stores", step.stores?.join(", ")],
        ]}
      />
    </SidePanel>
  );
}

export function StreamsTopology({ path }: { path: string }): JSX.Element {
  const { data, error } = useData<Topology>(`${path}/topology`, 10000);
  const graph = useMemo(() => data && toGraph(data), [data]);
  const [selected, select] = useState<string | null>(null);
  const step = selected === null ? undefined : data?.nodes[selected];
  const note = data && !data.is_described && <span class="quiet">Processors appear once a Kafka Streams 4.4 member reports them.</span>;
  return (
    <Card title="Topology" actions={note} flush>
      {graph ? <div class="streams-topology"><Canvas graph={graph} selected={selected} highlighted={undefined} onSelect={select} /></div> : <Waiting error={error} />}
      {step && <Details step={step} onClose={() => select(null)} />}
    </Card>
  );
}
