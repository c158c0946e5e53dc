// The server's dry run of a change, renewed while the user edits the form.

import { useEffect, useState } from "preact/hooks";
import { send } from "../ui";

const DEBOUNCE_MS = 150;

/** Only the response to the current `request` is returned, however late earlier ones arrive. */
export function usePreview<Preview>(path: string, request: object | undefined): { preview?: Preview; problem?: string } {
  const key = JSON.stringify([path, request]);
  const [state, setState] = useState<{ key: string; preview?: Preview; problem?: string }>();
  useEffect(() => {
    if (!request) return;
    let isCurrent = true;
    const timer = setTimeout(() => {
      send<Preview>("POST", path, { ...request, preview: true }).then(
        (preview) => isCurrent && setState({ key, preview }),
        (error: Error) => isCurrent && setState({ key, problem: error.message }),
      );
    }, DEBOUNCE_MS);
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [path, key]);
  return state && state.key === key ? state : {};
}
