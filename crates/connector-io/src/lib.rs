//! Connections from connectors to the systems of others: addresses, TLS, HTTP requests.

mod http;
mod stream;
mod trust;
mod url;

pub use http::{Http, Request};
pub use stream::{Stream, connect};
pub use tls::Settings as TlsSettings;
pub use trust::{TRUSTSTORE, TRUSTSTORE_PASSWORD, Trust, tls_settings};
pub use url::{Url, UrlError};
pub use web::Method;
pub use web::client::{Reply as Response, Unreachable};
pub use web::url::encode_but as encode;
