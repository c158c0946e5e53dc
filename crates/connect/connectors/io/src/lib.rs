//! What connectors share to reach external systems: URLs, TLS, HTTP, authentication, errors,
//! retries and logical types.

mod auth;
mod endpoint;
mod error;
mod http;
mod iso_time;
pub mod mysql_tls;
mod proxy;
mod retries;
mod stream;
mod trust;
mod url;

pub use auth::{Auth, Authenticator, token_target};
pub use connector::logical;
pub use endpoint::Endpoint;
pub use error::Error;
pub use http::{Http, Request};
pub use iso_time::IsoTime;
pub use proxy::read_proxy;
pub use retries::{Retries, RetryPolicy};
pub use stream::{Stream, connect};
pub use tls::Settings as TlsSettings;
pub use trust::{TRUSTSTORE, TRUSTSTORE_PASSWORD, Trust, tls_settings};
pub use url::{Url, UrlError};
pub use web::client::{ClientResponse as Response, Unreachable};
pub use web::url::encode_but as encode;
pub use web::{Method, Proxy};
