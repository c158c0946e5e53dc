//! The command line.

use std::path::PathBuf;

use clap::{Parser, ValueEnum};
use cli::ClusterOptions;
pub(crate) use cli::Format as OutputFormat;

pub(crate) const LOCAL_URL: &str = "http://localhost:8088";

/// Queries topics, tables and views in standard SQL, at a prompt or from a script.
///
/// The language of ksqlDB needs `--dialect ksql`, which is the default under the name `ksql`.
///
/// Example: ottla sql -e "SHOW TABLES"
#[derive(Debug, Parser)]
// The short flags are those of ksqlDB's CLI.
#[command(mut_arg("login_user", |it| it.short('u')), mut_arg("login_password", |it| it.short('p')))]
pub struct Arguments {
    /// The URL of the SQL server. The default is that of the cluster, or port 8088 of localhost.
    #[arg(value_name = "URL", env = "OTTLA_SQL_URL")]
    pub(crate) url: Option<String>,
    /// The language of the statements. Without it they are standard SQL, and a script for ksqlDB
    /// fails before it begins.
    #[arg(long, value_enum, env = "OTTLA_SQL_DIALECT")]
    pub(crate) dialect: Option<Dialect>,
    /// Runs these statements and exits.
    #[arg(short, long, value_name = "SQL", conflicts_with = "file", allow_hyphen_values = true)]
    pub(crate) execute: Option<String>,
    /// Runs the statements in this file and exits.
    #[arg(short, long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// Defines a variable, which statements use as ${NAME}.
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = assignment)]
    pub(crate) define: Vec<(String, String)>,
    /// Stops each query after this many rows.
    #[arg(long, value_name = "ROWS", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) query_row_limit: Option<u64>,
    /// Stops each query after this many milliseconds, or a duration such as 30s.
    #[arg(long, value_name = "DURATION", value_parser = cli::units::timeout)]
    pub(crate) query_timeout: Option<u64>,
    #[command(flatten)]
    pub(crate) cluster: ClusterOptions,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Dialect {
    /// Standard SQL, as in PostgreSQL.
    Postgres,
    /// The language of ksqlDB.
    Ksql,
}

fn assignment(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}
