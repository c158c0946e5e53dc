// Components whose code is loaded when they are first shown.

import type { ComponentChildren, FunctionComponent } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { Waiting } from "../parts";
import { Notice } from "./card";

/** Example: `lazy(async () => (await import("./editor")).Editor)`. */
export function lazy<Props extends object>(load: () => Promise<FunctionComponent<Props>>, placeholder?: ComponentChildren): FunctionComponent<Props> {
  let Loaded: FunctionComponent<Props> | undefined;
  return function Lazy(props: Props) {
    const [state, setState] = useState<"loading" | "loaded" | "failed">("loading");
    useLayoutEffect(() => {
      if (Loaded) return;
      load().then(
        (component) => {
          Loaded = component;
          setState("loaded");
        },
        () => setState("failed"),
      );
    }, []);
    if (Loaded) return <Loaded {...props} />;
    if (state === "loading") return placeholder === undefined ? <Waiting error={undefined} /> : <>{placeholder}</>;
    return (
      <Notice tone="bad">
        This part of the console could not be loaded. <button type="button" class="link" onClick={() => location.reload()}>Reload the page</button>
      </Notice>
    );
  };
}
