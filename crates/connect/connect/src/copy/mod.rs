//! Database copies: a CDC source and its sink, which are created, shown and deleted together.
//!
//! A copy has no store of its own. [`DatabaseCopy`] reads everything from the connectors' configs, and
//! from the source's record of the tables that were added since.

mod added;
mod address;
mod choose;
mod configs;
mod create;
mod delete;
mod draft;
mod exclusions;
mod follow;
mod format;
mod iceberg;
mod new_tables;
mod plan;
mod relation;
mod removal;
mod rule;
mod states;
mod status;
mod target;
#[cfg(test)]
mod tests;
mod types;

use std::sync::Arc;
use std::time::Duration;

use client_core::{Admin, Cluster};
use connect_client::CopiedTable;
use connector::{Plugin, Settings, Source};
use security::Operation;

pub(crate) use added::{AddedTopics, current_sink, current_source, current_topics};
pub(crate) use draft::CopyRequest;
pub(crate) use relation::{SinkRequest, is_append_only, key_of_topic};
pub(crate) use rule::check_columns;

use crate::Properties;
use crate::api::Caller;
use crate::client_settings::{ClientSettings, Purpose};
use crate::error::ApiError;
use crate::herder::Herder;

/// The setting that has the copy's name in both connectors.
pub(crate) const COPY: &str = "ottla.copy";
/// How long one step may take in a database.
const DATABASE_TIMEOUT: Duration = Duration::from_secs(25);

/// The kind of system at one end of a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum System {
    Postgres,
    MySql,
    MariaDb,
    ClickHouse,
    Iceberg,
    /// Stands for the target of a copy that has none.
    Topics,
}

/// A copy, as the stored configs of its connectors describe it.
pub(crate) struct DatabaseCopy {
    pub(crate) name: String,
    pub(crate) source: Arc<Properties>,
    /// `None` for Iceberg, without a target, and after an interrupted creation or deletion.
    pub(crate) sink: Option<Arc<Properties>>,
}

pub(crate) fn source_name(copy: &str) -> String {
    format!("{copy}.source")
}

pub(crate) fn sink_name(copy: &str) -> String {
    format!("{copy}.sink")
}

impl DatabaseCopy {
    pub(crate) fn find(herder: &Herder, name: &str) -> Option<Self> {
        let copy = Self::stored(herder.worker(), name)?;
        Some(copy.with_added(&added::stored_record(herder.worker(), name)))
    }

    pub(crate) fn all(herder: &Herder) -> Vec<Self> {
        let names = herder.names();
        names.iter().filter_map(|it| Self::find(herder, it.strip_suffix(".source")?)).collect()
    }

    /// The names of the connectors that exist, the source first.
    pub(crate) fn connectors(&self) -> Vec<String> {
        let sink = self.sink.as_ref().map(|_| sink_name(&self.name));
        std::iter::once(source_name(&self.name)).chain(sink).collect()
    }
}

/// The operations on copies, with the permissions of a request's sender.
#[derive(Clone, Copy)]
pub(crate) struct Copies<'a> {
    pub(crate) herder: &'a Herder,
    pub(crate) caller: Option<&'a Caller>,
}

impl<'a> Copies<'a> {
    /// Finds a copy on whose connectors the caller has this permission.
    pub(crate) async fn get(self, name: &str, needed: Operation) -> Result<DatabaseCopy, ApiError> {
        self.require(needed, &source_name(name)).await?;
        let copy = DatabaseCopy::find(self.herder, name);
        let copy = copy.ok_or_else(|| ApiError::new(404, format!("copy {name} does not exist")))?;
        if copy.sink.is_some() {
            self.require(needed, &sink_name(name)).await?;
        }
        Ok(copy)
    }

    async fn require(self, operation: Operation, connector: &str) -> Result<(), ApiError> {
        match self.caller {
            Some(caller) => caller.require(self.herder, operation, connector).await,
            None => Ok(()),
        }
    }

    /// A client with the caller's login.
    pub(crate) fn admin(self) -> Result<Admin, ApiError> {
        if let Some(caller) = self.caller {
            return Ok(Admin::new(&caller.cluster));
        }
        let (worker, purpose) = (self.herder.worker(), Purpose::Administrate);
        let client = ClientSettings { worker: worker.settings(), connector: None, purpose };
        let config = client.cluster("connect-copy");
        let config = config.map_err(|error| ApiError::internal(error.to_string()))?;
        Ok(Admin::new(&Cluster::new(worker.env(), config)))
    }

    /// The plugin of a config, and its settings without placeholders.
    pub(crate) fn resolve(self, config: &Properties) -> Result<(&'a Plugin, Settings), ApiError> {
        let plugin = self.herder.plugin(config).ok_or_else(|| unavailable(config))?;
        let settings = self.herder.worker().resolve(config, plugin);
        Ok((plugin, settings.map_err(|error| ApiError::bad(error.to_string()))?))
    }

    fn source(self, config: &Properties) -> Result<(&'a dyn Source, Settings), ApiError> {
        match self.resolve(config)? {
            (Plugin::Source(source), settings) => Ok((source.as_ref(), settings)),
            (Plugin::Sink(_), _) => Err(unavailable(config)),
        }
    }

    /// Describes all tables of the source database, copied or not.
    async fn source_tables(
        self,
        config: &Properties,
    ) -> Result<Vec<connector::FoundTable>, ApiError> {
        let mut config = config.clone();
        config.shift_remove(configs::TABLES);
        let (source, settings) = self.source(&config)?;
        in_database("source", source.find_tables(&settings)).await
    }
}

fn unavailable(config: &Properties) -> ApiError {
    ApiError::bad(format!("connector {} is not available", setting(config, configs::CLASS)))
}

/// Bounds a step at one end of the copy, and names that end in its error.
async fn in_database<T>(
    end: &str,
    step: impl Future<Output = Result<T, connector::Error>>,
) -> Result<T, ApiError> {
    match tokio::time::timeout(DATABASE_TIMEOUT, step).await {
        Ok(result) => result.map_err(|error| ApiError::bad(format!("{end}: {error}"))),
        Err(_) => Err(ApiError::new(504, format!("{end}: the database did not respond in time"))),
    }
}

fn setting<'a>(config: &'a Properties, name: &str) -> &'a str {
    config.get(name).map_or("", String::as_str)
}
