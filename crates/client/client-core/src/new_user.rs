//! What `ottla user create` and the console give a new user: a password, ACLs and client settings.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use env::Env;
use wire::Str;
use wire::acl::{ALL, ALLOW, GROUP, PREFIXED, TOPIC, TRANSACTIONAL_ID};

use crate::{AclRule, BoxFuture, Cluster, ResourcePattern};

/// Brokers are added to the bootstrap servers up to this number.
const SERVERS_WANTED: usize = 3;
const TYPES: [i8; 3] = [TOPIC, GROUP, TRANSACTIONAL_ID];

/// Says why a name cannot be a user's.
pub fn name_problem(name: &str) -> Option<String> {
    // SCRAM has no other names (RFC 5802), and a quote would end the name in a JAAS line.
    let is_valid = |letter: char| letter.is_ascii_graphic() && !"\"'\\;".contains(letter);
    let reason = match name {
        "*" => "in an ACL it means every user",
        "ANONYMOUS" => "in an ACL it means every unauthenticated client",
        _ if name.is_empty() || !name.chars().all(is_valid) => {
            "use printable ASCII without spaces, quotes, backslashes and semicolons"
        }
        _ => return None,
    };
    Some(format!("'{name}' is not a valid user name: {reason}"))
}

/// Returns 32 letters and digits, which need no quotes anywhere.
pub fn random_password(env: &Env) -> String {
    let mut random = [0; 24];
    env.random().fill(&mut random);
    URL_SAFE_NO_PAD.encode(random).replace(['-', '_'], "x")
}

/// The permissions to everything with names that begin with `prefix`.
pub fn on_prefix(prefix: &str, principal: &Str) -> Vec<(ResourcePattern, AclRule)> {
    let rule = AclRule {
        principal: principal.clone(),
        host: Str::from_static("*"),
        operation: ALL,
        permission: ALLOW,
    };
    let pattern = |resource_type| ResourcePattern {
        resource_type,
        name: Str::copy_from(prefix),
        pattern_type: PREFIXED,
    };
    TYPES.map(|of_type| (pattern(of_type), rule.clone())).into()
}

/// Adds other brokers to the bootstrap servers, so that a client can start while one is down. Any other
/// address, such as a load balancer's, may outlive the brokers' own and gets no additions.
pub fn with_other_brokers<'a>(cluster: &'a Cluster, servers: &'a str) -> BoxFuture<'a, String> {
    Box::pin(async move {
        // The given servers work without the others.
        let brokers = cluster.metadata(Some(&[])).await.map(|it| it.brokers).unwrap_or_default();
        extended(servers, &Vec::from_iter(brokers.iter().map(|it| address(&it.host, it.port))))
    })
}

fn address(host: &str, port: i32) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

fn extended(servers: &str, brokers: &[String]) -> String {
    let mut all = Vec::from_iter(servers.split(',').map(str::trim));
    if brokers.iter().any(|it| all.contains(&it.as_str())) {
        for broker in brokers.iter().map(String::as_str) {
            if all.len() < SERVERS_WANTED && !all.contains(&broker) {
                all.push(broker);
            }
        }
    }
    all.join(",")
}

/// A listener with SCRAM-SHA-512, as its clients have to know it. Logins are not escaped.
#[derive(Clone, Debug)]
pub struct ClientListener {
    pub servers: String,
    pub protocol: String,
    /// The certificates to trust, as PEM; `None` if the system's are right.
    pub authority: Option<String>,
    /// Other properties about trust, such as a Java store.
    pub trust: Vec<(String, String)>,
}

impl ClientListener {
    pub fn new(servers: String, protocol: &str, authority: Option<&str>) -> Self {
        let authority = authority.filter(|_| protocol.ends_with("SSL")).map(str::to_owned);
        let store = authority.iter().map(|_| ("ssl.truststore.type".to_owned(), "PEM".to_owned()));
        let trust = store.collect();
        Self { servers, protocol: protocol.to_owned(), authority, trust }
    }

    /// The properties for Java clients and for Kafka's tools.
    pub fn java(&self, user: &str, password: &str) -> String {
        let Self { servers, protocol, authority, trust } = self;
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

    pub fn librdkafka(&self, user: &str, password: &str) -> String {
        let Self { servers, protocol, authority, .. } = self;
        let mut text = format!(
            "bootstrap.servers={servers}\nsecurity.protocol={protocol}\n\
             sasl.mechanisms=SCRAM-SHA-512\nsasl.username={user}\nsasl.password={password}\n"
        );
        if let Some(authority) = authority {
            text += &format!("ssl.ca.pem={}\n", one_line(authority));
        }
        text
    }

    pub fn environment(&self, user: &str, password: &str) -> String {
        let Self { servers, protocol, authority, .. } = self;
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
}

/// PEM as a value of a properties file, or in a string of most languages.
fn one_line(pem: &str) -> String {
    pem.trim_end().lines().collect::<Vec<_>>().join("\\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_does_not_depend_on_one_broker() {
        let brokers = ["a", "b", "::1", "d"].map(|host| address(host, 9));
        assert_eq!(extended("b:9", &brokers), "b:9,a:9,[::1]:9");
        assert_eq!(extended(&brokers.join(","), &brokers), "a:9,b:9,[::1]:9,d:9");
        assert_eq!(extended("a:9", &[]), "a:9");
        assert_eq!(extended("balancer:9", &brokers), "balancer:9");
    }
}
