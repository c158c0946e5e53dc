//! `ottla client-config`: finds the cluster's TLS listeners, and writes files for their clients.

mod formats;

use std::collections::BTreeMap;
use std::path::Path;

use config::endpoint::{HostPort, is_loopback, parse_host_port};
use kafka_tools::error::Error;
use system_topics::{DECLARATIONS, Listener};

use self::formats::{CA_FILE, Client, TRUSTSTORE_FILE, TRUSTSTORE_PASSWORD};
use crate::client_file::{credentials, has_tls, tls_settings};
use crate::discovery::broker_settings;
use crate::{Context, Format};

pub(super) async fn run(directory: &Path, context: &mut Context<'_>) -> Result<(), Error> {
    let properties = context.properties.clone();
    let login = credentials(&properties).filter(|_| has_tls(&properties)).ok_or_else(|| {
        Error::Refused("--config must name client properties with SASL_SSL and a password".into())
    })?;
    if [&login.name, &login.password].iter().any(|it| it.contains(char::is_control)) {
        return Err(Error::Refused("the user name or password has a control character".into()));
    }
    let directory = std::path::absolute(directory)?;
    let mechanism = properties.get("sasl.mechanism").unwrap_or_default().to_owned();
    let jaas = properties.get("sasl.jaas.config").unwrap_or_default().to_owned();
    let (brokers, listeners) = (Vec::new(), BTreeMap::new());
    let mut client = Client { directory, login, mechanism, jaas, brokers, listeners };
    discover(&mut client, context).await?;

    let (files, settings) = (context.env.files(), tls_settings(&properties));
    let unreadable = |error: tls::TlsError| Error::Refused(error.to_string());
    let pem = tls::PemStores::read(files, &settings).map_err(unreadable)?.trusted;
    let jks = tls::java_truststore(files, &settings, TRUSTSTORE_PASSWORD).map_err(unreadable)?;
    let mut contents = vec![(CA_FILE, pem.into_bytes()), (TRUSTSTORE_FILE, jks)];
    contents.extend(client.files().into_iter().map(|(name, text)| (name, text.into_bytes())));
    let paths: Vec<String> = contents.iter().map(|(name, _)| client.path(name)).collect();
    if let Some(path) = paths.iter().find(|path| files.exists(path.as_str()).unwrap_or(false)) {
        return Err(Error::Refused(format!("{path} already exists; choose another directory")));
    }
    for (path, (_, content)) in paths.iter().zip(&contents) {
        let created = files.create_dir_all(&client.directory);
        let written = created.and_then(|()| files.write_secret(path, content));
        written.map_err(|error| Error::Refused(format!("cannot write {path}: {error}")))?;
    }
    let is_json = context.format == Format::Json;
    let text = if is_json { serde_json::json!(paths).to_string() } else { paths.join("\n") };
    Ok(context.terminal.print(text)?)
}

/// Adds the addresses of the brokers and of their services.
async fn discover(client: &mut Client, context: &mut Context<'_>) -> Result<(), Error> {
    let metadata = context.admin.cluster().metadata(Some(&[])).await?;
    // A tenant is not shown the brokers' own settings.
    let is_tenant = context.admin.cluster().tenant().await?.is_some();
    let mut is_assumed = false;
    for broker in &metadata.brokers {
        let port = u16::try_from(broker.port).unwrap_or_default();
        client.brokers.push(HostPort { host: broker.host.to_string(), port });
        let described = broker_settings(&context.admin, broker.node_id).await;
        let settings = described.ok().filter(|_| !is_tenant);
        is_assumed |= settings.is_none();
        for listener in DECLARATIONS.iter().flat_map(|it| it.listeners) {
            let value = match &settings {
                Some(settings) => {
                    let entry = settings.iter().find(|it| &*it.name == listener.setting);
                    entry.and_then(|it| it.value.as_deref()).unwrap_or_default().to_owned()
                }
                None => listener.exposed(),
            };
            if let Some(address) = reachable(listener, &value, &broker.host) {
                client.listeners.entry(listener.setting).or_default().push(address);
            }
        }
    }
    if is_assumed {
        context.terminal.print_error(
            "ottla: cannot describe the brokers' settings; assuming the ports of services.expose",
        );
    } else if client.listeners.is_empty() {
        context
            .terminal
            .print_error("ottla: no service has a TLS listener; set services.expose=true");
    }
    Ok(())
}

/// Returns the first TLS address in a listener's setting that a client of `broker` can reach.
fn reachable(listener: &Listener, value: &str, broker: &str) -> Option<HostPort> {
    let values = value.split(',').map(|it| it.trim().trim_end_matches('/'));
    let with_tls = values.filter(|it| !listener.takes_urls || it.starts_with(listener.tls.0));
    let mut addresses = with_tls.filter_map(parse_host_port);
    let mut address = addresses.find(|it| !is_loopback(&it.host) || is_loopback(broker))?;
    if matches!(address.host.as_str(), "" | "0.0.0.0" | "::") {
        broker.clone_into(&mut address.host);
    }
    Some(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_remote_listeners_with_tls_get_the_password() {
        let listener = &system_topics::REGISTRY.listeners[0];
        let found = |value: &str| reachable(listener, value, "kafka1").map(|it| it.to_string());
        assert_eq!(found("http://:1, https://localhost:2"), None);
        assert_eq!(found("http://:1, https://[::]:2/").unwrap(), "kafka1:2");
        assert_eq!(found("https://other:3").unwrap(), "other:3");
    }
}
