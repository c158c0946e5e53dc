// The meaning of config values that are given in milliseconds or bytes.

const TIMES: [number, string, string][] = [[86_400_000, "day", "days"], [3_600_000, "hour", "hours"], [60_000, "min", "min"], [1_000, "s", "s"]];
const SIZES: [number, string, string][] = [[2 ** 40, "TiB", "TiB"], [2 ** 30, "GiB", "GiB"], [2 ** 20, "MiB", "MiB"], [2 ** 10, "KiB", "KiB"]];

/** `7 days` for retention.ms=604800000; undefined where the number is clear by itself. */
export function meaning(name: string, value: string | null | undefined): string | undefined {
  const units = name.endsWith(".ms") ? TIMES : name.endsWith(".bytes") ? SIZES : [];
  const number = Number(value);
  if (!value || units.length === 0 || !Number.isFinite(number)) return undefined;
  if (number > Number.MAX_SAFE_INTEGER || (number === -1 && /^(log\.)?retention\./.test(name))) return "unlimited";
  const unit = units.find(([size]) => number >= size);
  if (!unit) return undefined;
  const amount = number / unit[0];
  return `${Number.isInteger(amount) ? amount : amount.toFixed(1)} ${amount === 1 ? unit[1] : unit[2]}`;
}

/** Common values of retention.ms. */
export const RETENTIONS = ["3600000", "21600000", "86400000", "259200000", "604800000", "2592000000", "31536000000", "-1"];

/** The topic configs that people change most, in the order in which they are listed. */
export const COMMON_TOPIC_CONFIGS = ["cleanup.policy", "retention.ms", "retention.bytes", "min.insync.replicas", "max.message.bytes", "compression.type", "segment.ms", "segment.bytes", "message.timestamp.type", "delete.retention.ms", "min.compaction.lag.ms"];

/** Values that an editor offers. */
export const SUGGESTIONS: Record<string, string[] | undefined> = {
  "cleanup.policy": ["delete", "compact", "compact,delete"],
  "compression.type": ["producer", "zstd", "lz4", "snappy", "gzip", "uncompressed"],
  "message.timestamp.type": ["CreateTime", "LogAppendTime"],
  "retention.ms": RETENTIONS,
  "retention.bytes": ["1073741824", "10737418240", "107374182400", "-1"],
};
