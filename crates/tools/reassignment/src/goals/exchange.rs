//! Two brokers exchange the leadership of a busy and a quiet partition. That evens out bytes out where
//! either change alone would upset the leader counts.

use super::even::{CHOICES, HARM_MAX, SCAN_MAX, penalty};
use super::{Model, Resource};

const OUT: usize = Resource::BytesOut as usize;

/// Returns two partitions with their new leaders, which bring `node` closer to the mean.
pub(super) fn find(model: &Model<'_>, node: usize) -> Option<[(usize, usize); 2]> {
    let (mut given, mut taken) = (Vec::new(), vec![Vec::new(); model.nodes.len()]);
    for &at in model.movable[node].iter().take(SCAN_MAX) {
        let replicas = &model.placed[at].replicas;
        if replicas[0] == node {
            given.extend(replicas[1..].iter().map(|other| (at, *other)));
        } else if model.nodes[replicas[0]].broker.takes_replicas() {
            taken[replicas[0]].push(at);
        }
    }
    let gain = |node: usize, added: f64| {
        let before = model.deviation(node, OUT);
        penalty(before) - penalty(before + added)
    };
    let mut best = (0.0, None);
    for (gives, other) in given {
        for &takes in taken[other].iter().take(CHOICES) {
            let added =
                (model.placed[takes].lead[OUT] - model.placed[gives].lead[OUT]) / model.scale[OUT];
            let (own, others) = (gain(node, added), gain(other, -added));
            if own > 0.0
                && -others < own * HARM_MAX
                && own + others > best.0
                && model.spread.may_swap(gives, takes, node, other)
            {
                best = (own + others, Some([(gives, other), (takes, node)]));
            }
        }
    }
    best.1
}
