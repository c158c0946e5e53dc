//! `ottla config`.

use clap::{Subcommand, ValueEnum};
use client_core::{Admin, ConfigChange, ConfigEntry, Error as ClientError};
use config::table::{self, TOPIC, find};
use kafka_tools::error::Error;
use sorting::SharedSort as _;
use wire::{ErrorCode, Str};

use super::show::{Cell, Tint, table, titled_table};
use super::units::setting_value;
use super::{Context, cluster_config};

/// The commands for settings.
#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Lists all config overrides in the cluster. This is the default command.
    #[command(visible_alias = "ls")]
    List,
    /// Shows the non-default settings of a topic, a broker, a group or the cluster.
    ///
    /// Example: ottla config show topic orders --all
    #[command(visible_alias = "describe")]
    Show {
        /// The topic, broker, group or cluster.
        #[command(flatten)]
        of: Of,
        /// Includes settings that have their default value.
        #[arg(long)]
        all: bool,
    },
    /// Prints the value of one setting.
    ///
    /// Example: ottla config get topic orders retention.ms
    Get {
        /// The topic, broker, group or cluster.
        #[command(flatten)]
        of: Of,
        /// The name of the setting.
        #[arg(required_if_eq_any = NAMED_KINDS)]
        setting: Option<String>,
    },
    /// Changes settings.
    ///
    /// The cluster has the settings of backups, the tiered store, the warehouse and the services, which
    /// its nodes inherit: `ottla config set cluster backup.url=s3://bucket/path`.
    ///
    /// Example: ottla config set topic orders retention.ms=7d
    Set {
        /// The topic, broker, group or cluster.
        #[command(flatten)]
        of: Of,
        /// The settings and their new values. Durations and sizes may have a unit, such as 7d or 1GB.
        #[arg(required_if_eq_any = NAMED_KINDS, value_name = "NAME=VALUE")]
        settings: Vec<String>,
        /// Reads the value of a cluster setting from a file, or from standard input with `-`, which
        /// keeps a secret out of the shell's history. Can be repeated.
        #[arg(long, value_name = "NAME=PATH")]
        from_file: Vec<String>,
        /// Accepts scheduled backups without a passphrase, which lack the users and connectors. It sets
        /// backup.without.secrets=true.
        #[arg(long)]
        without_secrets: bool,
    },
    /// Resets settings to their defaults.
    ///
    /// Example: ottla config unset topic orders retention.ms
    Unset {
        /// The topic, broker, group or cluster.
        #[command(flatten)]
        of: Of,
        /// The names of the settings.
        #[arg(required_if_eq_any = NAMED_KINDS)]
        settings: Vec<String>,
    },
}

/// The resource that has the settings.
#[derive(Debug, clap::Args)]
pub struct Of {
    /// The type of the resource.
    #[arg(value_enum)]
    kind: Kind,
    /// The name or ID of the resource. For brokers, `all` selects the cluster-wide default. The
    /// cluster has no name, so its first setting follows at once.
    #[arg(required_if_eq_any = NAMED_KINDS)]
    name: Option<String>,
}

/// The kinds of resources whose name is required.
const NAMED_KINDS: [(&str, &str); 3] = [("kind", "topic"), ("kind", "broker"), ("kind", "group")];

/// The type of a resource, with its number in the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Kind {
    /// A topic.
    Topic = 2,
    /// A broker.
    Broker = 4,
    /// A group.
    Group = 32,
    /// The settings that the cluster stores for all its nodes.
    Cluster = 0,
}

const KINDS: [(Kind, &str); 3] =
    [(Kind::Topic, "topic"), (Kind::Broker, "broker"), (Kind::Group, "group")];

impl Of {
    pub(super) fn topic(name: &str) -> Self {
        Self { kind: Kind::Topic, name: Some(name.to_owned()) }
    }

    fn name(&self) -> &str {
        self.name.as_deref().unwrap_or_default()
    }

    /// The words after `cluster`, of which the parser has taken the first for a name.
    fn words(self, others: impl IntoIterator<Item = String>) -> Vec<String> {
        self.name.into_iter().chain(others).collect()
    }

    fn resource(&self) -> Result<(i8, Str), Error> {
        let name = match (self.kind, self.name()) {
            (Kind::Broker, "all") => "",
            (Kind::Broker, id) if id.parse::<i32>().is_err() => {
                let text = format!(
                    "{id} is not a valid broker ID; use a number, or `all` for all brokers"
                );
                return Err(Error::Refused(text));
            }
            (_, name) => name,
        };
        Ok((self.kind as i8, Str::copy_from(name)))
    }

    /// Names the broker in an error that does not.
    fn failed(&self, error: ClientError) -> Error {
        match error {
            ClientError::Refused { code: ErrorCode::BrokerNotAvailable, .. }
                if self.kind == Kind::Broker && self.name() != "all" =>
            {
                Error::Refused(format!(
                    "broker {} does not exist or is not running; list the nodes with `ottla \
                     cluster`",
                    self.name()
                ))
            }
            other => other.into(),
        }
    }
}

/// The names of config sources. The index is the number in the protocol.
const SOURCES: [&str; 9] = [
    "unknown",
    "topic",
    "broker",
    "all brokers",
    "file",
    "default",
    "broker logger",
    "client metrics",
    "group",
];
const DEFAULT: i8 = 5;

pub(super) async fn run(command: ConfigCommand, context: &mut Context<'_>) -> Result<(), Error> {
    match command {
        ConfigCommand::List => list(context).await,
        ConfigCommand::Show { of, all } if of.kind == Kind::Cluster => match of.name {
            None => cluster_config::show(context, all).await,
            Some(name) => Err(Error::Refused(format!(
                "the cluster has no name; for one setting, run `ottla config get cluster {name}`"
            ))),
        },
        ConfigCommand::Get { of, setting } if of.kind == Kind::Cluster => {
            match of.words(setting).as_slice() {
                [setting] => cluster_config::get(context, setting).await,
                _ => Err(Error::Refused("name one setting after `cluster`".to_owned())),
            }
        }
        ConfigCommand::Set { of, settings, from_file, without_secrets }
            if of.kind == Kind::Cluster =>
        {
            let mut values = of.words(settings);
            if without_secrets {
                values.push(format!("{}=true", cluster_settings::BACKUP_WITHOUT_SECRETS));
            }
            cluster_config::set(context, &values, &from_file).await
        }
        ConfigCommand::Unset { of, settings } if of.kind == Kind::Cluster => {
            cluster_config::unset(context, of.words(settings)).await
        }
        ConfigCommand::Show { of, all } => show(context, &of, all).await,
        ConfigCommand::Get { of, setting } => get(context, &of, &setting.unwrap_or_default()).await,
        ConfigCommand::Set { from_file, .. } if !from_file.is_empty() => {
            Err(Error::Refused("--from-file is only for the settings of the cluster".to_owned()))
        }
        ConfigCommand::Set { without_secrets: true, .. } => {
            Err(Error::Refused("--without-secrets is only for the cluster's backups".to_owned()))
        }
        ConfigCommand::Set { of, settings, .. } => {
            alter(context, &of, changes(&settings, &[])?).await
        }
        ConfigCommand::Unset { of, settings } => {
            alter(context, &of, changes(&[], &settings)?).await
        }
    }
}

pub(super) fn changes(set: &[String], unset: &[String]) -> Result<Vec<(Str, ConfigChange)>, Error> {
    let mut changes = Vec::new();
    for setting in set {
        let Some((name, value)) = setting.split_once('=') else {
            return Err(Error::Refused(format!("invalid setting {setting}: expected NAME=VALUE")));
        };
        let value = Str::from(setting_value(name, value));
        changes.push((Str::copy_from(name), ConfigChange::Set(value)));
    }
    changes.extend(unset.iter().map(|name| (Str::copy_from(name), ConfigChange::Delete)));
    Ok(changes)
}

async fn list(context: &mut Context<'_>) -> Result<(), Error> {
    let mut rows = cluster_config::rows(context).await;
    for (kind, word) in KINDS {
        let known = context.admin.list_config_resources(&[kind as i8]).await?;
        let mut names: Vec<Str> = known.into_iter().map(|resource| resource.name).collect();
        if kind == Kind::Broker && !names.contains(&Str::new()) {
            names.push(Str::new());
        }
        names.shared_sort();
        for name in names {
            let entries = match context.admin.describe_config_synonyms(kind as i8, &name).await {
                Ok(entries) => entries,
                // The topic was deleted after it was listed.
                Err(ClientError::Refused { code: ErrorCode::UnknownTopicOrPartition, .. }) => {
                    continue;
                }
                Err(error) if error.is_withheld() => continue,
                Err(error) => {
                    let name = if name.is_empty() { "all" } else { &name };
                    let text =
                        format!("warning: the settings of {word} {name} are unknown: {error}");
                    context.terminal.print_error(text);
                    continue;
                }
            };
            let own = entries.iter().filter(|entry| is_own(kind, &name, entry));
            rows.extend(own.map(|entry| {
                let name = if name.is_empty() { "all" } else { &name };
                vec![Cell::from(word), Cell::from(name), Cell::from(&*entry.name), value(entry)]
            }));
        }
    }
    let columns = [("of", "type"), ("name", "name"), ("setting", "setting"), ("value", "value")];
    titled_table(context, &columns, rows)
}

/// Tells whether the value was set for this very resource.
fn is_own(kind: Kind, name: &Str, entry: &ConfigEntry) -> bool {
    let own: &[i8] = match kind {
        Kind::Topic => &[1],
        Kind::Broker if name.is_empty() => &[3],
        Kind::Broker => &[2],
        Kind::Group => &[8],
        Kind::Cluster => &[],
    };
    own.contains(&entry.config_source)
}

pub(super) async fn show(context: &mut Context<'_>, of: &Of, all: bool) -> Result<(), Error> {
    let (kind, name) = of.resource()?;
    let mut entries = context
        .admin
        .describe_config_synonyms(kind, &name)
        .await
        .map_err(|error| of.failed(error))?;
    entries.shared_sort_by(|a, b| a.name.cmp(&b.name));
    let entries = entries.iter().filter(|entry| all || entry.config_source != DEFAULT);
    let rows = entries.map(|entry| {
        let source = usize::try_from(entry.config_source).ok().and_then(|at| SOURCES.get(at));
        let is_set = entry.config_source != DEFAULT;
        vec![
            Cell::from(&*entry.name),
            value(entry).tinted(is_set.then_some(Tint::Warning)),
            Cell::from(*source.unwrap_or(&SOURCES[0])),
            default(entry),
        ]
    });
    let rows = rows.collect();
    let columns =
        [("setting", "setting"), ("value", "value"), ("from", "source"), ("default", "default")];
    titled_table(context, &columns, rows)
}

/// Returns the default, which may come from a setting with another unit, such as
/// `log.retention.hours`.
fn default(entry: &ConfigEntry) -> Cell {
    let Some(synonym) = entry.synonyms.iter().find(|synonym| synonym.source == DEFAULT) else {
        return Cell::Unknown;
    };
    let value = synonym.value.as_deref().unwrap_or_default();
    let unit = synonym.name.rsplit('.').next().unwrap_or_default();
    let is_other = matches!(unit, "hours" | "minutes") && !entry.name.ends_with(unit);
    Cell::Text(if is_other { format!("{value} {unit}") } else { value.to_owned() })
}

fn value(entry: &ConfigEntry) -> Cell {
    match &entry.value {
        Some(value) => Cell::from(&**value),
        None if entry.is_sensitive => Cell::from("(secret)"),
        None => Cell::Unknown,
    }
}

async fn get(context: &mut Context<'_>, of: &Of, setting: &str) -> Result<(), Error> {
    let (kind, name) = of.resource()?;
    let entries = context
        .admin
        .describe_config_synonyms(kind, &name)
        .await
        .map_err(|error| of.failed(error))?;
    let found = entries.iter().find(|entry| entry.name == *setting);
    let Some(entry) = found else {
        return Err(Error::Refused(format!(
            "unknown setting {setting} for this resource; list its settings with `ottla config \
             show --all`"
        )));
    };
    if context.format == super::Format::Json {
        return table(
            context,
            &["setting", "value"],
            vec![vec![Cell::from(setting), value(entry)]],
        );
    }
    context.terminal.print(entry.value.as_deref().unwrap_or_default())?;
    Ok(())
}

pub(super) async fn alter(
    context: &mut Context<'_>,
    of: &Of,
    changes: Vec<(Str, ConfigChange)>,
) -> Result<(), Error> {
    let (kind, name) = of.resource()?;
    let told = changes.iter().map(|(name, change)| match change {
        ConfigChange::Set(value) => format!("set {name} to {value}"),
        _ => format!("reset {name} to its default"),
    });
    let mut told: Vec<String> = told.collect();
    for (setting, change) in &changes {
        if matches!(
            (of.kind, setting.as_str()),
            (Kind::Topic, "cleanup.policy") | (Kind::Broker, "log.cleanup.policy")
        ) {
            Box::pin(warn_of_compaction(context, of, setting, change)).await?;
        }
        if of.kind == Kind::Broker && matches!(change, ConfigChange::Set(_)) {
            if cluster_settings::is_setting(setting) && find(table::broker(), setting).is_some() {
                return Err(Error::Refused(format!(
                    "{setting} is a cluster setting; use `ottla config set cluster {setting}=VALUE`"
                )));
            }
            told.extend(topic_setting_warning(setting));
            told.extend(adoption_warning(&context.admin, setting).await);
        }
    }
    context.admin.alter_configs(kind, &name, changes).await.map_err(|error| of.failed(error))?;
    for line in told {
        context.terminal.print_error(line);
    }
    Ok(())
}

/// Warns if a change turns compaction on. A question would hang a script that inherits a terminal.
async fn warn_of_compaction(
    context: &mut Context<'_>,
    of: &Of,
    setting: &str,
    change: &ConfigChange,
) -> Result<(), Error> {
    let (kind, name) = of.resource()?;
    // The change needs no DescribeConfigs. An unknown policy counts as `delete`, and gets the warning.
    let entries = context.admin.describe_config_synonyms(kind, &name).await.unwrap_or_default();
    let entry = entries.iter().find(|entry| entry.name == *setting);
    let new = match change {
        ConfigChange::Set(value) => Some(value.as_str()),
        _ => entry.filter(|entry| is_own(of.kind, &name, entry)).and_then(|entry| {
            entry.synonyms.iter().find(|it| it.source != entry.config_source)?.value.as_deref()
        }),
    };
    let compacts = |policy: Option<&str>| policy.is_some_and(|it| it.contains("compact"));
    if !compacts(new) || compacts(entry.and_then(|it| it.value.as_deref())) {
        return Ok(());
    }
    let topics =
        if of.kind == Kind::Topic { name.as_str() } else { "every topic without its own policy" };
    context.terminal.print_error(format!(
        "warning: in {topics}, compaction deletes all but the latest record of each key; the \
         others cannot be restored from the trash"
    ));
    Ok(())
}

/// Like Apache Kafka, a broker stores any name, because a plugin may read it.
fn topic_setting_warning(name: &str) -> Option<String> {
    let row = find(TOPIC, name).filter(|_| find(table::broker(), name).is_none())?;
    let advice = match row.synonyms.first() {
        Some(synonym) => format!("the default for all topics is {}", synonym.name),
        None => "set it with `ottla config set topic`".to_owned(),
    };
    Some(format!("warning: {name} is a topic setting, and has no effect on a broker; {advice}"))
}

/// The first state of a tenant creates it, without the checks of `ottla tenant create`.
async fn adoption_warning(admin: &Admin, name: &str) -> Option<String> {
    let (tenant, _) = config::tenant::split(name).filter(|it| it.1 == config::tenant::STATE)?;
    tenant_admin::find(admin, tenant).await.ok()?.is_none().then(|| {
        format!(
            "warning: the new tenant {tenant} owns all topics, groups, users and Iceberg tables with \
             its prefix, as after `ottla tenant create --adopt`"
        )
    })
}
