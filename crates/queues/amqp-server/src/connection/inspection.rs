//! Describes a connection to the management API, and closes it on its request.

use std::sync::atomic::Ordering::Relaxed;

use amqp_core::Code;
use amqp_core::definitions::export;
use serde_json::json;

use super::Connection;
use super::channel::Mode;
use super::handshake::Terms;
use crate::error::Result;
use crate::management::{ChannelReport, Inquiry, Listing, node_name};
use crate::queues::Client;

impl Connection {
    /// Lists a connection until the result is dropped.
    pub(super) fn list(client: &Client, terms: &Terms, frame_max: usize) -> Listing {
        let node = &client.node;
        let (properties, own) =
            (export::table(&terms.properties), node_name(node.incarnation.node));
        let row = json!({
            "name": format!("{} -> {own}", terms.peer),
            "node": own,
            "vhost": &*client.vhost,
            "user": terms.user,
            "user_provided_name": properties["connection_name"],
            "client_properties": properties,
            "peer_host": terms.peer.ip(),
            "peer_port": terms.peer.port(),
            "auth_mechanism": terms.mechanism,
            "ssl": terms.is_tls,
            "channel_max": terms.channel_max,
            "frame_max": frame_max,
            "timeout": terms.heartbeat.unwrap_or_default().as_secs(),
            "connected_at": node.env.clock().wall_ms(),
            "protocol": "AMQP 0-9-1",
            "type": "network",
        });
        Listing::new(client, row.to_string())
    }

    /// # Errors
    /// The connection is to be closed.
    pub(super) fn answer(&self, inquiry: Inquiry) -> Result<()> {
        let sender = match inquiry {
            Inquiry::Close(reason) => return Err(Code::ConnectionForced.because(reason)),
            Inquiry::Describe(sender) => sender,
        };
        let channels = self.channels.iter().map(|(number, channel)| {
            let confirm = matches!(channel.mode, Mode::Confirm(_));
            let row = json!({
                "number": number,
                "state": if self.publisher.is_saturated() || self.publisher.is_blocked { "flow" } else { "running" },
                "confirm": confirm,
                "transactional": matches!(channel.mode, Mode::Transaction(_)),
                "consumer_count": channel.consumers.len(),
                "prefetch_count": channel.prefetch.count(),
                "global_prefetch_count": channel.shared_prefetch.limit.load(Relaxed),
                "messages_unacknowledged": channel.unacked.values().count(),
                "messages_unconfirmed": if confirm { channel.in_flight } else { 0 },
            });
            let consumers = channel.consumers.iter().map(|(id, it)| it.describe(*id));
            ChannelReport { row, consumers: consumers.collect() }
        });
        _ = sender.send(channels.collect());
        Ok(())
    }
}
