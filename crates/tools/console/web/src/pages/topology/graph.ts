// The topology as /api/flow sends it, and the graph that is drawn from it.

import { count, type IconName, plural, rate } from "../../ui";

export type Health = "idle" | "good" | "warn" | "bad";

export interface FlowNode {
  id: string;
  /** A key of KINDS. Kinds that this page does not know are drawn as applications. */
  kind: string;
  label: string;
  /** How many resources the node stands for; more than one if they were folded by prefix. */
  count: number;
  rate: number;
  lag: number;
  lag_is_estimate?: boolean;
  state: Health;
  /** The state in words, if there is more to say than "running". */
  status?: string;
  link: string;
  /** Of a topic: its partitions, and the brokers that lead them. */
  partitions?: number;
  brokers?: number[];
  /** Of a consumer group or sink. */
  group?: string;
  members?: number;
  /** Of a connector. */
  class?: string;
  tasks?: { id: number; state: string; error?: string }[];
  error?: string;
  /** Of a job: the outside systems that it reads or writes. */
  systems?: string[];
  /** Of a producer: the node of the consumer group that belongs to the same application. */
  part_of?: string;
}

export interface FlowBroker {
  id: number;
  address: string | null;
  is_down: boolean;
  leaders: number;
}

export interface Flow {
  nodes: FlowNode[];
  edges: { from: number; to: number; rate: number; lag: number; state: Health }[];
  brokers: FlowBroker[];
  internal_topics: number;
  /** What could not be read. */
  missing: string[];
}

export interface Edge {
  id: string;
  from: string;
  to: string;
  rate: number;
  lag: number;
  state: Health;
}

export interface Graph {
  nodes: Map<string, FlowNode>;
  edges: Edge[];
  /** Topics without producers, consumers or problems. */
  idle: FlowNode[];
}

const APPLICATION = { title: "Application", icon: "app", color: 2 } as const;
const KINDS: Record<string, { title: string; icon: IconName; color: number } | undefined> = {
  producer: { title: "Producer", icon: "producer", color: 6 },
  source: { title: "Source connector", icon: "connector", color: 3 },
  topic: { title: "Topic", icon: "topic", color: 1 },
  group: { title: "Consumer group", icon: "group", color: 2 },
  query: { title: "SQL query", icon: "sql", color: 4 },
  sink: { title: "Sink connector", icon: "connector", color: 3 },
  table: { title: "Iceberg table", icon: "iceberg", color: 4 },
  link: { title: "Mirror link", icon: "copy", color: 3 },
  backup: { title: "Backup", icon: "database", color: 3 },
  // Within the topology of a streams group.
  subtopology: { title: "Subtopology", icon: "app", color: 2 },
  "source-node": { title: "Source", icon: "download", color: 3 },
  "processor-node": { title: "Processor", icon: "app", color: 2 },
  stateful: { title: "Stateful processor", icon: "database", color: 4 },
  "sink-node": { title: "Sink", icon: "producer", color: 6 },
};

export const kindOf = ({ kind }: FlowNode): { title: string; icon: IconName; color: number } => KINDS[kind] ?? APPLICATION;

/** Joins each producer with the consumer group of its application, and sets idle topics aside. */
export function toGraph(flow: Flow): Graph {
  const ids = new Set(flow.nodes.map(({ id }) => id));
  const owner = (node: FlowNode): string => (node.part_of !== undefined && ids.has(node.part_of) ? node.part_of : node.id);
  const edges = new Map<string, Edge>();
  for (const edge of flow.edges) {
    const [from, to] = [flow.nodes[edge.from], flow.nodes[edge.to]];
    if (!from || !to) continue;
    const id = `${owner(from)}\n${to.id}`;
    edges.set(id, { ...edge, id, from: owner(from), to: to.id, rate: edge.rate + (edges.get(id)?.rate ?? 0) });
  }
  const linked = new Set([...edges.values()].flatMap(({ from, to }) => [from, to]));
  const producing = new Set([...edges.values()].map(({ from }) => from));
  const isIdle = (node: FlowNode): boolean => node.kind === "topic" && !linked.has(node.id) && node.rate === 0 && node.state !== "bad" && node.state !== "warn";
  const drawn = flow.nodes.filter((node) => owner(node) === node.id && !isIdle(node));
  const nodes = new Map(drawn.map((node) => [node.id, node.kind === "group" && producing.has(node.id) ? { ...node, kind: "application" } : node]));
  return { nodes, edges: [...edges.values()], idle: flow.nodes.filter(isIdle) };
}

/** A node with everything upstream and downstream of it. */
export function lineage({ edges }: Graph, start: string): Set<string> {
  const reach = (near: "from" | "to", far: "from" | "to"): Set<string> => {
    const found = new Set([start]);
    for (const id of found) for (const edge of edges) if (edge[near] === id) found.add(edge[far]);
    return found;
  };
  return new Set([...reach("from", "to"), ...reach("to", "from")]);
}

export function subgraph(graph: Graph, ids: Set<string>): Graph {
  return { nodes: new Map([...graph.nodes].filter(([id]) => ids.has(id))), edges: graph.edges.filter(({ from, to }) => ids.has(from) && ids.has(to)), idle: [] };
}

export const lagText = (node: FlowNode): string => `${node.lag_is_estimate && node.lag > 0 ? "~" : ""}${count(node.lag)}`;

/** The line below a node's name. */
export function caption(node: FlowNode): string {
  const traffic = node.rate > 0 ? rate(node.rate) : "Idle";
  if (node.count > 1) return `${count(node.count)} folded · ${traffic}`;
  if (node.status) return node.rate > 0 && node.state !== "bad" ? `${traffic} · ${node.status}` : node.status;
  if (node.partitions !== undefined) return `${traffic} · ${plural(node.partitions, "partition")}`;
  if (node.tasks) return `${traffic} · ${plural(node.tasks.length, "task")}`;
  return node.members ? `${traffic} · ${plural(node.members, "member")}` : traffic;
}
