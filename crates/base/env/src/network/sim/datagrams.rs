//! Datagrams between simulated hosts: they may overtake each other, and get lost.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::{LOOPBACK, SimHost, pair};

/// Datagrams that a port holds until they are received; others get lost.
const WAITING_MAX: usize = 256;

/// What has been sent to a port.
#[derive(Debug, Default)]
pub(super) struct Mailbox {
    state: Mutex<State>,
    arrived: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// In the order in which they arrive.
    waiting: VecDeque<(Instant, Bytes, SocketAddr)>,
    lost: u64,
}

impl Mailbox {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

/// A port that is released on drop.
#[derive(Debug)]
pub(in crate::network) struct SimDatagrams {
    host: SimHost,
    address: SocketAddr,
    mailbox: Arc<Mailbox>,
}

impl SimDatagrams {
    pub(super) fn new(host: SimHost, address: SocketAddr, mailbox: Arc<Mailbox>) -> Self {
        Self { host, address, mailbox }
    }

    pub(in crate::network) fn address(&self) -> SocketAddr {
        self.address
    }

    pub(in crate::network) fn lost(&self) -> u64 {
        self.mailbox.state().lost
    }

    pub(in crate::network) fn send(&self, bytes: &[u8], to: SocketAddr) {
        let target = self.host.target(to);
        let state = self.host.network.state();
        if state.cut.contains(&pair(self.host.address, target)) {
            return;
        }
        let Some((_, mailbox)) = state
            .datagrams
            .get(&(target, to.port()))
            .filter(|(ip, _)| ip.is_unspecified() || *ip == to.ip())
        else {
            return;
        };
        let sender = if target == self.host.address { LOOPBACK } else { self.host.address };
        let sender = SocketAddr::new(sender, self.address.port());
        let arrives = Instant::now() + state.conditions.latency(&state.random);
        let mut mail = mailbox.state();
        if mail.waiting.len() == WAITING_MAX {
            mail.lost += 1;
            return;
        }
        let place = mail.waiting.partition_point(|(other, ..)| *other <= arrives);
        mail.waiting.insert(place, (arrives, Bytes::copy_from_slice(bytes), sender));
        mailbox.arrived.notify_one();
    }

    pub(in crate::network) async fn receive(&self, buf: &mut BytesMut) -> SocketAddr {
        loop {
            let arrives = {
                let mut mail = self.mailbox.state();
                match mail.waiting.front().map(|(arrives, ..)| *arrives) {
                    Some(arrives) if arrives <= Instant::now() => {
                        let (_, bytes, sender) = mail.waiting.pop_front().unwrap_or_else(|| {
                            unreachable!("the lock was held since there was a first one")
                        });
                        let room = buf.capacity() - buf.len();
                        buf.extend_from_slice(&bytes[..bytes.len().min(room)]);
                        return sender;
                    }
                    arrives => arrives,
                }
            };
            let next = self.mailbox.arrived.notified();
            match arrives {
                // A later one may arrive earlier.
                Some(arrives) => drop(tokio::time::timeout_at(arrives, next).await),
                None => next.await,
            }
        }
    }
}

impl Drop for SimDatagrams {
    fn drop(&mut self) {
        let key = (self.host.address, self.address.port());
        let mut state = self.host.network.state();
        // After its process has ended, the port may belong to another.
        if state.datagrams.get(&key).is_some_and(|(_, own)| Arc::ptr_eq(own, &self.mailbox)) {
            state.datagrams.remove(&key);
        }
    }
}
