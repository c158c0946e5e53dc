//! The address of a Schema Registry.

use std::sync::Arc;

use web::Credentials;

/// Where schemas are (`schema.registry.url`).
#[derive(Clone, Debug)]
pub struct SchemaRegistry {
    pub host: String,
    pub port: u16,
    /// Makes it `https`.
    pub tls: Option<Arc<tls::Connector>>,
    /// The name and the password that it wants.
    pub credentials: Option<Credentials>,
}

impl From<(String, u16)> for SchemaRegistry {
    /// One that needs neither TLS nor a login.
    fn from((host, port): (String, u16)) -> Self {
        Self { host, port, tls: None, credentials: None }
    }
}
