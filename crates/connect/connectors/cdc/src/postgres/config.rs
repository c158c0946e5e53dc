//! The settings of a PostgreSQL connector, read once.

use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::digest;
use connector::{SettingError, Settings};
use env::Env;

use super::address::Address;
use super::catalog::ReplicaIdentity;
use super::form::ColumnFormats;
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

/// What happens if the slot is ahead of the stored offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OffsetMismatch {
    Fail,
    /// Fails if the offset says how far the slot may be.
    FailIfKnown,
    Resume,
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
    /// Whether the config gives the mode. The default leaves somebody else's publication as it is.
    pub(crate) is_mode_given: bool,
    /// Whether a transform turns inserts into messages, and drops all other changes.
    pub(crate) has_outbox: bool,
    pub(crate) via_root: bool,
    pub(crate) identities: Vec<(Names, ReplicaIdentity)>,
    /// A hash of the settings that select tables.
    pub(crate) table_filter: u32,
    pub(crate) mismatch: OffsetMismatch,
    /// The option `origin` of pgoutput.
    pub(crate) origin: Option<String>,
    /// The time limit in milliseconds, if a snapshot locks its tables.
    pub(crate) snapshot_lock: Option<i64>,
    pub(crate) status_interval: Duration,
    pub(crate) flush_delay: Duration,
    pub(crate) confirms: bool,
    pub(crate) messages: IncludeExclude,
}

impl Config {
    pub(crate) fn read(env: &Env, settings: &Settings) -> Result<Self, SettingError> {
        let options = Options::read(env, settings, "postgresql")?;
        let duration =
            |setting| settings.integer(setting).map(|ms| Duration::from_millis(ms.unsigned_abs()));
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
            forms: ColumnFormats::read(settings, Arc::clone(&options.placeholder))?,
            options: Arc::new(options),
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
            is_mode_given: settings.given(s::PUBLICATION_MODE.name).is_some(),
            has_outbox: crate::converge::has_outbox(settings),
            via_root: settings.boolean(&s::VIA_ROOT)?,
            identities: identities(settings)?,
            status_interval: duration(&s::STATUS_INTERVAL)?,
            flush_delay: match settings.text(&s::FLUSH_DELAY)? {
                Some(_) => duration(&s::FLUSH_DELAY)?,
                None => duration(&s::STATUS_INTERVAL)?,
            },
            confirms: match settings.given(s::FLUSH_MODE.name) {
                Some(_) => word(&s::FLUSH_MODE)? != "manual",
                None => settings.boolean(&s::FLUSH_SOURCE)?,
            },
            table_filter: table_filter(settings),
            mismatch: match settings.text(&s::OFFSET_MISMATCH)? {
                None => OffsetMismatch::FailIfKnown,
                Some(word) if word.eq_ignore_ascii_case("trust_offset") => OffsetMismatch::Fail,
                Some(_) => OffsetMismatch::Resume,
            },
            origin: settings.text(&s::STREAM_PARAMS)?.and_then(|params| {
                params.split_once('=').map(|(_, origin)| origin.to_ascii_lowercase())
            }),
            snapshot_lock: (word(&s::LOCKING)? == "shared")
                .then_some(settings.integer(&s::LOCK_TIMEOUT)?),
            messages: IncludeExclude::read(settings, &s::MESSAGE_INCLUDE, &s::MESSAGE_EXCLUDE)?,
        })
    }

    /// Whether the changes of a table are wanted.
    pub(crate) fn takes(&self, schema: &str, table: &str) -> Result<bool, SettingError> {
        let (options, name) = (&self.options, format!("{schema}.{table}"));
        Ok(self.schemas.takes(schema)?
            && (options.tables.takes(&name)? || options.added.contains(&name)))
    }
}

fn table_filter(settings: &Settings) -> u32 {
    let lists = [
        common::SCHEMA_INCLUDE,
        common::SCHEMA_EXCLUDE,
        common::TABLE_INCLUDE,
        common::TABLE_EXCLUDE,
    ];
    let lists = lists.map(|list| settings.given(list.name).unwrap_or_default()).join("\0");
    let hash = digest::digest(&digest::SHA256, lists.as_bytes());
    hash.as_ref().first_chunk().copied().map_or(0, u32::from_be_bytes)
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
fn identities(settings: &Settings) -> Result<Vec<(Names, ReplicaIdentity)>, SettingError> {
    let wrong = |reason: String| SettingError::new(s::IDENTITIES.name, reason);
    let rule = |rule: &str| {
        let parts = rule.rsplit_once(':');
        let (table, identity) =
            parts.ok_or_else(|| wrong(format!("is missing a colon in {rule:?}")))?;
        let words: Vec<&str> = identity.split_whitespace().collect();
        let identity = match words.as_slice() {
            [word] if word.eq_ignore_ascii_case("FULL") => ReplicaIdentity::Full,
            [word] if word.eq_ignore_ascii_case("DEFAULT") => ReplicaIdentity::Default,
            [word] if word.eq_ignore_ascii_case("NOTHING") => ReplicaIdentity::Nothing,
            [word, index] if word.eq_ignore_ascii_case("INDEX") => {
                ReplicaIdentity::Index((*index).to_owned())
            }
            _ => {
                let reason = format!(
                    "contains {identity:?}; valid identities are FULL, DEFAULT, NOTHING and INDEX \
                     name"
                );
                return Err(wrong(reason));
            }
        };
        Ok((Names::new(s::IDENTITIES.name, &[table.trim()])?, identity))
    };
    settings.list(&s::IDENTITIES)?.into_iter().map(rule).collect()
}
