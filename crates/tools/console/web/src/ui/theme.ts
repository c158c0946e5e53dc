// The light and dark themes. The system's preference applies until the user chooses the other one.

import { useLayoutEffect, useState } from "preact/hooks";

export type Theme = "light" | "dark";

const KEY = "ottla.theme";
const CHANGED = "theme-changed";
const prefersDark = matchMedia("(prefers-color-scheme: dark)");
const system = (): Theme => (prefersDark.matches ? "dark" : "light");
const current = (): Theme => (document.documentElement.dataset.theme as Theme | undefined) ?? system();

export function restoreTheme(): void {
  try {
    const stored = localStorage.getItem(KEY);
    if (stored === "light" || stored === "dark") document.documentElement.dataset.theme = stored;
  } catch {
    // Storage is disabled: the system's preference applies.
  }
}

export function toggleTheme(): void {
  const theme = current() === "dark" ? "light" : "dark";
  const followsSystem = theme === system();
  if (followsSystem) delete document.documentElement.dataset.theme;
  else document.documentElement.dataset.theme = theme;
  dispatchEvent(new Event(CHANGED));
  try {
    if (followsSystem) localStorage.removeItem(KEY);
    else localStorage.setItem(KEY, theme);
  } catch {
    // Storage is disabled: the choice lasts until the page is reloaded.
  }
}

export function useTheme(): Theme {
  const [theme, setTheme] = useState(current);
  useLayoutEffect(() => {
    const update = (): void => setTheme(current());
    addEventListener(CHANGED, update);
    prefersDark.addEventListener("change", update);
    return () => {
      removeEventListener(CHANGED, update);
      prefersDark.removeEventListener("change", update);
    };
  }, []);
  return theme;
}
