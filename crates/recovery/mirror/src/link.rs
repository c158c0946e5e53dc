//! What an operator says about a link.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client_core::{ClientConfig, Cluster};
use env::Env;
use java_compat::Regex;
use serde::{Deserialize, Serialize};

use crate::Error;
use crate::rewind::CutAll;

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
    /// SCRAM users and tenants, if the source is Ottla.
    #[serde(default)]
    pub users: bool,
    /// Queues, push subscriptions, connectors, SQL and AMQP, if the source is Ottla.
    #[serde(default)]
    pub services: bool,
    /// Selects ALLOW ACLs and users. If it includes principals, their ACLs on all resources are copied.
    #[serde(default = "Filter::everything")]
    pub acl_principals: Filter,
    /// Deletes a mirror whenever its source is deleted, and not only after a copied SQL statement.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deletions: bool,
}

impl LinkOptions {
    /// Whether the link is for the source as a whole, rather than for some of its topics.
    pub(crate) fn is_whole(&self) -> bool {
        self.topics.include.is_empty() || self.topics.include.iter().any(|it| it == ".*")
    }

    /// Whether the filter accepts every topic.
    pub(crate) fn has_all_topics(&self) -> bool {
        self.is_whole() && self.topics.exclude.is_empty()
    }

    pub(crate) fn is_standby(&self) -> bool {
        self.services && self.is_whole()
    }

    pub(crate) fn check(&self) -> Result<(), Error> {
        self.topics.compile()?;
        self.acl_principals.compile()?;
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
            users: true,
            services: true,
            acl_principals: Filter::default(),
            deletions: false,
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
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Goal {
    #[default]
    Mirror,
    Pause,
    Promote,
    Failover,
    /// It has ended, and the source now mirrors this cluster.
    Reversed,
}

/// The record of a link. Only commands write it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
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
    /// Those of them whose retention does not follow the source's.
    #[serde(default)]
    pub(crate) own_retention: BTreeSet<String>,
    /// The log ends of those that were truncated. Sinks and receivers may have seen the offsets below, so
    /// producers continue above them.
    #[serde(default)]
    pub(crate) used_offsets: BTreeMap<String, Vec<i64>>,
    /// `servers`, and the brokers that the source had when they were given. With credentials, only the
    /// copy in `sealed` counts.
    #[serde(default)]
    pub(crate) all_servers: Option<String>,
    /// The last promotion or failover of some topics and groups.
    #[serde(default)]
    pub(crate) part: Option<Part>,
    /// Whether the promotion or failover makes the source's topics read-only.
    #[serde(default)]
    pub(crate) fences: bool,
    /// After a reversal: the highest schema ID that the source had used or reserved, by schema topic.
    #[serde(default)]
    pub(crate) used_schema_ids: BTreeMap<String, i32>,
    /// With [`Goal::Reversed`]: the old source has no link yet, and had these `used_offsets`.
    #[serde(default)]
    pub(crate) reversing: Option<BTreeMap<String, Vec<i64>>>,
    /// With [`Goal::Failover`]: the command saves the records after the exact cut.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cut_all: Option<CutAll>,
}

impl Link {
    pub(crate) fn cuts_all_topics(&self) -> bool {
        self.cut_all.is_some()
    }
}

/// Topics and groups that leave a link while it goes on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Part {
    /// Each with its ID in this cluster.
    pub(crate) topics: BTreeMap<String, String>,
    pub(crate) groups: BTreeSet<String>,
    pub(crate) is_planned: bool,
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
    /// Links of format 7 copy all ACLs.
    fn everything() -> Self {
        Filter { include: vec![".*".to_owned()], exclude: Vec::new() }
    }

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
        Ok((self.include.is_empty() || self.includes(name)?) && !self.excludes(name)?)
    }

    pub(crate) fn includes(&self, name: &str) -> Result<bool, Error> {
        matches_any(&self.include, name)
    }

    pub(crate) fn excludes(&self, name: &str) -> Result<bool, Error> {
        matches_any(&self.exclude, name)
    }
}

fn matches_any(patterns: &[Regex], name: &str) -> Result<bool, Error> {
    patterns.iter().try_fold(false, |found, it| {
        let failed = |error| Error::Rejected(format!("filter {}: {error}", it.as_str()));
        Ok(found || it.matches(name).map_err(failed)?)
    })
}
