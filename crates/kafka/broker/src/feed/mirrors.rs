//! The hosts whose mirror links have read this broker since its start. A link is stored only in its
//! target, so an erasure could not name it otherwise.

use std::collections::BTreeSet;
use std::net::IpAddr;

use parking_lot::Mutex;
use requests::RequestContext;

/// The client ID with which a link connects to its source.
const CLIENT_ID: &str = "ottla-mirror";
const HOSTS_MAX: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct MirrorHosts(Mutex<BTreeSet<IpAddr>>);

impl MirrorHosts {
    pub(super) fn note(&self, reader: &RequestContext) {
        if reader.client_id.as_str() != CLIENT_ID {
            return;
        }
        let mut hosts = self.0.lock();
        if hosts.len() < HOSTS_MAX {
            hosts.insert(reader.client_address.ip().to_canonical());
        }
    }

    pub(crate) fn list(&self) -> BTreeSet<String> {
        self.0.lock().iter().map(IpAddr::to_string).collect()
    }
}
