//! Keeps the tables in a broker's data directory with that broker when others join it.

use std::path::PathBuf;
use std::time::Duration;

use client_core::{Admin, Cluster, ConfigChange, Str};
use config::ServerConfig;
use env::Env;
use jobs::Host;
use metadata::{Image, ResourceType};
use system_topics::ICEBERG_CATALOG;
use system_topics::settings::WAREHOUSE_BROKER;
use tokio::sync::watch;

use crate::error::Error;
use crate::settings::is_unshared;

const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The broker with the files; `None` without a catalog. Until it has recorded itself, it is known by
/// the catalog's topic, which it created alone, but which may be reassigned later.
pub(crate) fn broker(image: &Image) -> Option<i32> {
    let catalog = image.topics.partition(ICEBERG_CATALOG, 0)?;
    recorded(image).or_else(|| catalog.replicas.first().copied())
}

fn recorded(image: &Image) -> Option<i32> {
    let id: i32 = image.configs.of_cluster(WAREHOUSE_BROKER)?.parse().ok()?;
    image.cluster.brokers.contains_key(&id).then_some(id)
}

fn is_unclaimed(image: &Image, config: &ServerConfig) -> bool {
    is_unshared(image, config) && broker(image).is_some() && recorded(image).is_none()
}

/// Records this broker once others have joined, if `directory` has tables. Runs until it stops.
pub async fn claim_warehouse(
    env: &Env,
    host: &dyn Host,
    mut changes: watch::Receiver<()>,
    directory: PathBuf,
) {
    while let Some(due) =
        host.state().map(|it| is_unclaimed(&it.0, &it.1).then_some(it.1.node.node_id))
    {
        if let Some(id) = due {
            if let Err(error) = Box::pin(claim(env, host, id, directory.clone())).await {
                tracing::warn!("cannot record that this broker has the Iceberg tables: {error}");
            }
            env.sleep(RETRY_INTERVAL).await;
        } else if changes.changed().await.is_err() {
            return;
        }
    }
}

async fn claim(env: &Env, host: &dyn Host, id: i32, directory: PathBuf) -> Result<(), Error> {
    let files = env.files().clone();
    let entries = env.blocking(move || files.read_dir(directory).unwrap_or_default()).await;
    if entries.iter().all(|it| !it.is_dir || it.name.starts_with('.')) {
        return Ok(());
    }
    let client = host.client().await.map_err(|halt| Error::Retry(halt.to_string()))?;
    record(&Admin::new(&Cluster::new(env, client)), id)
        .await
        .map_err(|it| Error::Retry(it.to_string()))
}

pub(crate) async fn record(admin: &Admin, id: i32) -> Result<(), client_core::Error> {
    let change = (Str::from(WAREHOUSE_BROKER), ConfigChange::Set(Str::copy_from(&id.to_string())));
    admin.alter_configs(ResourceType::Broker.code(), &Str::from(""), vec![change]).await
}
