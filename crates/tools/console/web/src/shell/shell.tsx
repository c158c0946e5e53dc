// The frame around every page: navigation, header and overlays.

import "./shell.css";
import { Fragment, type JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { type Entry, examplesOf, Icon, lazy, Notice, type Overview, OverviewContext, Toasts, useAddress, useData, useOverview } from "../ui";
import { Header } from "./header";
import { Shortcuts, useKeys } from "./keys";
import { PAGES } from "./pages";
import { Palette } from "./palette";
import { Page } from "./routes";

const ChatPanel = lazy(async () => (await import("../pages/chat")).ChatPanel, null);

const POLL_MS = 2000;

/** The page on which each kind of problem is fixed. */
const pageOf = (entry: Entry): string | undefined => /^\/\w*/.exec(examplesOf(entry)[0]?.link ?? "")?.[0];

function Sidebar({ isOpen, onClose, onShortcuts }: { isOpen: boolean; onClose: () => void; onShortcuts: () => void }): JSX.Element {
  const [section = ""] = useAddress().path;
  const current = section === "topology" ? "/flow" : `/${section}`;
  const problems = useOverview().data?.problems ?? [];
  return (
    <>
      <nav class={isOpen ? "sidebar open" : "sidebar"} aria-label="Pages" onClick={onClose} onKeyDown={(event) => event.key === "Escape" && onClose()}>
        <a class="brand" href="/"><img src="/icon.svg" alt="" width="26" height="26" />Ottla</a>
        {PAGES.map(({ name, to, icon, section }) => {
          const own = problems.filter((problem) => pageOf(problem) === to);
          return (
            <Fragment key={to}>
              {section && <span class="sidebar-section">{section}</span>}
              <a href={to} aria-current={to === current ? "page" : undefined}>
                <Icon name={icon} size={17} />{name}
                {own.length > 0 && <i class={own.some(({ level }) => level === "error") ? "dot error" : "dot"} title={own.map(({ title }) => title).join("\n")} aria-hidden="true" />}
              </a>
            </Fragment>
          );
        })}
        <button type="button" class="wide" onClick={onShortcuts}><Icon name="keyboard" size={17} />Shortcuts</button>
      </nav>
      {isOpen && <div class="scrim" onClick={onClose} />}
    </>
  );
}

export function Shell(): JSX.Element {
  const overview = useData<Overview>("overview?fold=true", POLL_MS);
  const [overlay, setOverlay] = useState<"palette" | "shortcuts" | "navigation">();
  const [isChatOpen, setChatOpen] = useState(false);
  const close = (): void => setOverlay(undefined);
  useKeys(setOverlay);
  // Chunks keep their names across versions, so those loaded after an upgrade may not fit this page.
  const firstVersion = useRef<string | null | undefined>(undefined);
  const version = overview.data?.version;
  firstVersion.current ??= version;
  const isOutdated = Boolean(version) && version !== firstVersion.current;
  useLayoutEffect(() => {
    if (overlay === "navigation") document.querySelector<HTMLElement>(".sidebar [aria-current]")?.focus();
  }, [overlay]);
  return (
    <OverviewContext.Provider value={overview}>
      <a class="skip" href="#main" target="_self">Skip to content</a>
      <Sidebar isOpen={overlay === "navigation"} onClose={() => overlay === "navigation" && close()} onShortcuts={() => setOverlay("shortcuts")} />
      <Header onMenu={() => setOverlay("navigation")} onSearch={() => setOverlay("palette")} onChat={() => setChatOpen(!isChatOpen)} />
      <main id="main" tabIndex={-1}>
        {isOutdated && <Notice>The cluster now runs Ottla {version}. <a href={location.href} target="_self">Reload the console</a></Notice>}
        <Page />
      </main>
      {isChatOpen && <ChatPanel onClose={() => setChatOpen(false)} />}
      {overlay === "palette" && <Palette onClose={close} />}
      {overlay === "shortcuts" && <Shortcuts onClose={close} />}
      <Toasts />
    </OverviewContext.Provider>
  );
}
