//! Nodes that reach each other over simulated sockets.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client_core::Security;
use env::{Env, Sim};
use net::{Call, Handler, Limits, ListenerSpec, SecurityProtocol, Server};
use peers::{Address, Peers, Purpose};
use wire::messages::{ApiVersionsResponse, api_versions_response::ApiVersion};
use wire::{ApiKey, Reader, RequestHeader, response_frame};

/// Answers ApiVersions, and closes the connection after anything else.
struct Versions;

impl Handler for Versions {
    fn call(&self, _connection: &Arc<net::Connection>, frame: Bytes) -> Call {
        let header = RequestHeader::read(&mut Reader::new(frame)).expect("a header");
        if header.api_key() != Ok(ApiKey::ApiVersions) {
            return Call::Ready(net::Reply::close("enough".to_owned()));
        }
        let vote = ApiVersion { api_key: 52, min_version: 0, max_version: 1, ..Default::default() };
        let response = ApiVersionsResponse { api_keys: vec![vote], ..Default::default() };
        let version = header.request_api_version;
        let frame = response_frame(ApiKey::ApiVersions, version, header.correlation_id, &response);
        Call::Ready(net::Reply::frame(frame.expect("a frame")))
    }
}

async fn serve(env: &Env, address: SocketAddr) {
    let spec = ListenerSpec::new("CONTROLLER", SecurityProtocol::Plaintext, address);
    let threads = env.data_threads(1).expect("a thread");
    let server =
        Server::start(env, &threads, vec![spec], Limits::default(), Arc::new(Versions)).await;
    server.expect("a server");
}

#[test]
fn a_connection_is_shared_for_its_purpose_and_made_anew_after_a_cut() {
    let sim = Sim::new(1);
    let (server, user) = (sim.node("server"), sim.node("user"));
    sim.block_on(async {
        let (serving, using) = (server.start(), user.start());
        serve(&serving, SocketAddr::new(server.address(), 9093)).await;
        let peers = Peers::new(&using, 1, Security::default(), None, Duration::from_secs(1));
        let to = Address { host: "server".to_owned(), port: 9093 };
        let first = peers.connection(&to, Purpose::Quorum).await.expect("a connection");
        assert_eq!(first.version(ApiKey::Vote, i16::MAX).expect("a version"), 1);
        let again = peers.connection(&to, Purpose::Quorum).await.expect("a connection");
        assert!(first.is_same(&again));
        let other = peers.connection(&to, Purpose::MetadataFetch).await.expect("a connection");
        assert!(!first.is_same(&other));
        peers.forget(&to, Purpose::Quorum);
        let new = peers.connection(&to, Purpose::Quorum).await.expect("a connection");
        assert!(!first.is_same(&new));
        let nobody = Address { host: "server".to_owned(), port: 1 };
        assert!(peers.connection(&nobody, Purpose::Quorum).await.is_err());
    });
}
