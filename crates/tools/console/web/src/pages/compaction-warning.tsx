// Says what a switch to compaction destroys, before it is saved.

import type { JSX } from "preact";
import { Notice } from "../ui";

export function CompactionWarning({ name, value }: { name: string; value: string }): JSX.Element | null {
  if (!/^(log\.)?cleanup\.policy$/.test(name.trim()) || !value.includes("compact")) return null;
  return <Notice tone="warn">Compaction deletes all but the latest record of each key. The others cannot be restored from the trash.</Notice>;
}
