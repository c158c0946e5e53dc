// Panning and zooming with mouse, touch and keyboard.

import type { RefObject } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Point } from "./layout";

export interface View extends Point {
  scale: number;
}

export interface Size {
  width: number;
  height: number;
}

export const MARGIN = 28;
const SCALE = { min: 0.2, max: 2 };
/** A graph is not shrunk further to fit its height; it starts at its top instead. */
const READABLE = 0.72;
const DRAG_MIN = 4;

export function useSize(element: RefObject<HTMLElement | null>): Size {
  const [size, setSize] = useState({ width: 0, height: 0 });
  useLayoutEffect(() => {
    const target = element.current;
    if (!target) return;
    const measure = (): void => setSize({ width: target.clientWidth, height: target.clientHeight });
    measure();
    const observer = new ResizeObserver(measure);
    observer.observe(target);
    return () => observer.disconnect();
  }, []);
  return size;
}

function fit(content: Size, frame: Size): View {
  const byWidth = (frame.width - 2 * MARGIN) / content.width;
  const byHeight = (frame.height - 2 * MARGIN) / content.height;
  const scale = Math.max(SCALE.min, Math.min(1, byWidth, Math.max(byHeight, READABLE)));
  return { scale, x: (frame.width - content.width * scale) / 2, y: Math.max(MARGIN, (frame.height - content.height * scale) / 2) };
}

function zoomed(view: View, factor: number, at: Point): View {
  const scale = Math.min(SCALE.max, Math.max(SCALE.min, view.scale * factor));
  return { scale, x: at.x - ((at.x - view.x) * scale) / view.scale, y: at.y - ((at.y - view.y) * scale) / view.scale };
}

export interface Viewport {
  view: View;
  pan: (dx: number, dy: number) => void;
  zoom: (factor: number) => void;
  reset: () => void;
  /** Whether the click that follows ends a drag. */
  wasDragged: () => boolean;
}

/** The view fits the content until the user moves it. */
export function useViewport(element: RefObject<HTMLElement | null>, content: Size, frame: Size): Viewport {
  const [moved, setMoved] = useState<View>();
  const fitted = useRef<View>({ x: 0, y: 0, scale: 1 });
  fitted.current = fit(content, frame);
  const dragged = useRef(false);
  const change = (by: (view: View) => View): void => setMoved((view) => by(view ?? fitted.current));
  const pan = (dx: number, dy: number): void => change((view) => ({ ...view, x: view.x + dx, y: view.y + dy }));
  useLayoutEffect(() => {
    const target = element.current;
    if (!target) return;
    const stop = new AbortController();
    const { signal } = stop;
    const pointers = new Map<number, Point>();
    const position = ({ clientX, clientY }: MouseEvent): Point => {
      const { left, top } = target.getBoundingClientRect();
      return { x: clientX - left, y: clientY - top };
    };
    const move = (event: PointerEvent): void => {
      const [before, now] = [pointers.get(event.pointerId), position(event)];
      if (!before || (!dragged.current && Math.hypot(now.x - before.x, now.y - before.y) < DRAG_MIN)) return;
      dragged.current = true;
      pointers.set(event.pointerId, now);
      const other = [...pointers].find(([id]) => id !== event.pointerId)?.[1];
      const distance = (point: Point): number => Math.max(1, Math.hypot(point.x - (other?.x ?? 0), point.y - (other?.y ?? 0)));
      if (other) change((view) => zoomed(view, distance(now) / distance(before), other));
      else pan(now.x - before.x, now.y - before.y);
    };
    const press = (event: PointerEvent): void => {
      dragged.current = false;
      if (event.button === 0) pointers.set(event.pointerId, position(event));
    };
    const wheel = (event: WheelEvent): void => {
      event.preventDefault();
      // Browsers report a pinch on a touchpad as a wheel event with Ctrl.
      if (event.ctrlKey || event.metaKey) change((view) => zoomed(view, Math.exp(-Math.max(-30, Math.min(30, event.deltaY)) / 120), position(event)));
      else pan(-event.deltaX, -event.deltaY);
    };
    target.addEventListener("pointerdown", press, { signal });
    target.addEventListener("wheel", wheel, { signal, passive: false });
    addEventListener("pointermove", move, { signal });
    for (const type of ["pointerup", "pointercancel"] as const) addEventListener(type, (event) => pointers.delete(event.pointerId), { signal });
    return () => stop.abort();
  }, []);
  return {
    view: moved ?? fitted.current,
    pan,
    zoom: (factor) => change((view) => zoomed(view, factor, { x: frame.width / 2, y: frame.height / 2 })),
    reset: () => setMoved(undefined),
    wasDragged: () => dragged.current,
  };
}
