//! The Iceberg catalog of a node: the server for readers, and the catalog that writers use.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use client_core::{Cluster, Users};
use config::ServerConfig;
use env::{Env, Instant};
use iceberg_catalog::{
    BuiltInCatalog, Call, Catalog, Error, Logins, RestCatalog, Server, Source, Topics, Warehouse,
};
use node::{BrokerView, StartError};
use security::{LoginModule, PlainMessage};
use service::{Access, Host, Running, Service, own_client, start_error};
use tokio::sync::Mutex;
use web::{Answering, Handler, LazyThread, Request};

const CLIENT_ID: &str = "iceberg-catalog";
const LISTENERS: &str = system_topics::ICEBERG.listeners[0].setting;
const LDAP_PASSWORD: &str = "ldap.java.naming.security.credentials";
const WAREHOUSE: &str = "iceberg";
/// How long a topic counts as no mirror before the links are read again.
const MIRRORS_AGE_MAX: Duration = Duration::from_secs(5);

pub(crate) const SERVICE: Service = Service {
    declaration: &system_topics::ICEBERG,
    needs: &[],
    is_required: false,
    start: |host, running| Box::pin(start(host, running)),
};

/// Returns the catalog and the warehouse that the settings name. Sends no request yet.
pub(crate) fn open(
    env: &Env,
    config: &ServerConfig,
    cluster: &Cluster,
) -> Result<(Arc<dyn Catalog>, Warehouse), String> {
    if config.iceberg.catalog_uri.is_empty() {
        let warehouse = built_in_warehouse(env, config)?;
        return Ok((Arc::new(BuiltInCatalog::new(cluster, warehouse.clone())), warehouse));
    }
    let url = Some(config.iceberg.warehouse_url.as_str()).filter(|url| !url.is_empty());
    let warehouse = Warehouse::foreign(env, url).map_err(warehouse_error)?;
    let catalog = RestCatalog::new(cluster, &config.iceberg, warehouse.clone());
    Ok((Arc::new(catalog.map_err(|error| error.to_string())?), warehouse))
}

/// A directory for other files than logs. It is inside the first log directory, since that may be a
/// container's only volume. Apache Kafka rejects unknown directories there, but skips every partition
/// of the metadata topic, and only uses partition 0.
pub(crate) fn data_directory(config: &ServerConfig) -> PathBuf {
    data_directory_in(config.log_manager.dirs().first().map_or(".", String::as_str))
}

fn data_directory_in(logs: &str) -> PathBuf {
    Path::new(logs).join(format!("{}-1", system_topics::CLUSTER_METADATA))
}

/// An existing warehouse stays in use when the order of the log directories changes.
pub(super) fn default_warehouse(env: &Env, config: &ServerConfig) -> PathBuf {
    let mut all = config.log_manager.dirs().iter().map(|it| data_directory_in(it).join(WAREHOUSE));
    all.find(|path| env.files().exists(path).unwrap_or(false))
        .unwrap_or_else(|| data_directory(config).join(WAREHOUSE))
}

fn built_in_warehouse(env: &Env, config: &ServerConfig) -> Result<Warehouse, String> {
    let mut url = config.iceberg.warehouse_url.clone();
    if url.is_empty() {
        let path = std::path::absolute(default_warehouse(env, config));
        url = format!("file://{}", path.map_err(warehouse_error)?.display());
    }
    Warehouse::built_in(env, &url).map_err(warehouse_error)
}

fn warehouse_error(error: impl std::fmt::Display) -> String {
    format!("iceberg.warehouse.url: {error}")
}

/// Listens. The thread starts with the first connection.
async fn start(host: Host<'_>, running: &mut Running) -> Result<(), StartError> {
    let Host { env, config, addresses, listeners, .. } = host;
    if !config.iceberg.catalog_uri.is_empty() {
        return Ok(());
    }
    let access = Access::beside_broker(host, CLIENT_ID).await.map_err(start_error)?;
    let own = own_client(env, config, addresses, CLIENT_ID).await.map_err(start_error)?;
    let warehouse = built_in_warehouse(env, config).map_err(start_error)?;
    let (thread, view) = (Arc::new(LazyThread::new(env, "catalog")), host.view.clone());
    let counted = warehouse.clone();
    view.add_metrics(move |text| lakehouse::warehouse_metrics::of_readers(&counted, text));
    running.thread = Some(Arc::clone(&thread));
    let handler: Arc<dyn Handler> = Arc::new(LazyServer(LazyLock::new(Box::new(move || {
        let env = thread.env();
        let logins = match access {
            Access::Open(client) => Logins::Open(Cluster::new(env, client)),
            Access::Users { users, logins, .. } => {
                let users = Users::new(env, users, logins, |cluster, _| cluster.clone());
                Logins::Users(Box::new(users.with_tenants()))
            }
        };
        let cluster = Cluster::new(env, own);
        let topics = NodeTopics { view, cluster: cluster.clone(), mirrors: Mutex::default() };
        Server::new(&cluster, warehouse, logins, Box::new(topics))
    }))));
    running
        .listen_at(env, budget::Service::Iceberg, (LISTENERS, listeners), (&[], &[]), &handler)
        .await
}

struct LazyServer(LazyLock<Server, Box<dyn FnOnce() -> Server + Send>>);

impl Handler for LazyServer {
    fn answer(&self, request: Request) -> Answering {
        self.0.answer(request)
    }
}

struct NodeTopics {
    view: BrokerView,
    cluster: Cluster,
    /// [`mirror::Links::source_ids`], and when they were read.
    mirrors: Mutex<(BTreeMap<String, String>, Option<Instant>)>,
}

impl Topics for NodeTopics {
    fn node_secret(&self) -> Option<Vec<u8>> {
        let config = self.view.config()?;
        config.static_config().get(LDAP_PASSWORD).map(|it| it.as_bytes().to_vec())
    }

    fn verifier(&self, user: &str) -> Option<Vec<u8>> {
        let (image, config) = (self.view.image()?, self.view.config()?);
        let of_scram = |mechanism: i8| {
            let found = image.scram.credentials.get(&(mechanism, wire::Str::copy_from(user)))?;
            Some(found.stored_key.to_vec())
        };
        let mut secrets = BTreeSet::new();
        secrets.extend((1..=2).filter_map(of_scram));
        for (name, value) in config.static_config().iter() {
            if let Some(keys) = config.static_config().keys_of_login(name)
                && name.ends_with("plain.sasl.jaas.config")
                && user == config::NodeKeys::USER
            {
                secrets.insert(keys.current().password.as_bytes().to_vec());
            } else if name.ends_with("plain.sasl.jaas.config")
                && let Ok(users) = LoginModule::parse(value)
                && let Some(password) = PlainMessage::password_of(&users, user)
            {
                secrets.insert(password.as_bytes().to_vec());
            }
        }
        (!secrets.is_empty()).then(|| secrets.into_iter().flatten().collect())
    }

    fn is_current<'a>(&'a self, source: &'a Source) -> Call<'a, bool> {
        Box::pin(async move {
            let Some(id) = self.view.topic_id(&source.topic).map(|id| id.to_string()) else {
                return Ok(false);
            };
            if id == source.topic_id {
                return Ok(true);
            }
            let (mut mirrors, now) = (self.mirrors.lock().await, self.cluster.env().now());
            let (ids, read) = &mut *mirrors;
            if ids.get(&id) != Some(&source.topic_id)
                && read.is_none_or(|at| at + MIRRORS_AGE_MAX < now)
            {
                let links = mirror::Links::open(&self.cluster).await;
                *ids = links.map_err(|error| Error::Unavailable(error.to_string()))?.source_ids();
                *read = Some(now);
            }
            Ok(ids.get(&id) == Some(&source.topic_id))
        })
    }
}
