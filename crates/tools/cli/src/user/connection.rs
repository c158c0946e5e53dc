//! How a new user connects, for the clients that people use.

use client_core::new_user::{ClientListener, with_other_brokers};
use config::endpoint::HostPort;
use kafka_tools::error::Error;
use serde_json::json;

use super::super::{Context, Format};

/// What a client has to know.
pub(super) struct Connection {
    listener: ClientListener,
    user: String,
    password: String,
}

impl Connection {
    /// The user connects as this command did, except for the login.
    pub(super) async fn new(context: &Context<'_>, user: &str, password: String) -> Self {
        let properties = &context.properties;
        let cluster = context.admin.cluster();
        let servers = cluster.config().bootstrap_servers.clone().into_iter();
        let servers =
            Vec::from_iter(servers.map(|(host, port)| HostPort { host, port }.to_string()));
        let given = properties.get("security.protocol").unwrap_or_default();
        let protocol = if given.ends_with("SSL") { "SASL_SSL" } else { "SASL_PLAINTEXT" };
        let trust = properties.pairs().filter(|(name, _)| {
            name.starts_with("ssl.truststore.") && *name != "ssl.truststore.certificates"
        });
        let listener = ClientListener {
            servers: with_other_brokers(cluster, &servers.join(",")).await,
            protocol: protocol.to_owned(),
            authority: properties.get("ssl.truststore.certificates").map(str::to_owned),
            trust: trust.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        };
        Self { listener, user: super::login_name(context, user), password }
    }

    /// The properties for Java clients and for Kafka's tools.
    pub(super) fn java(&self) -> String {
        self.listener.java(&self.user, &self.password)
    }

    pub(super) fn print(&self, context: &mut Context<'_>) -> Result<(), Error> {
        let Self { listener, user, password } = self;
        if context.format == Format::Json {
            let ClientListener { servers, protocol, authority, .. } = listener;
            let object = json!({
                "user": user,
                "password": password,
                "bootstrap.servers": servers,
                "security.protocol": protocol,
                "sasl.mechanism": "SCRAM-SHA-512",
                "ca": authority,
            });
            context.terminal.print(format!("{object:#}"))?;
            return Ok(());
        }
        for (clients, text) in [
            ("Java, Kafka's tools (--command-config) and ottla (--config)", self.java()),
            ("librdkafka: C, Python, Go, .NET, Node", listener.librdkafka(user, password)),
            ("environment variables", listener.environment(user, password)),
        ] {
            context.terminal.print(format!("# {clients}\n{text}"))?;
        }
        context.terminal.print_error("Save the password now: it cannot be shown again.");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_get_the_same_facts_in_their_own_words() {
        let mut connection = ClientListener {
            servers: "kafka1:9093".to_owned(),
            protocol: "SASL_SSL".to_owned(),
            authority: Some("-----BEGIN\nabc=\n-----END\n".to_owned()),
            trust: Vec::new(),
        };
        let java = connection.java("ann", "secret");
        let read = config::properties::parse(java.as_bytes()).expect("properties");
        let authority = read.iter().find(|it| it.name == "ssl.truststore.certificates");
        assert_eq!(authority.map(|it| &*it.value), Some("-----BEGIN\nabc=\n-----END"));
        assert!(java.contains("required username=\"ann\" password=\"secret\";"));
        assert!(
            connection
                .librdkafka("ann", "secret")
                .contains("sasl.password=secret\nssl.ca.pem=-----BEGIN\\n")
        );
        assert!(
            connection
                .environment("ann", "secret")
                .ends_with("KAFKA_SSL_CA_PEM='-----BEGIN\nabc=\n-----END'\n")
        );
        connection.authority = None;
        connection.trust = vec![("ssl.truststore.location".to_owned(), "C:\\a.jks".to_owned())];
        assert!(
            connection.java("ann", "secret").ends_with("ssl.truststore.location=C:\\\\a.jks\n")
        );
    }
}
