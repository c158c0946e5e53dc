// Draws a chart's lines with uPlot, and the values under the pointer.

import "uplot/dist/uPlot.min.css";
import type { JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { type Line, time, type Unit, UNITS, useTheme } from ".";

/** Canvas cannot resolve `light-dark()`, so an element does. */
function resolve(host: HTMLElement, token: string, alpha = 1): string {
  host.style.color = `var(${token})`;
  const [red, green, blue] = getComputedStyle(host).color.match(/[\d.]+/g) ?? [];
  host.style.color = "";
  return `rgba(${red}, ${green}, ${blue}, ${alpha})`;
}

const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

function axisLabel(unit: Unit, value: number): string {
  if (value === 0) return "0";
  if (unit === "count" || unit === "rate") return compact.format(value) + (unit === "rate" ? "/s" : "");
  return UNITS[unit](value).replace(/\.0+ /, " ");
}

function options(host: HTMLElement, lines: Line[], unit: Unit, onHover: (index: number | undefined, left: number) => void): uPlot.Options {
  const axis = { stroke: resolve(host, "--quiet"), font: `11px ${getComputedStyle(host).fontFamily}`, ticks: { show: false } };
  const fill = ({ color }: Line): uPlot.Series.Fill => {
    const [top, bottom] = [resolve(host, `--series-${color}`, lines.length > 2 ? 0 : 0.2), resolve(host, `--series-${color}`, 0)];
    return ({ ctx, bbox }) => {
      const gradient = ctx.createLinearGradient(0, bbox.top, 0, bbox.top + bbox.height);
      gradient.addColorStop(0, top);
      gradient.addColorStop(1, bottom);
      return gradient;
    };
  };
  const isWhole = unit === "count" || unit.startsWith("bytes");
  const steps = [-2, -1, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15].filter((power) => power >= 0 || !isWhole).flatMap((power) => [1, 2, 5].map((step) => Number(`${step}e${power}`)));
  return {
    width: host.clientWidth,
    height: host.clientHeight,
    ms: 1,
    padding: [10, 18, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, points: { size: 7 }, sync: { key: "charts" } },
    scales: { y: { range: (_plot, _min, max) => [0, max > 0 ? max * 1.12 : 1] } },
    axes: [
      { ...axis, size: 28, space: 68, grid: { show: false }, values: (_plot, splits, _axis, _space, step) => splits.map((at) => time(at).slice(11, step < 60_000 ? 19 : 16)) },
      { ...axis, size: unit === "bytes/s" ? 76 : 62, space: 24, incrs: steps, grid: { stroke: resolve(host, "--line"), width: 1 }, values: (_plot, splits) => splits.map((value) => axisLabel(unit, value)) },
    ],
    series: [{}, ...lines.map((line) => ({ stroke: resolve(host, `--series-${line.color}`), fill: fill(line), width: 1.6, dash: line.estimated ? [5, 3] : undefined, points: { show: false } }))],
    hooks: { setCursor: [({ cursor, over }) => onHover(host.matches(":hover") ? (cursor.idx ?? undefined) : undefined, (cursor.left ?? 0) + over.offsetLeft)] },
  };
}

export function Plot({ times, lines, unit }: { times: number[]; lines: Line[]; unit: Unit }): JSX.Element {
  const host = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const [hover, setHover] = useState<{ index: number; left: number }>();
  const theme = useTheme();
  const data: uPlot.AlignedData = [times, ...lines.map(({ values }) => values)];
  const shape = lines.map(({ label, color, estimated }) => `${label} ${color} ${estimated}`).join();
  useLayoutEffect(() => {
    const element = host.current;
    if (!element) return;
    const created = new uPlot(options(element, lines, unit, (index, left) => setHover(index === undefined ? undefined : { index, left })), data, element);
    plot.current = created;
    const observer = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height: element.clientHeight }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [theme, shape, unit]);
  useLayoutEffect(() => plot.current?.setData(data), [times]);
  const at = hover && times[hover.index];
  const isOnRight = hover !== undefined && hover.left > (host.current?.clientWidth ?? 0) / 2;
  const summary = lines.map(({ label, values }) => `${label}: at most ${UNITS[unit](Math.max(0, ...values.map((value) => value ?? 0)))}`).join("; ");
  return (
    <>
      <div ref={host} class="plot" role="img" aria-label={`From ${time(times[0] ?? 0).slice(0, 19)} to ${time(times.at(-1) ?? 0).slice(0, 19)}. ${summary}`} />
      {hover && at !== undefined && (
        <div class={isOnRight ? "chart-tooltip flipped" : "chart-tooltip"} style={{ left: `${hover.left}px` }}>
          <time>{time(at).slice(0, 19)}</time>
          {lines.map(({ label, color, values }) => {
            const value = values[hover.index];
            return <span key={label} class="chart-key"><i class={`series-${color}`} />{label}<b>{value === null || value === undefined ? "–" : UNITS[unit](value)}</b></span>;
          })}
        </div>
      )}
    </>
  );
}
