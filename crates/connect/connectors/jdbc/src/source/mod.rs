//! Brings rows of tables into topics: asks for new ones again and again.

mod form;
mod horizon;
mod origin;
mod position;
mod reading;
mod selection;
mod server_zone;
mod settings;
mod tables;
mod task;
mod uncommitted;

use std::time::Duration;

use async_trait::async_trait;
use connector::{
    Connector, Description, Effects, Error, Report, SettingError, Settings, Source, SourceOffsets,
    SourceTask,
};
use env::Env;

pub(crate) use form::{ColumnFormat, ResultColumn};
pub(crate) use reading::{Part, PartSender, Query, Reader};

use crate::check::{check_server, validate_connection};
use settings::{ALL, INCLUDE, SourceConfig};
use tables::tables;
use task::Task;

/// How long a test waits for rows to show.
const SAMPLES_TIME: Duration = Duration::from_secs(3);
const SAMPLES: usize = 3;
/// The first poll may have to wait for a transaction.
const SAMPLES_INTERVAL_MS: u64 = 250;

const DESCRIPTION: Description = Description {
    class: "io.confluent.connect.jdbc.JdbcSourceConnector",
    aliases: &["io.aiven.connect.jdbc.JdbcSourceConnector"],
    title: "JDBC source (Confluent, Aiven)",
    summary: "Polls PostgreSQL, MySQL, MariaDB or SQLite for new rows, and writes them to one \
              topic per table.",
    example: &[
        ("connection.url", "jdbc:postgresql://localhost:5432/shop"),
        ("connection.user", "reader"),
        ("connection.password", "secret"),
        ("table.whitelist", "orders"),
        ("mode", "timestamp+incrementing"),
        ("timestamp.column.name", "changed_at"),
        ("incrementing.column.name", "id"),
        ("topic.prefix", "shop-"),
    ],
    tested_with: crate::TESTED_WITH,
    settings: ALL,
    compat: crate::compat::SOURCE,
    effects: Effects::on(&[("connection.url", "database")]),
    ..Description::DEFAULT
};

pub(crate) struct JdbcSource {
    pub(crate) env: Env,
}

#[async_trait]
impl Connector for JdbcSource {
    fn description(&self) -> &Description {
        &DESCRIPTION
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        SourceConfig::read(settings).err().into_iter().collect()
    }

    async fn validate_connection(&self, settings: &Settings) -> Vec<SettingError> {
        match SourceConfig::read(settings) {
            Ok(config) => {
                validate_connection(&self.env, settings, &config.address, &config.zone).await
            }
            Err(_) => Vec::new(),
        }
    }

    /// Shares out the tables that are named. One task reads all others, since it finds them itself.
    fn tasks(&self, settings: &Settings, tasks_max: usize) -> Result<Vec<Settings>, SettingError> {
        let tables = SourceConfig::read(settings)?.include;
        let count = tasks_max.clamp(1, tables.len().max(1));
        let part = |task: usize| {
            let mut values = settings.values().clone();
            if count > 1 {
                let own = tables.iter().skip(task).step_by(count).map(String::as_str);
                values.insert(INCLUDE.name.to_owned(), own.collect::<Vec<_>>().join(","));
            }
            Settings::from(values)
        };
        Ok((0..count).map(part).collect())
    }

    async fn test(&self, settings: &Settings) -> Report {
        let mut report = Report::default();
        let config = match SourceConfig::read(settings) {
            Ok(config) => config,
            Err(error) => return Report::invalid_settings(&error),
        };
        if !check_server(&self.env, &config.address, &config.zone, &mut report).await {
            return report;
        }
        if config.query.is_none() {
            match tables(&mut Reader::new(&self.env, &config.address, &config.zone), &config).await
            {
                Ok(found) if found.is_empty() => {
                    report.bad("tables", "no matching table exists or is visible to the user");
                    return report;
                }
                Ok(found) => {
                    let names: Vec<_> = found.iter().take(10).map(ToString::to_string).collect();
                    report.good("tables", format!("{}: {}", found.len(), names.join(", ")));
                }
                Err(error) => {
                    report.bad("tables", error.to_string());
                    return report;
                }
            }
        }
        // One more than is shown, since a row may be held back until the next is known.
        let config = SourceConfig { rows: SAMPLES + 1, interval_ms: SAMPLES_INTERVAL_MS, ..config };
        let mut task = Task::new(&self.env, config, SourceOffsets::default());
        match tokio::time::timeout(SAMPLES_TIME, task.poll()).await {
            Ok(Ok(records)) => {
                report.good("rows", "the tables are readable");
                report.samples = records.into_iter().take(SAMPLES).map(|row| row.record).collect();
            }
            Ok(Err(error)) => report.bad("rows", error.to_string()),
            Err(_) => report.warning(
                "rows",
                "no rows arrived within three seconds: the tables are empty, the incrementing \
                 or timestamp columns have no index, or a transaction is open",
            ),
        }
        report
    }

    async fn recommend(&self, setting: &str, settings: &Settings) -> Result<Vec<String>, Error> {
        if setting != INCLUDE.name {
            return Ok(Vec::new());
        }
        let mut config = SourceConfig::read(settings)?;
        config.include.clear();
        let mut reader = Reader::new(&self.env, &config.address, &config.zone);
        let found = tables(&mut reader, &config).await?;
        Ok(found.iter().map(ToString::to_string).collect())
    }
}

#[async_trait]
impl Source for JdbcSource {
    async fn start(
        &self,
        settings: Settings,
        offsets: SourceOffsets,
    ) -> Result<Box<dyn SourceTask>, Error> {
        Ok(Box::new(Task::new(&self.env, SourceConfig::read(&settings)?, offsets)))
    }
}
