//! The command line.

use std::path::PathBuf;

use clap::{Parser, ValueEnum};

pub(crate) const LOCAL_URL: &str = "http://localhost:8088";

/// Runs SQL statements, interactively or from a script. Also runs under the name `ksql`.
///
/// Example: ottla sql --dialect postgres -e "SHOW TABLES"
#[derive(Debug, Parser)]
pub struct Arguments {
    /// The URL of the SQL server. The default is that of the profile, of OTTLA_SERVER or of the
    /// secure node on this host, or port 8088 of localhost.
    #[arg(value_name = "URL", env = "OTTLA_SQL_URL")]
    pub(crate) url: Option<String>,
    /// The language of the statements: standard SQL as in PostgreSQL, or that of ksqlDB.
    #[arg(long, value_enum, default_value = "ksql", env = "OTTLA_SQL_DIALECT")]
    pub(crate) dialect: Dialect,
    /// Runs these statements and exits.
    #[arg(short, long, value_name = "SQL", conflicts_with = "file", allow_hyphen_values = true)]
    pub(crate) execute: Option<String>,
    /// Runs the statements in this file and exits.
    #[arg(short, long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// Defines a variable, which statements use as ${NAME}.
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = assignment)]
    pub(crate) define: Vec<(String, String)>,
    /// The output format. JSON prints an object per row and per result.
    #[arg(
        long,
        visible_alias = "format",
        value_enum,
        ignore_case = true,
        default_value = "tabular"
    )]
    pub(crate) output: OutputFormat,
    /// Stops each query after this many rows.
    #[arg(long, value_name = "ROWS", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) query_row_limit: Option<u64>,
    /// Stops each query after this many milliseconds.
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u64).range(1..=u64::from(u32::MAX)))]
    pub(crate) query_timeout: Option<u64>,
    /// The user name for HTTP basic authentication.
    #[arg(short, long, value_name = "USER", requires = "password")]
    pub(crate) user: Option<String>,
    /// The user's password.
    #[arg(
        short,
        long,
        value_name = "PASSWORD",
        env = "OTTLA_SQL_PASSWORD",
        hide_env_values = true
    )]
    pub(crate) password: Option<String>,
    /// A properties file with ssl.* settings, and a login in sasl.jaas.config.
    #[arg(long, value_name = "FILE", env = "OTTLA_CONFIG", hide_env = true)]
    pub(crate) config_file: Option<PathBuf>,
    /// A saved cluster, instead of the URL and --config-file (or OTTLA_PROFILE).
    #[arg(long, value_name = "NAME")]
    pub(crate) profile: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum OutputFormat {
    Tabular,
    Json,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Dialect {
    Postgres,
    Ksql,
}

fn assignment(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}
