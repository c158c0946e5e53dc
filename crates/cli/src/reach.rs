//! Connects to a cluster for the commands of `ottla`. If a server does not answer properly, it
//! finds out why instead of trying again.

use std::time::Duration;

use client::{ClientConfig, Cluster, Error as ClientError, probe};
use env::Env;
use kafka_tools::error::Error;
use wire::ApiKey;

/// A server that does not answer for this time may not be a broker.
const SUSPICIOUS: Duration = Duration::from_secs(2);

/// Connects to a cluster and checks that a broker answers.
///
/// # Errors
/// No server answers, or it is not a broker.
pub(super) async fn connect(env: &Env, config: ClientConfig) -> Result<Cluster, Error> {
    let servers = config.bootstrap_servers.clone();
    let cluster = Cluster::new(env, config);
    let asked = cluster.clone();
    let mut any = std::pin::pin!(asked.any());
    let opened = tokio::select! {
        biased;
        opened = &mut any => opened,
        () = env.sleep(SUSPICIOUS) => match foreign(env, &servers).await {
            Some(error) => Err(error),
            None => any.await,
        },
    };
    let opened = match opened {
        Ok(opened) => opened,
        Err(error) if is_silent(&error) => {
            return Err(foreign(env, &servers).await.unwrap_or(error).into());
        }
        Err(error) => return Err(error.into()),
    };
    // A controller also answers, but it does not serve requests about topics and groups.
    opened.version(ApiKey::Metadata, i16::MAX)?;
    Ok(cluster)
}

/// Tells whether a server accepted the connection but did not send a useful response.
fn is_silent(error: &ClientError) -> bool {
    match error {
        ClientError::NoBootstrapServer(reasons) => reasons.iter().any(is_silent),
        ClientError::Connection { source, .. } => {
            source.kind() == std::io::ErrorKind::ConnectionReset
        }
        ClientError::TimedOut { .. } => true,
        _ => false,
    }
}

/// Finds the first server that does not use Kafka's protocol, and returns an error with the
/// protocol that it uses.
async fn foreign(env: &Env, servers: &[(String, u16)]) -> Option<ClientError> {
    for (host, port) in servers {
        if let Some(speaks) = probe(env, host, *port).await {
            return Some(ClientError::Foreign { address: format!("{host}:{port}"), speaks });
        }
    }
    None
}
