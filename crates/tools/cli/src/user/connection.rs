//! How a new user connects, for the clients that people use.

use client_core::new_user::ClientListener;
use config::endpoint::HostPort;
use kafka_tools::error::Error;
use serde_json::json;

use super::super::{Context, Format};

/// Brokers are added to the bootstrap servers up to this number.
const SERVERS_WANTED: usize = 3;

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
        // The given servers work without the others.
        let brokers = cluster.metadata(Some(&[])).await.map(|it| it.brokers).unwrap_or_default();
        let brokers: Vec<_> = brokers
            .iter()
            .filter_map(|it| Some((it.host.to_string(), u16::try_from(it.port).ok()?)))
            .collect();
        let given = properties.get("security.protocol").unwrap_or_default();
        let protocol = if given.ends_with("SSL") { "SASL_SSL" } else { "SASL_PLAINTEXT" };
        let trust = properties.pairs().filter(|(name, _)| {
            name.starts_with("ssl.truststore.") && *name != "ssl.truststore.certificates"
        });
        let listener = ClientListener {
            servers: servers(&cluster.config().bootstrap_servers, &brokers),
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

/// Adds other brokers to the `given` ones, so that a client can start while one is down. Any other
/// address, such as a load balancer's, may outlive the brokers' own and gets no additions.
fn servers(given: &[(String, u16)], brokers: &[(String, u16)]) -> String {
    let names_broker = given.iter().any(|it| brokers.contains(it));
    let room = if names_broker { SERVERS_WANTED.saturating_sub(given.len()) } else { 0 };
    let others = brokers.iter().filter(|it| !given.contains(it)).take(room);
    let all = given.iter().chain(others).cloned();
    all.map(|(host, port)| HostPort { host, port }.to_string()).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_does_not_depend_on_one_broker() {
        let brokers = ["a", "b", "::1", "d"].map(|host| (host.to_owned(), 9));
        assert_eq!(servers(&brokers[1..2], &brokers), "b:9,a:9,[::1]:9");
        assert_eq!(servers(&brokers, &brokers), "a:9,b:9,[::1]:9,d:9");
        assert_eq!(servers(&brokers[..1], &[]), "a:9");
        assert_eq!(servers(&[("balancer".to_owned(), 9)], &brokers), "balancer:9");
    }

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
