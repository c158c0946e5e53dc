// Draws the topology as a graph that can be panned and zoomed.

import type { JSX } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { Button } from "../../ui";
import { type Edge, type Graph, lineage } from "./graph";
import { layOut, NODE, shapeOf } from "./layout";
import { NodeCard } from "./node";
import { MARGIN, useSize, useViewport } from "./viewport";

interface CanvasProps {
  graph: Graph;
  selected: string | null;
  /** Nodes to highlight instead of the lineage of the selected one. */
  highlighted: Set<string> | undefined;
  onSelect: (id: string | null) => void;
}

const ZOOM_STEP = 1.25;
const PAN_STEP = 60;
/** The width of the side panel, which covers the right edge. */
const PANEL = 400;

function Link({ edge, path, isDimmed }: { edge: Edge; path: string | undefined; isDimmed: boolean }): JSX.Element {
  const width = edge.rate > 0 ? Math.min(12, 2 + Math.log10(1 + edge.rate) * 2.4) : 1.5;
  const state = edge.state === "good" && edge.rate === 0 ? "idle" : edge.state;
  return (
    <g class={`edge is-${state}${isDimmed ? " dimmed" : ""}`}>
      <path d={path} class={edge.rate > 0 ? "band" : "still"} stroke-width={width} />
      {edge.rate > 0 && <path d={path} class="moving" />}
    </g>
  );
}

export function Canvas({ graph, selected, highlighted, onSelect }: CanvasProps): JSX.Element {
  const frame = useRef<HTMLDivElement>(null);
  const size = useSize(frame);
  const layout = useMemo(() => layOut(graph, size.width - 2 * MARGIN), [shapeOf(graph), size.width]);
  const { view, pan, zoom, reset, wasDragged } = useViewport(frame, layout, size);
  const [hovered, setHovered] = useState<string>();
  const active = [hovered, selected].find((id) => id && graph.nodes.has(id));
  const lit = highlighted ?? (active ? lineage(graph, active) : undefined);
  const isDimmed = (...ids: string[]): boolean => lit !== undefined && !ids.every((id) => lit.has(id));
  const reveal = (id: string, covered: number): void => {
    const at = layout.nodes.get(id);
    if (!at || size.width === 0) return;
    const shift = (start: number, length: number, room: number): number => Math.max(0, MARGIN / 2 - start) + Math.min(0, room - MARGIN / 2 - start - length * view.scale);
    const [dx, dy] = [shift(view.x + at.x * view.scale, NODE.width, size.width - covered), shift(view.y + at.y * view.scale, NODE.height, size.height)];
    if (dx !== 0 || dy !== 0) pan(dx, dy);
  };
  useLayoutEffect(() => {
    if (selected && size.width > 2 * PANEL) reveal(selected, PANEL);
  }, [selected, size.width]);
  const press = (event: KeyboardEvent): void => {
    const actions: Record<string, (() => void) | undefined> = {
      "+": () => zoom(ZOOM_STEP), "-": () => zoom(1 / ZOOM_STEP), "0": reset,
      ArrowLeft: () => pan(PAN_STEP, 0), ArrowRight: () => pan(-PAN_STEP, 0), ArrowUp: () => pan(0, PAN_STEP), ArrowDown: () => pan(0, -PAN_STEP),
    };
    const action = event.ctrlKey || event.metaKey ? undefined : actions[event.key];
    if (action) event.preventDefault();
    action?.();
  };
  return (
    <div class="canvas-frame">
      <div ref={frame} class="canvas" role="group" aria-label="Topology graph" tabIndex={0} onKeyDown={press} onClick={(event) => !wasDragged() && !(event.target as Element).closest(".node") && onSelect(null)}>
        <div class="canvas-content" style={{ transform: `translate(${view.x}px, ${view.y}px) scale(${view.scale})` }}>
          <svg width={layout.width} height={layout.height} aria-hidden="true">
            {graph.edges.map((edge) => <Link key={edge.id} edge={edge} path={layout.edges.get(edge.id)} isDimmed={isDimmed(edge.from, edge.to)} />)}
          </svg>
          {[...layout.nodes].map(([id, { x, y }]) => {
            const node = graph.nodes.get(id);
            return node && (
              <NodeCard
                key={id}
                node={node}
                isSelected={id === selected}
                isDimmed={isDimmed(id)}
                style={{ left: `${x}px`, top: `${y}px`, width: `${NODE.width}px`, height: `${NODE.height}px` }}
                onClick={(event) => (event.detail === 0 || !wasDragged()) && onSelect(id)}
                onFocus={(event) => event.currentTarget.matches(":focus-visible") && reveal(id, 0)}
                onMouseEnter={() => setHovered(id)}
                onMouseLeave={() => setHovered(undefined)}
              />
            );
          })}
        </div>
      </div>
      <div class="canvas-controls">
        <Button icon="minus" variant="plain" small label="Zoom out" onClick={() => zoom(1 / ZOOM_STEP)} />
        <output aria-label="Zoom">{Math.round(view.scale * 100)}%</output>
        <Button icon="plus" variant="plain" small label="Zoom in" onClick={() => zoom(ZOOM_STEP)} />
        <Button icon="fit" variant="plain" small label="Fit to window" onClick={reset} />
      </div>
    </div>
  );
}
