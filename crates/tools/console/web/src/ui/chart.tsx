// Time series charts. uPlot is loaded with the first chart that has data.

import "./chart.css";
import type { JSX } from "preact";
import { useMemo } from "preact/hooks";
import { bytes, count, millis, rate } from "../format";
import { lazy } from "./lazy";
import { latest, type Metrics, type Values } from "./metrics";

export const UNITS = {
  count,
  rate,
  bytes,
  "bytes/s": (value: number): string => `${bytes(value)}/s`,
  ms: millis,
};
export type Unit = keyof typeof UNITS;

export interface Line {
  label: string;
  values: Values;
  /** 1 to 6: `--series-N`. */
  color: number;
  estimated?: string | undefined;
}

const Plot = lazy(async () => (await import("./plot")).Plot, null);
const COLORS = 6;

interface ChartProps {
  title: string;
  unit: Unit;
  metrics: Metrics | undefined;
  /** The label of each series to draw, by its key in `metrics.series`. */
  lines: Record<string, string>;
  /** The color of the first line, 1 to 6. */
  color?: number;
  /** Leaves the latest values out of the legend, where the page shows fresher ones. */
  hideLatest?: boolean;
  /** Shown if the cluster reports none of the series. */
  unavailable?: string;
  height?: number;
}

export function Chart({ title, unit, metrics, lines, color = 1, hideLatest, unavailable = "No data for this time range.", height = 168 }: ChartProps): JSX.Element {
  const drawn = Object.entries(lines).flatMap(([key, label], at): Line[] => {
    const values = metrics?.series[key];
    return values && latest(values) !== undefined ? [{ label, values, color: ((color - 1 + at) % COLORS) + 1, estimated: metrics?.estimated[key] }] : [];
  });
  // Rates begin one sample after sizes and lags do.
  const first = Math.min(...drawn.map(({ values }) => values.findIndex((value) => value !== null)));
  const times = useMemo(() => metrics?.times.slice(first) ?? [], [metrics, first]);
  const isYoung = metrics !== undefined && metrics.times.length > 0 && metrics.times.length < 3;
  return (
    <figure class="card chart" aria-label={title}>
      <figcaption>
        <b>{title}</b>
        {drawn.map((line) => (
          <span key={line.label} class="chart-key" title={line.estimated && `Estimate: ${line.estimated}`}>
            <i class={`series-${line.color}`} />
            {line.label}
            {line.estimated && " (estimate)"}
            {!hideLatest && <b>{UNITS[unit](latest(line.values) ?? 0)}</b>}
          </span>
        ))}
      </figcaption>
      <div class="chart-area" style={{ height: `${height}px` }}>
        {times.length > 1 ? <Plot times={times} lines={drawn.map((line) => ({ ...line, values: line.values.slice(first) }))} unit={unit} /> : <p>{metrics && (isYoung || drawn.length > 0 ? "Collecting the first samples…" : unavailable)}</p>}
      </div>
    </figure>
  );
}

/** A trend without axes, for a table cell. */
export function Sparkline({ values, color = 1 }: { values: Values | undefined; color?: number }): JSX.Element {
  const [width, height] = [64, 20];
  const known = (values ?? []).filter((value) => value !== null);
  const max = Math.max(0, ...known);
  const points = known.map((value, at) => `${((at / (known.length - 1)) * width).toFixed(1)},${(height - 1 - (value / max) * (height - 3)).toFixed(1)}`).join(" ");
  return (
    <svg class={`sparkline series-${color}`} width={width} height={height} aria-hidden="true">
      {known.length > 1 && max > 0 && <><polygon points={`0,${height} ${points} ${width},${height}`} /><polyline points={points} /></>}
    </svg>
  );
}
