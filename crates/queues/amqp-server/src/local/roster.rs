//! A queue's consumers on this node, and the choice of the single active one.
//!
//! The active consumer is the first one of the node with the lowest rank. In a quorum queue it gives
//! way to a higher priority: it gets no more messages, and once it has settled its deliveries,
//! another consumer becomes the first, or the node takes the last rank.

use std::sync::Arc;

use amqp_core::queue::ConsumerId;
use amqp_core::topology::Presence;

use super::{Local, Source};
use crate::node::Node;

#[derive(Clone)]
pub(crate) struct Member {
    pub(crate) id: ConsumerId,
    pub(crate) priority: i64,
    pub(crate) source: Source,
}

#[derive(Default)]
pub(crate) struct Roster {
    pub(crate) consumers: Vec<Member>,
    pub(crate) is_exclusive: bool,
    /// See [`Presence::rank`].
    pub(crate) rank: i64,
    /// The single active consumer, if it is on this node.
    pub(crate) active: Option<ConsumerId>,
}

impl Roster {
    pub(crate) fn presence(&self) -> Presence {
        let Some(priority) = self.consumers.iter().map(|it| it.priority).max() else {
            return Presence::default();
        };
        let consumers = u32::try_from(self.consumers.len()).unwrap_or(u32::MAX);
        Presence { consumers, exclusive: self.is_exclusive, rank: self.rank, priority }
    }
}

impl Local {
    /// Tells the sources who the single active consumer is, if the queue has one.
    pub(crate) fn elect(&self, node: &Node) {
        let queue = self.queue();
        if !queue.settings.single_active_consumer {
            return;
        }
        let (leading, presences) = {
            let topology = node.catalog.read();
            (topology.active_node(queue.id), Vec::from_iter(topology.presences(queue.id)))
        };
        let mut roster = self.roster();
        // A node that has given way must not lead until its new rank is stored.
        let is_stored =
            presences.iter().any(|(at, it)| *at == node.incarnation && it.rank == roster.rank);
        let mut is_here =
            matches!(self, Self::Memory(_)) || (is_stored && leading == Some(node.incarnation));
        if let Some(first) =
            roster.consumers.first().filter(|_| is_here && queue.settings.is_quorum)
        {
            let others = presences.iter().filter(|(at, _)| *at != node.incarnation);
            let best = others.map(|(_, it)| it.priority).fold(roster.presence().priority, i64::max);
            if first.source.with_consumers(|all| all.is_busy(first.id)) {
                is_here = first.priority == best;
            } else if let Some(at) = roster.consumers.iter().position(|it| it.priority == best) {
                roster.consumers[..=at].rotate_right(1);
            } else {
                roster.rank = presences.iter().map(|(_, it)| it.rank).fold(0, i64::max) + 1;
                is_here = false;
                self.hand_over();
            }
        }
        roster.active = roster.consumers.first().map(|it| it.id).filter(|_| is_here);
        let (active, consumers) = (roster.active, roster.consumers.clone());
        drop(roster);
        for Member { source, .. } in consumers {
            source.with_consumers(|all| all.activate(active));
            source.advance();
        }
    }

    /// Announces the new rank once the share group has this node's acknowledgements.
    fn hand_over(&self) {
        let Self::Stored(own) = self else { return };
        let (local, stored) = (self.clone(), Arc::clone(own));
        let announce = async move {
            stored.flush_readers().await;
            let _lock = stored.node.lock_name(&local.queue().name).await;
            // The janitor repeats what fails here.
            _ = stored.node.announce(&local).await;
        };
        drop(own.node.env.spawn("amqp handover", Box::pin(announce)));
    }
}
