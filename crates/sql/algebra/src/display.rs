//! Prints a plan as an indented tree, for tests and debugging.

use std::fmt::{self, Display, Formatter};

use crate::Rel;

impl Display for Rel {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let mut pending = vec![(self, 0)];
        while let Some((rel, indent)) = pending.pop() {
            let scalars: Vec<_> = rel.scalars().iter().map(ToString::to_string).collect();
            writeln!(out, "{:indent$}{} [{}]", "", label(rel), scalars.join(", "))?;
            pending.extend(rel.inputs().into_iter().rev().map(|input| (input, indent + 2)));
        }
        Ok(())
    }
}

pub(crate) fn label(rel: &Rel) -> String {
    let name = match rel {
        Rel::Scan(scan) => return format!("{}{:?}", scan.relation.name, scan.columns),
        Rel::Join(join) if join.keys.is_empty() => return format!("Keyless{:?}", join.kind),
        Rel::Join(join) => return format!("{:?}", join.kind),
        Rel::Values { .. } => "Values",
        Rel::Filter { .. } => "Filter",
        Rel::Project { .. } => "Project",
        Rel::FlatMap { .. } => "FlatMap",
        Rel::TemporalJoin { .. } => "TemporalJoin",
        Rel::Aggregate { .. } => "Aggregate",
        Rel::Union(_) => "Union",
        Rel::TopN { .. } => "TopN",
        Rel::Window { .. } => "Window",
        Rel::Session { .. } => "Session",
        Rel::Apply { .. } => "Apply",
        Rel::With { .. } => "With",
        Rel::Shared { .. } => "Shared",
    };
    name.to_owned()
}
