//! Scheduled backups beside a broker.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use backup::{Passphrase, Schedule, ScheduleOptions};
use client_core::Cluster;
use config::ServerConfig;
use encryption::KeyStore;
use env::{Env, Task};
use node::{Node, StartError};
use object_storage::{Store, process_variables};
use wire::extension::report::STORAGE;

use crate::services::http_access::own_client;
use crate::services::products::start_error;

const CLIENT_ID: &str = "ottla-backup";

/// Opens the location of scheduled backups, if the node has one. It sends no request.
///
/// # Errors
/// The URL is not valid, or there are no credentials.
pub(crate) fn open_store(env: &Env, config: &ServerConfig) -> Result<Option<Store>, StartError> {
    let url = &config.products.backup_url;
    if url.is_empty() || !config.node.process_roles.broker {
        return Ok(None);
    }
    let store = Store::from_url(env, url, &process_variables(env));
    store.map(Some).map_err(|error| StartError::Unsupported(format!("backup.url: {error}")))
}

/// The schedule of a node, on a thread of its own. Dropping this stops it.
pub(crate) struct Backups(Task<()>);

impl Backups {
    /// Starts the schedule if the node has a location. It is a client with the node's own principal.
    pub(crate) async fn start(
        env: &Env,
        config: &ServerConfig,
        node: &Node,
        addresses: &[(String, SocketAddr)],
    ) -> Result<Option<Self>, StartError> {
        if open_store(env, config)?.is_none() {
            return Ok(None);
        }
        let client = own_client(env, config, addresses, CLIENT_ID).await.map_err(start_error)?;
        let own = env.separate("backup").map_err(start_error)?;
        let Some(store) = open_store(&own, config)? else { return Ok(None) };
        let (products, duration) =
            (&config.products, |ms: i64| ms.try_into().ok().map(Duration::from_millis));
        let options = ScheduleOptions {
            node_id: config.node.node_id,
            key_store: KeyStore::open(&own, &config.encryption).map_err(StartError::Unsupported)?,
            interval: duration(products.backup_interval_ms).unwrap_or_default(),
            retention: duration(products.backup_retention_ms),
            passphrase: (products.backup_passphrase.as_ref().map(config::Password::reveal))
                .filter(|text| !text.is_empty())
                .map(|text| Passphrase(text.to_owned())),
        };
        let schedule = Arc::new(Schedule::new(store, options));
        let Some(view) = node.broker_view() else { return Ok(None) };
        let (measured, clock) = (Arc::clone(&schedule), env.clock().clone());
        view.add_metrics(move |text| measured.status().write_metrics(text, clock.wall_ms()));
        let (reported, clock) = (Arc::clone(&schedule), env.clock().clone());
        view.add_report(STORAGE, move |_| reported.status().report(clock.wall_ms()));
        let cluster = Cluster::new(&own, client);
        Ok(Some(Backups(own.spawn("backups", async move { schedule.run(&cluster).await }))))
    }
}

impl Drop for Backups {
    fn drop(&mut self) {
        self.0.abort();
    }
}
