//! HTTP as every part of a node serves it, on the sockets of `env`, so that it runs in a
//! simulation as well.
//!
//! A [`Handler`] answers requests; a body is whole or comes in pieces, both ways. An [`api`] is a
//! table of routes, from which its OpenAPI description follows. Bounds: connections at a time,
//! bytes of a request's head and body, and how long a connection may be silent. Where nobody logs
//! in, a [`Guard`] refuses what pages of other sites send through a browser; where users do, their
//! [`Credentials`] are in the request. Both sides can speak TLS. A server for
//! [streaming](Options::streaming) also speaks HTTP/2 and accepts WebSocket upgrades.

pub mod api;
pub mod audit;
mod authorization;
mod body;
pub mod client;
mod client_body;
mod credentials;
mod guard;
mod http2;
mod memory;
pub mod oauth;
mod proxy;
mod request;
mod response;
mod route;
mod server;
mod socket;
mod target;
mod thread;
mod tunnel;
pub mod url;

pub use authorization::{Authorization, BearerToken, RotatingPassword, VOUCHER};
pub use body::{Aborted, Body, BodyStream};
pub use credentials::Credentials;
pub use guard::Guard;
pub use hyper::header;
pub use hyper::{HeaderMap, Method};
pub use memory::RequestMemory;
pub use proxy::Proxy;
pub use request::{BodyError, Request, RequestBody, parsing_bytes};
pub use response::{Answering, Handler, Response, ready};
pub use route::{Lookup, Nodes, Route};
pub use server::{Limits, Options, serve};
pub use thread::LazyThread;
