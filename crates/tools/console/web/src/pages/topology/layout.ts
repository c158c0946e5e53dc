// Positions the topology's nodes with dagre. Each connected pipeline is laid out by itself, and the
// pipelines are stacked: those with failures first, then the busiest.

import dagre from "@dagrejs/dagre";
import type { Edge, Graph } from "./graph";

export const NODE = { width: 196, height: 54 };
const RANK_GAP = 56;
const NODE_GAP = 20;
const PIPELINE_GAP = 34;
const RETRIED_EDGES_MAX = 14;
/** A hidden node left of all sources, which keeps the pipelines in common columns. */
const ROOT = "\nroot";

export interface Point {
  x: number;
  y: number;
}

export interface Layout {
  width: number;
  height: number;
  /** The top left corners. */
  nodes: Map<string, Point>;
  /** SVG paths by edge id. */
  edges: Map<string, string>;
}

function pipelines({ nodes, edges }: Graph): string[][] {
  const seen = new Set<string>();
  const found: string[][] = [];
  for (const start of [...nodes.keys()].sort()) {
    if (seen.has(start)) continue;
    const ids = new Set([start]);
    for (const id of ids) for (const { from, to } of edges) if (from === id || to === id) ids.add(from).add(to);
    for (const id of ids) seen.add(id);
    found.push([...ids].sort());
  }
  const members = (ids: string[]) => ids.flatMap((id) => nodes.get(id) ?? []);
  const hasFailure = (ids: string[]): number => Number(members(ids).some(({ state }) => state === "bad"));
  const traffic = (ids: string[]): number => members(ids).reduce((sum, node) => sum + (node.kind === "topic" ? node.rate : 0), 0);
  return found.sort((a, b) => hasFailure(b) - hasFailure(a) || traffic(b) - traffic(a));
}

/** Curves that leave and reach each point horizontally. */
function curve(points: Point[]): string {
  return points.map(({ x, y }, at) => {
    const before = points[at - 1];
    if (!before) return `M${x} ${y}`;
    const bend = Math.max(Math.abs(x - before.x) / 2, x < before.x ? RANK_GAP : 0);
    return `C${before.x + bend} ${before.y} ${x - bend} ${y} ${x} ${y}`;
  }).join(" ");
}

/** An edge against the flow, as in a retry loop: it runs around below both nodes. */
function loop(start: Point, end: Point): string {
  const y = Math.max(start.y, end.y) + NODE.height / 2 + NODE_GAP / 2;
  return `M${start.x} ${start.y} C${start.x + 24} ${start.y} ${start.x + 24} ${y} ${start.x} ${y} H${end.x} C${end.x - 24} ${y} ${end.x - 24} ${end.y} ${end.x} ${end.y}`;
}

function arrange(graph: Graph, ids: string[], own: Edge[], gap: number) {
  const model = new dagre.graphlib.Graph();
  model.setGraph({ rankdir: "LR", ranksep: gap, nodesep: NODE_GAP, edgesep: 8 });
  model.setNode(ROOT, { width: 0, height: 0 });
  for (const id of ids) model.setNode(id, { ...NODE });
  for (const { from, to } of own) model.setEdge(from, to, { weight: 2 });
  for (const id of ids.filter((id) => !own.some(({ to }) => to === id))) {
    const kind = graph.nodes.get(id)?.kind;
    model.setEdge(ROOT, id, { weight: 1, minlen: kind === "topic" ? 2 : kind === "sink" || kind === "group" ? 3 : 1 });
  }
  dagre.layout(model);
  const ends = own.map(({ from, to }) => [model.node(from), model.node(to)] as [Point, Point]);
  const crossings = ends.flatMap(([a, b]) => ends.filter(([c, d]) => a.x === c.x && b.x === d.x && a.y < c.y && b.y > d.y)).length;
  return { model, crossings };
}

function place(graph: Graph, ids: string[], layout: Layout, gap: number): void {
  const own = graph.edges.filter(({ from }) => ids.includes(from)).sort((a, b) => a.id.localeCompare(b.id));
  let best = arrange(graph, ids, own, gap);
  // dagre's order depends on that of the edges, so a small pipeline gets more attempts to avoid crossings.
  for (let shift = 1; shift < own.length && own.length <= RETRIED_EDGES_MAX && best.crossings > 0; shift += 1) {
    const other = arrange(graph, ids, [...own.slice(shift), ...own.slice(0, shift)], gap);
    if (other.crossings < best.crossings) best = other;
  }
  const { model } = best;
  const center = (id: string): Point => model.node(id) as Point;
  const bends = own.flatMap(({ from, to }) => (model.edge(from, to) as { points: Point[] }).points);
  const top = Math.min(...ids.map((id) => center(id).y - NODE.height / 2), ...bends.map(({ y }) => y));
  const offset = layout.height + (layout.height > 0 ? PIPELINE_GAP : 0) - top;
  // Ranks without nodes have no width in dagre, so columns are computed from the ranks.
  const rank = (id: string): number => (model.node(id) as { rank: number }).rank;
  const first = model.nodeEdges(ROOT)?.length ? rank(ROOT) + 2 : Math.min(...ids.map(rank));
  const left = (id: string): number => ((rank(id) - first) / 2) * (NODE.width + gap);
  for (const id of ids) {
    layout.nodes.set(id, { x: left(id), y: center(id).y + offset - NODE.height / 2 });
    layout.width = Math.max(layout.width, left(id) + NODE.width);
    layout.height = Math.max(layout.height, center(id).y + offset + NODE.height / 2);
  }
  for (const { id, from, to } of own) {
    const [start, end] = [{ x: left(from) + NODE.width, y: center(from).y + offset }, { x: left(to), y: center(to).y + offset }];
    // Between its ends, dagre has a point in each gap and in each column that the edge crosses.
    const crossings = (model.edge(from, to) as { points: Point[] }).points.slice(1, -1).filter((_, at) => at % 2 === 1);
    const between = crossings.flatMap(({ y }, at) => [0, NODE.width].map((dx) => ({ x: left(from) + (at + 1) * (NODE.width + gap) + dx, y: y + offset })));
    layout.edges.set(id, end.x < start.x ? loop(start, end) : curve([start, ...between, end]));
    layout.height = Math.max(layout.height, ...between.map(({ y }) => y));
  }
}

function layOutWith(graph: Graph, gap: number): Layout {
  const layout: Layout = { width: 0, height: 0, nodes: new Map(), edges: new Map() };
  for (const ids of pipelines(graph)) place(graph, ids, layout, gap);
  return layout;
}

/** Columns move apart until the graph fills `width`. */
export function layOut(graph: Graph, width: number): Layout {
  const tight = layOutWith(graph, RANK_GAP);
  const gaps = Math.round((tight.width - NODE.width) / (NODE.width + RANK_GAP));
  const gap = gaps > 0 ? Math.min(200, RANK_GAP + Math.floor((width - tight.width) / gaps)) : RANK_GAP;
  return gap > RANK_GAP ? layOutWith(graph, gap) : tight;
}

/** Changes only if nodes or edges come or go, so that changing numbers never move anything. */
export const shapeOf = ({ nodes, edges }: Graph): string => [...nodes.keys(), ...edges.map(({ id }) => id)].sort().join("\t");
