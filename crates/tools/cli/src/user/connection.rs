//! How a new user connects, for the clients that people use.

use kafka_tools::error::Error;
use serde_json::json;

use super::super::{Context, Format};

/// What a client has to know.
pub(super) struct Connection {
    servers: String,
    protocol: String,
    user: String,
    password: String,
    /// The certificates to trust, as PEM; `None` if the system's are right.
    authority: Option<String>,
    /// Other properties about trust, such as a Java store.
    trust: Vec<(String, String)>,
}

impl Connection {
    /// The user connects as this command did, except for the login.
    pub(super) fn new(context: &Context<'_>, user: &str, password: String) -> Self {
        let properties = &context.properties;
        let servers = context.admin.cluster().config().bootstrap_servers.iter();
        let servers = servers.map(|(host, port)| {
            if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
        });
        let given = properties.get("security.protocol").unwrap_or_default();
        let protocol = if given.ends_with("SSL") { "SASL_SSL" } else { "SASL_PLAINTEXT" };
        let trust = properties.pairs().filter(|(name, _)| {
            name.starts_with("ssl.truststore.") && *name != "ssl.truststore.certificates"
        });
        Self {
            servers: servers.collect::<Vec<_>>().join(","),
            protocol: protocol.to_owned(),
            user: super::login_name(context, user),
            password,
            authority: properties.get("ssl.truststore.certificates").map(str::to_owned),
            trust: trust.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        }
    }

    /// The properties for Java clients and for Kafka's tools.
    pub(super) fn java(&self) -> String {
        let Self { servers, protocol, user, password, authority, trust } = self;
        let mut text = format!(
            "bootstrap.servers={servers}\nsecurity.protocol={protocol}\n\
             sasl.mechanism=SCRAM-SHA-512\n\
             sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
             username=\"{user}\" password=\"{password}\";\n"
        );
        for (name, value) in trust {
            text += &format!("{name}={}\n", value.replace('\\', "\\\\"));
        }
        if let Some(authority) = authority {
            text += &format!("ssl.truststore.certificates={}\n", one_line(authority));
        }
        text
    }

    fn librdkafka(&self) -> String {
        let Self { servers, protocol, user, password, authority, .. } = self;
        let mut text = format!(
            "bootstrap.servers={servers}\nsecurity.protocol={protocol}\n\
             sasl.mechanisms=SCRAM-SHA-512\nsasl.username={user}\nsasl.password={password}\n"
        );
        if let Some(authority) = authority {
            text += &format!("ssl.ca.pem={}\n", one_line(authority));
        }
        text
    }

    fn environment(&self) -> String {
        let Self { servers, protocol, user, password, authority, .. } = self;
        let mut text = format!(
            "KAFKA_BOOTSTRAP_SERVERS={servers}\nKAFKA_SECURITY_PROTOCOL={protocol}\n\
             KAFKA_SASL_MECHANISM=SCRAM-SHA-512\nKAFKA_SASL_USERNAME={user}\n\
             KAFKA_SASL_PASSWORD={password}\n"
        );
        if let Some(authority) = authority {
            text += &format!("KAFKA_SSL_CA_PEM='{}'\n", authority.trim_end());
        }
        text
    }

    pub(super) fn print(&self, context: &mut Context<'_>) -> Result<(), Error> {
        if context.format == Format::Json {
            let Self { servers, protocol, user, password, authority, .. } = self;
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
            ("librdkafka: C, Python, Go, .NET, Node", self.librdkafka()),
            ("environment variables", self.environment()),
        ] {
            context.terminal.print(format!("# {clients}\n{text}"))?;
        }
        context.terminal.print_error("Save the password now: it cannot be shown again.");
        Ok(())
    }
}

/// PEM as a value of a properties file, or in a string of most languages.
fn one_line(pem: &str) -> String {
    pem.trim_end().lines().collect::<Vec<_>>().join("\\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_get_the_same_facts_in_their_own_words() {
        let mut connection = Connection {
            servers: "kafka1:9093".to_owned(),
            protocol: "SASL_SSL".to_owned(),
            user: "ann".to_owned(),
            password: "secret".to_owned(),
            authority: Some("-----BEGIN\nabc=\n-----END\n".to_owned()),
            trust: Vec::new(),
        };
        let java = connection.java();
        let read = config::properties::parse(java.as_bytes()).expect("properties");
        let authority = read.iter().find(|it| it.name == "ssl.truststore.certificates");
        assert_eq!(authority.map(|it| &*it.value), Some("-----BEGIN\nabc=\n-----END"));
        assert!(java.contains("required username=\"ann\" password=\"secret\";"));
        assert!(connection.librdkafka().contains("sasl.password=secret\nssl.ca.pem=-----BEGIN\\n"));
        assert!(
            connection.environment().ends_with("KAFKA_SSL_CA_PEM='-----BEGIN\nabc=\n-----END'\n")
        );
        connection.authority = None;
        connection.trust = vec![("ssl.truststore.location".to_owned(), "C:\\a.jks".to_owned())];
        assert!(connection.java().ends_with("ssl.truststore.location=C:\\\\a.jks\n"));
    }
}
