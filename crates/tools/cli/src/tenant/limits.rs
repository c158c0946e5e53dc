//! The flags for the limits and the encryption key of a tenant.

use super::Changes;
use crate::units::{duration, size};

/// The limits of a tenant. Each number also accepts `unlimited`, which is the default of most.
#[derive(Debug, clap::Args)]
pub struct Limits {
    /// The produce quota of all its users together, per broker, in bytes per second, such as 50MB.
    #[arg(long, value_name = "BYTES", value_parser = bytes)]
    produce_rate: Option<Limit>,
    /// The consume quota of all its users together, per broker, in bytes per second.
    #[arg(long, value_name = "BYTES", value_parser = bytes)]
    consume_rate: Option<Limit>,
    /// The request quota: request handling time per broker, as a percentage of one thread.
    #[arg(long, value_name = "PERCENT", value_parser = count)]
    request_percentage: Option<Limit>,
    /// The maximum number of connections per broker.
    #[arg(long, value_name = "COUNT", value_parser = count)]
    connections: Option<Limit>,
    /// The maximum size of its replicas per broker, such as 500GB.
    #[arg(long, value_name = "BYTES", value_parser = bytes)]
    storage: Option<Limit>,
    /// The maximum number of topics.
    #[arg(long, value_name = "COUNT", value_parser = count)]
    topics: Option<Limit>,
    /// The maximum number of Iceberg tables. With --storage the default is 0.
    #[arg(long, value_name = "COUNT", value_parser = count_with_default)]
    tables: Option<Limit>,
    /// The maximum number of partitions.
    #[arg(long, value_name = "COUNT", value_parser = count)]
    partitions: Option<Limit>,
    /// The maximum number of users.
    #[arg(long, value_name = "COUNT", value_parser = count)]
    users: Option<Limit>,
    /// The maximum number of ACLs.
    #[arg(long, value_name = "COUNT", value_parser = count)]
    acls: Option<Limit>,
    /// The longest retention that a topic can be given, such as 30d.
    #[arg(long, value_name = "DURATION", value_parser = milliseconds)]
    retention: Option<Limit>,
    /// The largest `max.message.bytes` that a topic can be given.
    #[arg(long, value_name = "BYTES", value_parser = bytes)]
    message_size: Option<Limit>,
    /// Encrypts all its topics with this key of the brokers' key store. It must have no other
    /// topics yet.
    #[arg(long, value_name = "KEY", value_parser = key)]
    encryption_key: Option<Limit>,
    /// The hosts that its connectors may connect to: HOST:PORT, *.DOMAIN:PORT or HOST:*, separated by
    /// commas. By default there are none.
    #[arg(long, value_name = "HOSTS", value_parser = hosts)]
    connector_hosts: Option<Limit>,
    /// The maximum number of tasks of all its connectors. The default is 20.
    #[arg(long, value_name = "COUNT", value_parser = count_with_default)]
    connector_tasks: Option<Limit>,
}

/// The value of a setting; `None` is unlimited.
#[derive(Clone, Debug)]
struct Limit(Option<String>);

fn limit(text: &str, parse: fn(&str) -> Result<String, String>) -> Result<Limit, String> {
    (text != "unlimited").then(|| parse(text)).transpose().map(Limit)
}

fn bytes(text: &str) -> Result<Limit, String> {
    limit(text, |text| Ok(size(text)?.to_string()))
}

fn milliseconds(text: &str) -> Result<Limit, String> {
    limit(text, |text| Ok(duration(text)?.to_string()))
}

fn count(text: &str) -> Result<Limit, String> {
    limit(text, |text| {
        let count = text.parse::<u32>().map_err(|_| "expected a whole number or `unlimited`")?;
        Ok(count.to_string())
    })
}

fn key(text: &str) -> Result<Limit, String> {
    config::check_key_name("--encryption-key", text).map_err(|error| error.to_string())?;
    Ok(Limit(Some(text.to_owned())))
}

fn hosts(text: &str) -> Result<Limit, String> {
    text.parse::<env::AllowedHosts>().map(|_| Limit((!text.is_empty()).then(|| text.to_owned())))
}

/// Without the setting its default would hold.
fn count_with_default(text: &str) -> Result<Limit, String> {
    count(text).map(|Limit(count)| Limit(count.or_else(|| Some(u32::MAX.to_string()))))
}

impl Limits {
    pub(super) fn warning(&self) -> Option<&'static str> {
        self.retention.as_ref().is_some_and(|it| it.0.is_some()).then_some(
            "warning: --retention also applies to the tenant's new queues, including those of AMQP, \
             which lose the records that wait longer unless they have dead letters",
        )
    }

    pub(super) fn changes(self) -> Changes {
        let all = [
            ("producer_byte_rate", self.produce_rate),
            ("consumer_byte_rate", self.consume_rate),
            ("request_percentage", self.request_percentage),
            ("max.connections", self.connections),
            ("max.storage.bytes", self.storage),
            ("max.topics", self.topics),
            ("max.tables", self.tables),
            ("max.partitions", self.partitions),
            ("max.users", self.users),
            ("max.acls", self.acls),
            ("max.retention.ms", self.retention),
            ("max.message.bytes", self.message_size),
            (config::ENCRYPTION_KEY, self.encryption_key),
            (config::tenant::CONNECTOR_HOSTS, self.connector_hosts),
            (config::tenant::CONNECTOR_TASKS, self.connector_tasks),
        ];
        all.into_iter().filter_map(|(key, limit)| Some((key.to_owned(), limit?.0))).collect()
    }
}
