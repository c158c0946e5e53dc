//! Decides which tables a run adds to a copy, and how they are named in the target.

use std::collections::{BTreeMap, BTreeSet};

use connector::names::Escaping;
use connector::{Field, FoundTable, Record};

use super::rule::Rule;
use super::{CopiedTable, System, configs, setting};
use crate::Properties;

/// PostgreSQL truncates a longer name.
pub(super) const POSTGRES_NAME_BYTES_MAX: usize = 63;

pub(super) struct Naming<'a> {
    pub(super) topic_prefix: &'a str,
    pub(super) escaping: Escaping,
    pub(super) source: System,
    pub(super) target: System,
    /// The schema, database or namespace of all tables. Without one, each keeps its schema.
    pub(super) container: Option<&'a str>,
}

/// The tables to add, each with a made-up insert, and why others cannot be copied.
#[derive(Default)]
pub(super) struct Additions {
    pub(super) tables: Vec<CopiedTable>,
    pub(super) examples: Vec<Record>,
    pub(super) refused: Vec<Refusal>,
}

/// A table that the rule selects, and that cannot be copied.
#[derive(Debug, thiserror::Error)]
#[error("{table} cannot be copied: {reason}")]
pub(super) struct Refusal {
    pub(super) table: String,
    pub(super) reason: String,
}

impl Refusal {
    pub(super) fn new(table: &str, reason: &str) -> Self {
        Refusal { table: table.to_owned(), reason: reason.to_owned() }
    }

    /// Whether a `*` does not select the table: an administrator's publication leaves it out, or it is an
    /// extension's. The words are the source's.
    pub(super) fn is_withheld(&self) -> bool {
        ["the publication does not include it", "it belongs to an extension"]
            .contains(&&*self.reason)
    }
}

/// The topics and target tables that are in use.
#[derive(Default)]
struct Taken {
    /// Kafka rejects a topic that differs from another only in dots and underscores.
    topics: BTreeSet<String>,
    targets: BTreeSet<String>,
}

impl Taken {
    fn has(&self, table: &CopiedTable) -> bool {
        self.topics.contains(&table.topic.replace('.', "_")) || self.targets.contains(&table.target)
    }

    fn add(&mut self, table: &CopiedTable) {
        self.topics.insert(table.topic.replace('.', "_"));
        self.targets.extend(Some(table.target.clone()).filter(|it| !it.is_empty()));
    }
}

/// Whether a sink's list of tables cannot have this character in a name.
pub(super) fn is_reserved(sign: char) -> bool {
    sign.is_control() || ".,:=${}".contains(sign)
}

impl<'a> Naming<'a> {
    pub(super) fn of(source: &'a Properties, sink: Option<&'a Properties>) -> Self {
        // The config of a new copy into Iceberg has no table yet.
        let target = configs::target_system(source, sink).unwrap_or(System::Iceberg);
        let container = match sink {
            Some(sink) if target == System::ClickHouse => sink.get("database"),
            _ => source.get(configs::SCHEMA),
        };
        Naming {
            topic_prefix: setting(source, "topic.prefix"),
            escaping: configs::escaping(source),
            source: configs::source_system(source),
            target,
            container: container.map(String::as_str),
        }
    }

    pub(super) fn table(&self, source: &str) -> CopiedTable {
        let (schema, table) = source.split_once('.').unwrap_or(("public", source));
        let schema = if self.source == System::Postgres { schema } else { "public" };
        let (container, table) = match self.container {
            Some(container) if schema == "public" => (container.to_owned(), table.to_owned()),
            Some(container) => (container.to_owned(), format!("{schema}_{table}")),
            None => (schema.replace(is_reserved, "_"), table.to_owned()),
        };
        let table = if self.target == System::Iceberg {
            self.escaping.apply(source, &table).replace(|it: char| !it.is_ascii_alphanumeric(), "_")
        } else {
            table.replace(is_reserved, "_")
        };
        CopiedTable {
            source: source.to_owned(),
            topic: self.escaping.topic(self.topic_prefix, source),
            target: if self.target == System::Topics {
                String::new()
            } else {
                format!("{container}.{table}")
            },
        }
    }

    /// Adds the tables that the rule admits.
    pub(super) fn additions(
        &self,
        found: &[FoundTable],
        rule: &Rule,
        copied: &[CopiedTable],
    ) -> Additions {
        let mut taken = Taken::default();
        copied.iter().for_each(|it| taken.add(it));
        let copied: BTreeSet<&str> = copied.iter().map(|it| it.source.as_str()).collect();
        let mut spellings = BTreeMap::<String, usize>::new();
        for table in found {
            *spellings.entry(table.qualified_name().to_lowercase()).or_default() += 1;
        }
        let mut new = Additions::default();
        for found in found {
            let name = found.qualified_name();
            if copied.contains(name.as_str()) || !rule.admits(&name) {
                continue;
            }
            let table = self.table(&name);
            // The connector's include list ignores case.
            let has_twin = spellings.get(&name.to_lowercase()) > Some(&1);
            let reason = match &found.example {
                Err(reason) => reason.0.as_str(),
                Ok(_) if !is_plain(&found.container) || !is_plain(&found.name) => {
                    "its name has a dot, comma, backslash or control character, or a space at an end"
                }
                Ok(_) if rule.doubts(&name) => {
                    "it is new since a part of the binlog that could not be read, so it may be a \
                     renamed table with excluded data; if it is not, name it with --table"
                }
                Ok(_) if has_twin => "another table's name differs only in case",
                Ok(_) if taken.has(&table) => "another table has the same topic or target table",
                Ok(_) if self.is_too_long(&table) => "its name in the target would be too long",
                Ok(example) if self.has_reserved_column(example) => {
                    "ClickHouse needs the name of its column _version; rename or exclude the column"
                }
                Ok(example) => {
                    taken.add(&table);
                    new.tables.push(table);
                    new.examples.push(example.clone());
                    continue;
                }
            };
            new.refused.push(Refusal::new(&name, reason));
        }
        new
    }

    fn has_reserved_column(&self, example: &Record) -> bool {
        self.target == System::ClickHouse
            && columns(example).iter().any(|it| &*it.name == "_version")
    }

    fn is_too_long(&self, table: &CopiedTable) -> bool {
        self.target == System::Postgres
            && table.target.split('.').any(|it| it.len() > POSTGRES_NAME_BYTES_MAX)
    }
}

pub(super) fn columns(example: &Record) -> &[Field] {
    let after = example.value.schema.as_ref().and_then(|it| it.field("after"));
    after.map(|it| it.1.schema.fields()).unwrap_or_default()
}

fn is_plain(name: &str) -> bool {
    name == name.trim() && !name.contains(|it: char| it.is_control() || ".,\\".contains(it))
}
