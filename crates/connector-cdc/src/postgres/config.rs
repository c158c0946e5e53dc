//! The settings of a PostgreSQL connector, read once.

use std::sync::Arc;
use std::time::Duration;

use connector::{SettingError, Settings};
use env::Env;

use super::address::Address;
use super::catalog::CatalogTable;
use super::form::ColumnFormats;
use super::quote;
use super::settings as s;
use super::source::Source;
use crate::filter::{IncludeExclude, Names};
use crate::options::{Options, SnapshotMode};
use crate::settings as common;

/// Who makes the publication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PublicationMode {
    AllTables,
    Filtered,
    NoTables,
    Disabled,
}

#[derive(Debug)]
pub(crate) struct Config {
    pub(crate) address: Address,
    pub(crate) options: Arc<Options>,
    pub(crate) forms: ColumnFormats,
    pub(crate) source: Source,
    pub(crate) schemas: IncludeExclude,
    pub(crate) slot: String,
    pub(crate) drop_slot: bool,
    pub(crate) failover: bool,
    pub(crate) publication: String,
    pub(crate) publication_mode: PublicationMode,
    pub(crate) via_root: bool,
    /// Tables as `schema.table`, with what follows `REPLICA IDENTITY`.
    pub(crate) identities: Vec<(Names, String)>,
    pub(crate) status_interval: Duration,
    pub(crate) confirms: bool,
    pub(crate) messages: IncludeExclude,
}

impl Config {
    pub(crate) fn read(env: &Env, settings: &Settings) -> Result<Self, SettingError> {
        let options = Options::read(env, settings, "postgresql")?;
        let address = Address::read(env, settings)?;
        let word = |setting| settings.required(setting).map(str::to_ascii_lowercase);
        word(&s::PLUGIN)?;
        if options.snapshot == SnapshotMode::Recovery {
            let reason =
                "cannot be recovery, because the PostgreSQL connector has no schema history";
            return Err(SettingError::new(common::SNAPSHOT_MODE.name, reason));
        }
        Ok(Config {
            source: Source::new(&options.prefix, &address.database),
            address,
            options: Arc::new(options),
            forms: ColumnFormats::read(settings)?,
            schemas: IncludeExclude::read(
                settings,
                &common::SCHEMA_INCLUDE,
                &common::SCHEMA_EXCLUDE,
            )?,
            slot: slot(settings)?,
            drop_slot: settings.boolean(&s::DROP_SLOT)?,
            failover: settings.boolean(&s::FAILOVER)?,
            publication: settings.required(&s::PUBLICATION)?.trim().to_owned(),
            publication_mode: match word(&s::PUBLICATION_MODE)?.as_str() {
                "filtered" => PublicationMode::Filtered,
                "no_tables" => PublicationMode::NoTables,
                "disabled" => PublicationMode::Disabled,
                _ => PublicationMode::AllTables,
            },
            via_root: settings.boolean(&s::VIA_ROOT)?,
            identities: identities(settings)?,
            status_interval: Duration::from_millis(
                settings.integer(&s::STATUS_INTERVAL)?.unsigned_abs(),
            ),
            confirms: word(&s::FLUSH_MODE)? != "manual",
            messages: IncludeExclude::read(settings, &s::MESSAGE_INCLUDE, &s::MESSAGE_EXCLUDE)?,
        })
    }

    /// Whether the changes of a table are wanted.
    pub(crate) fn takes(&self, schema: &str, table: &str) -> bool {
        self.schemas.takes(schema) && self.options.tables.takes(&format!("{schema}.{table}"))
    }

    /// Whether rows of a table are counted there, not in its partitions or its root.
    pub(crate) fn has_rows(&self, table: &CatalogTable) -> bool {
        if self.via_root { !table.is_partition } else { !table.is_partitioned }
    }
}

fn slot(settings: &Settings) -> Result<String, SettingError> {
    let slot = settings.required(&s::SLOT)?.trim();
    let fits = slot.bytes().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == b'_');
    if !fits || slot.len() > 63 {
        let reason =
            format!("is {slot:?}, but may contain only lower-case letters, digits and underscores");
        return Err(SettingError::new(s::SLOT.name, reason));
    }
    Ok(slot.to_owned())
}

/// Reads `schema.table:FULL,schema.other:INDEX name`.
fn identities(settings: &Settings) -> Result<Vec<(Names, String)>, SettingError> {
    let wrong = |reason: String| SettingError::new(s::IDENTITIES.name, reason);
    let rule = |rule: &str| {
        let parts = rule.rsplit_once(':');
        let (table, identity) =
            parts.ok_or_else(|| wrong(format!("is missing a colon in {rule:?}")))?;
        let words: Vec<&str> = identity.split_whitespace().collect();
        let identity = match words.as_slice() {
            [word]
                if ["FULL", "DEFAULT", "NOTHING"].iter().any(|w| w.eq_ignore_ascii_case(word)) =>
            {
                word.to_ascii_uppercase()
            }
            [word, index] if word.eq_ignore_ascii_case("INDEX") => {
                format!("USING INDEX {}", quote::name(index))
            }
            _ => {
                let reason = format!(
                    "contains {identity:?}; valid identities are FULL, DEFAULT, NOTHING and INDEX \
                     name"
                );
                return Err(wrong(reason));
            }
        };
        Ok((Names::new(&[table.trim()]).map_err(wrong)?, identity))
    };
    settings.list(&s::IDENTITIES)?.into_iter().map(rule).collect()
}
