//! Whether the source of a recovery still runs. Only what it does now counts, not what it did recently.
//!
//! No credentials are sent: its addresses may belong to someone else by now.

use std::time::Duration;

use client_core::{BoxFuture, ClientConfig, Cluster, Speaks, probe};
use env::Env;
use futures_util::future::{Either, select};
use object_storage::Store;

use super::{Recovery, RecoveryStatus};
use crate::manifest::Summary;
use crate::{Error, last_written, repository};

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// A cluster with traffic and continuous backup writes again within this time.
const SILENCE_MS: i64 = 12_000;
const POLL_MS: i64 = 2_000;

impl Recovery {
    /// Describes a sign of life. `None` does not prove that the source is down.
    pub fn sign_of_life<'a>(
        &'a self,
        cluster: &'a Cluster,
        store: Option<&'a Store>,
    ) -> BoxFuture<'a, Result<Option<String>, Error>> {
        Box::pin(async move {
            let sign = sign_of_life(cluster, &self.cluster_id, &self.addresses).await?;
            match store.zip(self.backup.as_ref()) {
                Some((store, backup)) if sign.is_none() && backup.is_scheduled => {
                    writes(cluster.env(), store, backup).await
                }
                _ => Ok(sign),
            }
        })
    }
}

/// Describes a broker of the source that responds at one of these addresses, each a `host:port`.
pub fn sign_of_life<'a>(
    cluster: &'a Cluster,
    source_cluster_id: &'a str,
    addresses: &'a [String],
) -> BoxFuture<'a, Result<Option<String>, Error>> {
    Box::pin(async move {
        let own = RecoveryStatus::read(cluster).await?.addresses;
        let mut probes: Vec<BoxFuture<'_, Option<String>>> = Vec::new();
        for address in addresses {
            // A rebuilt cluster often has the addresses of the lost one.
            if !own.contains(address) {
                probes.push(Box::pin(responds(cluster.env(), address, source_cluster_id)));
            }
        }
        Ok(repository::all(probes).await.into_iter().flatten().next())
    })
}

async fn responds(env: &Env, address: &str, cluster_id: &str) -> Option<String> {
    let config = ClientConfig::new(address, "ottla-recover").ok()?;
    let (host, port) = config.bootstrap_servers.first()?.clone();
    let source = Cluster::new(env, ClientConfig { api_timeout: PROBE_TIMEOUT, ..config });
    let connecting = select(source.to(&host, port), Box::pin(env.sleep(PROBE_TIMEOUT)));
    let is_connected = matches!(connecting.await, Either::Left((Ok(_), _)));
    let is_alive = if is_connected {
        let asking = Box::pin(source.metadata(Some(&[])));
        match select(asking, Box::pin(env.sleep(PROBE_TIMEOUT))).await {
            Either::Left((Ok(it), _)) => it.cluster_id.as_deref() == Some(cluster_id),
            // A broker that requires a login does not name its cluster.
            _ => true,
        }
    } else {
        probe(env, &host, port).await == Some(Speaks::Tls)
    };
    is_alive.then(|| format!("its broker at {address} responds"))
}

async fn writes(env: &Env, store: &Store, backup: &Summary) -> Result<Option<String>, Error> {
    let before_ms = last_written(store, backup).await?;
    let mut silent_ms = env.clock().wall_ms().saturating_sub(before_ms).max(0);
    while silent_ms < SILENCE_MS {
        env.sleep(Duration::from_millis(POLL_MS.unsigned_abs())).await;
        if last_written(store, backup).await? > before_ms {
            return Ok(Some(format!("it is writing backups to {store}")));
        }
        silent_ms += POLL_MS;
    }
    Ok(None)
}
