//! TLS on connections: keystores and truststores from the settings of Apache Kafka, certificate
//! verification by Java's rules, and the principals in certificates.

mod acceptor;
mod certificate;
mod chain;
mod connector;
mod der;
mod encrypted_key;
mod expiry;
mod export;
mod host_name;
mod identity;
mod in_process;
mod inspect;
mod jks;
mod mapping;
mod name;
mod p521;
mod pem;
mod rejection;
mod session;
mod settings;
mod signatures;
mod stores;
#[cfg(test)]
mod tests;
mod verifier;

pub use acceptor::Acceptor;
pub use connector::{Connector, client_config, client_config_with_aliases};
pub use expiry::{Expiry, Validity};
pub use export::{PemStores, java_truststore};
pub use inspect::{Inspection, Problem, inspect};
pub use session::Peer;
pub use settings::{Fingerprint, Settings, TlsError, provider};
pub use signatures::{server_end_point, verify_tls12, verify_tls13};
