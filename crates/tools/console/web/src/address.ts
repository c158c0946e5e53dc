// The address of the page holds its whole state, so that every view can be sent to somebody.

import { options } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";

export interface Address {
  /** The path in segments, decoded. */
  path: string[];
  query: URLSearchParams;
}

const CHANGED = "address-changed";

/** The path of a reverse proxy, without a final slash. All other paths in the code leave it out. */
const BASE = new URL(".", import.meta.url).pathname.slice(0, -1);

export const urlOf = (path: string): string => location.origin + BASE + path;
export const currentPath = (): string => location.pathname.slice(BASE.length);

/** Adds the proxy's path to every link and image that is rendered. */
export function linkBelowBase(): void {
  // The icon's URL is relative to the first address only.
  document.querySelector("link[rel=icon]")?.setAttribute("href", urlOf("/icon.svg"));
  if (BASE === "") return;
  const next = options.vnode;
  options.vnode = (vnode): void => {
    if (vnode.type === "a" || vnode.type === "img") {
      const props: Record<string, unknown> = vnode.props;
      const name = vnode.type === "a" ? "href" : "src";
      const path = props[name];
      if (typeof path === "string" && path.startsWith("/")) props[name] = urlOf(path);
    }
    next?.(vnode);
  };
}

function read(): Address {
  const segments = currentPath().split("/").filter((segment) => segment !== "");
  const path = segments.map((segment) => {
    try {
      return decodeURIComponent(segment);
    } catch {
      return segment;
    }
  });
  return { path, query: new URLSearchParams(location.search) };
}

export function useAddress(): Address {
  const [address, setAddress] = useState(read);
  // A plain effect runs only after the browser paints, and would miss a change before that.
  useLayoutEffect(() => {
    const update = () => setAddress(read());
    addEventListener("popstate", update);
    addEventListener(CHANGED, update);
    return () => {
      removeEventListener("popstate", update);
      removeEventListener(CHANGED, update);
    };
  }, []);
  return address;
}

export function go(to: string, replace = false) {
  if (replace) history.replaceState(null, "", BASE + to);
  else history.pushState(null, "", BASE + to);
  dispatchEvent(new Event(CHANGED));
  if (!replace) scrollTo(0, 0);
}

/** Changes values after the question mark; an empty one goes. */
export function setQuery(changes: Record<string, string | null>, replace = true) {
  const query = new URLSearchParams(location.search);
  for (const [name, value] of Object.entries(changes)) {
    if (value === null || value === "") query.delete(name);
    else query.set(name, value);
  }
  const text = query.toString();
  go(currentPath() + (text === "" ? "" : `?${text}`), replace);
}

/** A path of these segments. Browsers drop `.` and `..`, so those are encoded twice. */
export function to(...segments: (string | number)[]): string {
  return `/${segments.map((segment) => encodeURIComponent(segment).replace(/^\.\.?$/, (dots) => "%252E".repeat(dots.length))).join("/")}`;
}

/** Lets links change the address without loading the page again. */
export function followLinks() {
  document.addEventListener("click", (event) => {
    const link = (event.target as Element | null)?.closest?.("a");
    const isPlain = event.button === 0 && !event.metaKey && !event.ctrlKey && !event.shiftKey && !event.altKey;
    if (!link || !isPlain || link.target || link.hasAttribute("download")) return;
    const url = new URL(link.href, location.href);
    if (url.origin !== location.origin || !url.pathname.startsWith(`${BASE}/`) || url.pathname.startsWith(`${BASE}/api/`)) return;
    event.preventDefault();
    go(url.pathname.slice(BASE.length) + url.search);
  });
}
