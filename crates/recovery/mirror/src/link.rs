//! What an operator says about a link.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{ClientConfig, Cluster};
use env::Env;
use java_compat::Regex;
use serde::{Deserialize, Serialize};

use crate::Error;

const NAME_LENGTH_MAX: usize = 100;
const TIMEOUT: Duration = Duration::from_secs(15);

/// Regular expressions that must match a whole name. With none to include, all names are.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Filter {
    pub include: Vec<String>,
    pub exclude: Vec<String>,
}

/// What a link copies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkOptions {
    pub topics: Filter,
    pub groups: Filter,
    pub acls: bool,
    pub quotas: bool,
    pub schemas: bool,
    /// Bytes per second, for the whole link.
    pub throttle: Option<u64>,
    /// `None` for that of each source topic, as far as there are brokers.
    pub replication_factor: Option<i16>,
}

impl LinkOptions {
    pub(crate) fn check(&self) -> Result<(), Error> {
        self.topics.compile()?;
        self.groups.compile().map(drop)
    }
}

impl Default for LinkOptions {
    fn default() -> Self {
        LinkOptions {
            topics: Filter::default(),
            groups: Filter::default(),
            acls: true,
            quotas: true,
            schemas: true,
            throttle: None,
            replication_factor: None,
        }
    }
}

/// How to reach a cluster. `Debug` is left out, because the properties have passwords.
#[derive(Clone, Default)]
pub struct Source {
    /// As `bootstrap.servers`.
    pub servers: String,
    /// Client properties; those that are not about connections have no effect.
    pub properties: BTreeMap<String, String>,
}

impl Source {
    /// Returns a client, which connects with its first request.
    ///
    /// # Errors
    /// An address or a property is invalid.
    pub fn client(&self, env: &Env) -> Result<Cluster, Error> {
        let mut properties = self.properties.clone();
        properties.insert("bootstrap.servers".to_owned(), self.servers.clone());
        let config = ClientConfig::from_properties(&properties, "ottla-mirror");
        let config = config.map_err(|error| Error::Rejected(error.to_string()))?;
        Ok(Cluster::new(env, ClientConfig { api_timeout: TIMEOUT, ..config }))
    }
}

/// What the operator has asked for last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Goal {
    Mirror,
    Pause,
    Promote,
    Failover,
    /// It has ended, and the source now mirrors this cluster.
    Reversed,
}

/// The record of a link. Only commands write it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Link {
    pub(crate) servers: String,
    pub(crate) cluster_id: String,
    /// The client properties, encrypted.
    pub(crate) sealed: Option<String>,
    pub(crate) options: LinkOptions,
    pub(crate) goal: Goal,
    /// Topics that have records here already and become mirrors all the same, each with the time
    /// up to which it has everything.
    pub(crate) continued: BTreeMap<String, i64>,
}

pub(crate) fn check_name(name: &str) -> Result<(), Error> {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if (1..=NAME_LENGTH_MAX).contains(&name.len()) && name.bytes().all(is_legal) {
        Ok(())
    } else {
        Err(Error::Rejected(format!(
            "a link's name has 1 to {NAME_LENGTH_MAX} letters, digits, dots, underscores and dashes"
        )))
    }
}

/// A [`Filter`], compiled.
pub(crate) struct Matcher {
    include: Vec<Regex>,
    exclude: Vec<Regex>,
}

impl Filter {
    pub(crate) fn compile(&self) -> Result<Matcher, Error> {
        let compile = |patterns: &[String]| {
            let one = |it: &String| {
                Regex::new(it).map_err(|error| Error::Rejected(format!("filter {it}: {error}")))
            };
            patterns.iter().map(one).collect::<Result<_, _>>()
        };
        Ok(Matcher { include: compile(&self.include)?, exclude: compile(&self.exclude)? })
    }
}

impl Matcher {
    pub(crate) fn accepts(&self, name: &str) -> Result<bool, Error> {
        let any = |patterns: &[Regex]| {
            patterns.iter().try_fold(false, |found, it| {
                let failed = |error| Error::Rejected(format!("filter {}: {error}", it.as_str()));
                Ok(found || it.matches(name).map_err(failed)?)
            })
        };
        Ok((self.include.is_empty() || any(&self.include)?) && !any(&self.exclude)?)
    }
}
