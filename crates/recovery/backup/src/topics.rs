//! The topics that services keep their state in, which need more care than others.

pub(crate) const GROUPS: &str = "__consumer_offsets";
pub(crate) const TRANSACTIONS: &str = "__transaction_state";
pub(crate) const SCHEMAS: &str = "_schemas";
const ALERTS: &str = "_ottla_alerts";

/// Whether it only makes sense in its own cluster. Group offsets are backed up by request.
pub(crate) fn is_left_out(name: &str) -> bool {
    matches!(
        name,
        GROUPS
            | TRANSACTIONS
            | "__share_group_state"
            | "__remote_log_metadata"
            | "_ottla_mirrors"
            | "_ottla_schema_requests"
    ) || name.starts_with("_ottla_amqp_inbox_")
}

/// Whether it defines connectors, queries or notifications. Such a topic holds passwords, and its
/// service begins to work as soon as it is restored.
pub(crate) fn is_secret(name: &str) -> bool {
    is_of_connect(name, "config")
        || name.ends_with("_command_topic")
        || matches!(name, ALERTS | "_ottla_schema_exporters")
}

/// Whether a new cluster's own services may write to it before a restore. They only replay it, so
/// its records can follow theirs, at other offsets.
pub(crate) fn is_appendable(name: &str) -> bool {
    matches!(name, SCHEMAS | ALERTS)
}

/// When a cut reads the end offset. A source offset must not be ahead of its records, and a record
/// not ahead of its schema.
pub(crate) fn cut_order(name: &str) -> u8 {
    match name {
        SCHEMAS => 2,
        _ if is_of_connect(name, "offset") => 0,
        _ => 1,
    }
}

/// Workers can name their topics freely; these are the usual names.
fn is_of_connect(name: &str, kind: &str) -> bool {
    (name.contains("connect") || name.starts_with("mm2-")) && name.contains(kind)
}
