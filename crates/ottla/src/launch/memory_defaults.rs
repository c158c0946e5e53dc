//! Lowers the memory defaults of a node's services in a small container.

use config::{Origin, StaticConfig};
use env::Env;

/// The settings, with their defaults for a process that has ample memory.
const BUDGETS: [(&str, usize); 5] = [
    ("amqp.temporary.max.bytes", 256 << 20),
    ("iceberg.memory.bytes", 256 << 20),
    ("ksql.query.transient.state.max.bytes", 256 << 20),
    ("ksql.streams.state.memory.max.bytes", 128 << 20),
    ("sql.table.index.max.bytes", 256 << 20),
];

pub(crate) fn apply(env: &Env, settings: &mut StaticConfig) {
    if let percent @ ..100 = env.memory_budget(100) {
        let mib = env.memory() >> 20;
        tracing::info!(
            "memory is limited to {mib} MiB: buffers default to {percent}% of their usual size"
        );
        lower(settings, |bytes| env.memory_budget(bytes));
    }
}

fn lower(settings: &mut StaticConfig, budget: impl Fn(usize) -> usize) {
    for (name, bytes) in BUDGETS {
        if settings.get(name).is_none() {
            settings.set(name, budget(bytes).to_string(), Origin::BuiltIn);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chosen_size_stays() {
        let mut settings = StaticConfig::new();
        settings.set(BUDGETS[0].0, "7", Origin::CommandLine);
        lower(&mut settings, |bytes| bytes >> 20);
        assert_eq!(
            BUDGETS.map(|(name, _)| settings.get(name).unwrap()),
            ["7", "256", "256", "128", "256"]
        );
    }
}
