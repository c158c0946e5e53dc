//! The first user of a secure cluster, and how people connect.

use std::io::Write as _;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use client::{Admin, ClientConfig, Cluster, ScramChange};
use config::StaticConfig;
use env::Env;
use node::StartError;
use node::join::login;
use security::ScramHash;
use wire::Str;

use super::cluster_file::{Password, one_line};
use super::{CLIENT_FILE, CLUSTER_FILE, Secure};

/// The user that may do everything.
const ADMIN: &str = "admin";
/// How often a password is hashed, as Apache Kafka's tools do it.
const ITERATIONS: i32 = 8_192;
const LISTENER: &str = "SASL_SSL";

impl Secure {
    /// Completes the files now that the node serves at `addresses`, and tells on standard output
    /// how to connect.
    ///
    /// # Errors
    /// The first user cannot be made, or a file cannot be written.
    pub(crate) async fn announce(
        &mut self,
        env: &Env,
        settings: &StaticConfig,
        addresses: &[(String, SocketAddr)],
    ) -> Result<(), StartError> {
        let Some((_, bound)) = addresses.iter().find(|(name, _)| name == LISTENER) else {
            return Ok(());
        };
        let name = self.names.first().map_or("localhost", String::as_str);
        let name = if name.contains(':') { format!("[{name}]") } else { name.to_owned() };
        let server = format!("{name}:{}", bound.port());
        let client = self.folder.join(CLIENT_FILE);
        if !self.cluster.has_user {
            let password = make_admin(env, settings, *bound).await?;
            let text = client_file(&server, &password, &self.cluster.authority.certificate);
            self.write(env, CLIENT_FILE, &text)?;
            self.cluster.has_user = true;
        }
        self.cluster.bootstrap = server.clone();
        self.write(env, CLUSTER_FILE, &self.cluster.to_text())?;
        let mut text = String::new();
        if env.files().exists(&client).unwrap_or(false) {
            let client = client.display();
            text = format!(
                "Connect as {ADMIN}:  ottla topic --config {client}\n\
                 or with any tool:  kafka-topics.sh --bootstrap-server {server} --command-config \
                 {client} --list\n\
                 Make a user:       ottla user create NAME --prefix NAME. --config {client}\n"
            );
        }
        text += &format!(
            "Add a node:        ottla start --join {CLUSTER_FILE}, with a copy of {}\n",
            self.folder.join(CLUSTER_FILE).display()
        );
        // A closed stdout is no reason not to serve.
        let _ = std::io::stdout().write_all(text.as_bytes());
        Ok(())
    }
}

/// Makes the user, or gives it a new password where a start was cut short before anybody was told
/// the old one.
async fn make_admin(
    env: &Env,
    settings: &StaticConfig,
    bound: SocketAddr,
) -> Result<Password, StartError> {
    let mut address = bound;
    if address.ip().is_unspecified() {
        address.set_ip(IpAddr::V4(Ipv4Addr::LOCALHOST));
    }
    let failed = |error: client::Error| {
        StartError::Unsupported(format!("the user {ADMIN} cannot be made: {error}"))
    };
    let mut config = ClientConfig::new(&address.to_string(), "ottla-secure").map_err(failed)?;
    config.api_timeout = Duration::from_secs(30);
    config.security = login(settings)?;
    let password = Password::new(env);
    let admin = Admin::new(&Cluster::new(env, config));
    // A request may name a user only once.
    for hash in [ScramHash::Sha256, ScramHash::Sha512] {
        let mut salt = vec![0; 16];
        env.random().fill(&mut salt);
        let salted_password = hash.salted(&password.0, &salt, ITERATIONS);
        let (mechanism, iterations) = (hash.code(), ITERATIONS);
        let change = ScramChange::Upsert { mechanism, iterations, salt, salted_password };
        admin.alter_scram(&Str::from_static(ADMIN), vec![change]).await.map_err(failed)?;
    }
    Ok(password)
}

fn client_file(server: &str, Password(password): &Password, authority: &str) -> String {
    let authority = one_line(authority);
    format!(
        "# For Kafka's tools (--command-config) and Java clients; whoever has it may do anything.\n\
         bootstrap.servers={server}\n\
         security.protocol=SASL_SSL\n\
         sasl.mechanism=SCRAM-SHA-512\n\
         sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
         username=\"{ADMIN}\" password=\"{password}\";\n\
         ssl.truststore.type=PEM\n\
         ssl.truststore.certificates={authority}\n"
    )
}
