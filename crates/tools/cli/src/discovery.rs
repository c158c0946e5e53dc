//! Finds a node's HTTP service in its broker's settings, and decides whether it gets the login.

use client_core::{Admin, ClientConfig, Cluster, ConfigEntry};
use config::endpoint::{is_loopback, parse_host_port};
use config::services;
use env::Env;
use kafka_tools::error::Error;
use kafka_tools::properties::Properties;
use sorting::SharedSort as _;
use system_topics::Declaration;
use web::Credentials;
use wire::Str;
use wire::extension::report::TRAFFIC;

use crate::client_file::{self, credentials, has_tls};
use crate::{ClusterOptions, Format, profile};

/// The resource type of a broker in DescribeConfigs.
const BROKER: i8 = 4;

/// A service that a node of the cluster runs.
pub struct Service {
    pub url: String,
    /// The Kafka client's login, if it travels over TLS or to this host's loopback address.
    pub login: Option<Credentials>,
    /// The Kafka client's properties, for their `ssl.*` settings.
    pub properties: Properties,
    is_local: bool,
}

/// The flags that name a cluster. Their environment variables apply where they are absent.
#[derive(Clone, Copy, Default)]
pub struct ClusterFlags<'a> {
    pub server: Option<&'a str>,
    pub config: Option<&'a str>,
    pub profile: Option<&'a str>,
}

impl Service {
    /// Unless there is a `url`, finds the service in the cluster of the profile or the server. Without
    /// those, finds that of a node on this host, with the given client properties or those saved by
    /// `ottla start --secure`.
    ///
    /// # Errors
    /// The service of a profile is not found, or a server on another host does not respond. The
    /// caller's default may be another cluster's.
    pub fn by_default(
        env: &Env,
        url: Option<&str>,
        flags: ClusterFlags<'_>,
        service: &Declaration,
    ) -> Result<Option<Self>, Error> {
        match (url, flags.profile) {
            (Some(_), Some(name)) => {
                return Err(Error::Refused(format!(
                    "profile {name} cannot be combined with the service's URL or its variable"
                )));
            }
            (Some(_), None) => return Ok(None),
            (None, _) => {}
        }
        let missing = |cluster: &str| {
            Error::Refused(format!(
                "cannot find the service in the cluster of {cluster}; pass its URL, or check the \
                 connection with `ottla cluster`"
            ))
        };
        let mut to = options(flags);
        if let Some(name) = profile::selected(env, &to)? {
            let found = Self::of_file(env, &to, &profile::path(env, &name)?, service);
            return found.map(Some).ok_or_else(|| missing(&format!("profile {name}")));
        }
        if let Some(server) = to.server.as_deref().filter(|it| !it.is_empty()) {
            let properties = client_file::properties(env, to.config.as_deref())?;
            let connection = client_file::connection(&to, &properties)?;
            let mut servers = connection.bootstrap_servers.iter();
            let port = servers.find(|it| env.block_on(is_this_host(env, &it.0))).map(|it| it.1);
            let has_saved_login = to.config.is_none() && port.is_some() && port == secure_port(env);
            if !has_saved_login {
                if port.is_none() && !responds(env, connection.clone()) {
                    return Err(missing(&format!("OTTLA_SERVER={server}")));
                }
                // If the brokers name no such service, it may be a process of its own.
                if let Some(found) = Self::of_cluster(env, connection, &properties, service) {
                    return Ok(Some(found));
                }
                if port.is_none() {
                    eprintln!(
                        "warning: cannot find the service in the cluster of OTTLA_SERVER={server}; \
                         using the one on this host"
                    );
                }
            }
        }
        to.server = None;
        let path = to.config.clone().or_else(|| client_file::of_secure_node(env));
        let found = path.and_then(|path| Self::of_file(env, &to, &path, service));
        Ok(found.filter(|it| it.is_local))
    }

    fn of_file(env: &Env, to: &ClusterOptions, path: &str, service: &Declaration) -> Option<Self> {
        let properties = client_file::properties(env, Some(path)).ok();
        let properties = properties.filter(|it| it.has("bootstrap.servers"))?;
        Self::of_cluster(env, client_file::connection(to, &properties).ok()?, &properties, service)
    }

    fn of_cluster(
        env: &Env,
        connection: ClientConfig,
        properties: &Properties,
        service: &Declaration,
    ) -> Option<Self> {
        env.block_on(Box::pin(async {
            let admin = Admin::new(&Cluster::new(env, connection));
            Self::find(&admin, properties, service, None).await
        }))
    }

    /// Finds the service at `url`, or else the nearest one.
    pub(crate) async fn find(
        admin: &Admin,
        properties: &Properties,
        service: &Declaration,
        url: Option<&str>,
    ) -> Option<Self> {
        let (cluster, listener) = (admin.cluster(), service.listeners.first()?);
        let metadata = cluster.metadata(Some(&[])).await.ok()?;
        let mut brokers = Vec::new();
        for broker in &metadata.brokers {
            let address = (broker.host.to_string(), u16::try_from(broker.port).ok()?);
            let is_bootstrap = cluster.config().bootstrap_servers.contains(&address);
            brokers.push((is_this_host(cluster.env(), &broker.host).await, is_bootstrap, broker));
        }
        brokers.shared_sort_by_key(|it| (!it.0, !it.1));
        for (is_local, _, broker) in brokers {
            let settings = broker_settings(admin, broker.node_id).await?;
            let enabled = settings.iter().find(|it| &*it.name == services::ENABLED);
            let enabled = enabled.and_then(|it| it.value.as_deref());
            let is_on = enabled.is_none_or(|all| services::is_in(all, service));
            // Ottla lists a setting of its own only if somebody has set it.
            let urls = match settings.iter().find(|it| &*it.name == listener.setting) {
                Some(setting) => setting.value.as_deref().unwrap_or_default(),
                None if is_on && is_ottla(admin, broker.node_id).await => listener.default,
                None => "",
            };
            let found = urls
                .split(',')
                .filter_map(|it| Self::of_listener(it, &broker.host, is_local, properties))
                .filter(|it| url.is_none_or(|url| url.trim_end_matches('/') == it.url))
                .min_by_key(|it| it.login.is_none());
            if found.is_some() {
                return found;
            }
        }
        None
    }

    fn of_listener(url: &str, broker: &str, is_local: bool, client: &Properties) -> Option<Self> {
        let url = url.trim().trim_end_matches('/');
        let (scheme, _) = url.split_once("://")?;
        let mut address = parse_host_port(url)?;
        let (is_tls, login) = (scheme == "https", credentials(client));
        let is_wildcard = matches!(address.host.as_str(), "" | "0.0.0.0" | "::");
        // Whatever answers on that port of the broker's host may be another program.
        let is_guess = is_loopback(&address.host) && !is_local;
        if is_wildcard && is_local && !is_tls && login.is_some() {
            "localhost".clone_into(&mut address.host);
        } else if is_wildcard || is_guess {
            broker.clone_into(&mut address.host);
        }
        let is_private = is_loopback(&address.host) || (is_tls && has_tls(client));
        let login = login.filter(|_| is_private && !is_guess);
        let url = format!("{scheme}://{address}");
        Some(Self { url, login, properties: client.clone(), is_local })
    }
}

pub(crate) async fn broker_settings(admin: &Admin, broker: i32) -> Option<Vec<ConfigEntry>> {
    let id = Str::from(broker.to_string());
    admin.describe_config_synonyms(BROKER, &id).await.ok()
}

/// Apache Kafka returns no entries for this report.
async fn is_ottla(admin: &Admin, broker: i32) -> bool {
    admin.report(broker, TRAFFIC).await.is_ok_and(|entries| !entries.is_empty())
}

/// A host can bind only its own addresses.
async fn is_this_host(env: &Env, host: &str) -> bool {
    let addresses = env.network().resolve(host, 0).await.unwrap_or_default();
    addresses.into_iter().any(|address| env.network().bind_datagrams(address, None).is_ok())
}

fn responds(env: &Env, connection: ClientConfig) -> bool {
    env.block_on(Box::pin(async {
        let cluster = Cluster::new(env, connection);
        cluster.metadata(Some(&[])).await.is_ok()
    }))
}

/// The broker's port in the file that `ottla start --secure` has saved.
fn secure_port(env: &Env) -> Option<u16> {
    let saved = client_file::properties(env, client_file::of_secure_node(env).as_deref()).ok()?;
    saved.get("bootstrap.servers")?.rsplit_once(':')?.1.trim().parse().ok()
}

fn options(flags: ClusterFlags<'_>) -> ClusterOptions {
    let variable = |name: &str| std::env::var(name).ok();
    ClusterOptions {
        server: flags.server.map(str::to_owned).or_else(|| variable("OTTLA_SERVER")),
        config: flags.config.map(str::to_owned).or_else(|| variable("OTTLA_CONFIG")),
        profile: flags.profile.map(str::to_owned).or_else(|| variable("OTTLA_PROFILE")),
        format: Format::Table,
    }
}

/// Connects to the cluster that the other commands use with these flags.
///
/// # Errors
/// The file is not valid, or no broker responds.
pub async fn cluster(env: &Env, flags: ClusterFlags<'_>) -> Result<client_core::Cluster, Error> {
    let to = options(flags);
    let properties = client_file::properties(env, client_file::path(env, &to)?.as_deref())?;
    let config = client_file::connection(&to, &properties)?;
    let cluster = Box::pin(crate::reach::connect(env, config, &properties)).await;
    cluster.map_err(|error| crate::advice::on_connect(error, &properties))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_leaves_this_host_only_over_tls() {
        let mut client = Properties::default();
        client.set("security.protocol", "SASL_SSL");
        let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
        client.set("sasl.jaas.config", format!(r#"{module} required username="a" password="b";"#));
        for (listener, is_local, url, has_login) in [
            ("http://localhost:1", true, "http://localhost:1", true),
            ("http://:1", true, "http://localhost:1", true),
            ("https://:1", false, "https://kafka1:1", true),
            ("http://:1", false, "http://kafka1:1", false),
            ("http://other:1", true, "http://other:1", false),
            ("http://localhost:1", false, "http://kafka1:1", false),
            ("https://localhost:1", false, "https://kafka1:1", false),
        ] {
            let found = Service::of_listener(listener, "kafka1", is_local, &client).unwrap();
            assert_eq!((found.url.as_str(), found.login.is_some()), (url, has_login), "{listener}");
        }
    }
}
