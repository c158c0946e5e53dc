//! Joins of two tables by a foreign key.

use std::any::{TypeId, type_name};
use std::sync::Arc;

use super::materialized::StoreOptions;
use super::options::Repartitioning;
use super::repartition::Channel;
use super::{Handle, KTable, Materialized, TableJoined, joiner};
use crate::object::{AnySerde, Object};
use crate::operators::foreign_key::{ForeignKeyJoin, Publish, Resolve, Respond};
use crate::operators::sink::Partitioner;
use crate::operators::subscription::{Response, ResponseSerde, Subscription, SubscriptionSerde};
use crate::operators::{Joiner, KeySelector};
use crate::store::StoreDefinition;
use crate::topology::{Graph, NodeId};
use crate::{Data, JoinKind};

impl<K: Data, V: Data> KTable<K, V> {
    /// Joins each row with the row of `other` whose key `foreign_key` returns. The tables need not
    /// be co-partitioned.
    pub fn join_foreign_key<K2: Data, V2: Data, R: Data>(
        &self,
        other: &KTable<K2, V2>,
        foreign_key: impl Fn(&K, &V) -> Option<K2> + Send + Sync + 'static,
        join: impl Fn(&V, &V2) -> R + Send + Sync + 'static,
        joined: TableJoined,
        materialized: Materialized<K, R>,
    ) -> KTable<K, R> {
        let join = move |left: &V, right: Option<&V2>| Some(join(left, right?));
        self.join_foreign_key_nullable(
            JoinKind::Inner,
            other,
            foreign_key,
            join,
            joined,
            materialized,
        )
    }

    /// Also keeps the rows that have no match or no foreign key.
    pub fn left_join_foreign_key<K2: Data, V2: Data, R: Data>(
        &self,
        other: &KTable<K2, V2>,
        foreign_key: impl Fn(&K, &V) -> Option<K2> + Send + Sync + 'static,
        join: impl Fn(&V, Option<&V2>) -> R + Send + Sync + 'static,
        joined: TableJoined,
        materialized: Materialized<K, R>,
    ) -> KTable<K, R> {
        let join = move |left: &V, right: Option<&V2>| Some(join(left, right));
        self.join_foreign_key_nullable(
            JoinKind::Left,
            other,
            foreign_key,
            join,
            joined,
            materialized,
        )
    }

    /// An inner or left join by a foreign key. `None` from the joiner deletes the key.
    pub fn join_foreign_key_nullable<K2: Data, V2: Data, R: Data>(
        &self,
        kind: JoinKind,
        other: &KTable<K2, V2>,
        foreign_key: impl Fn(&K, &V) -> Option<K2> + Send + Sync + 'static,
        join: impl Fn(&V, Option<&V2>) -> Option<R> + Send + Sync + 'static,
        joined: TableJoined,
        materialized: Materialized<K, R>,
    ) -> KTable<K, R> {
        let select: KeySelector =
            Arc::new(move |key, value| foreign_key(key?.get(), value.get()).map(Object::new));
        let joiner = joiner(move |_: Option<&K>, left, right| join(left?, right));
        let left = Handle { named: joined.name.or_else(|| self.0.named.clone()), ..self.0.clone() };
        let (key_type, partitioner) = joined.other_partitioner.unzip();
        if key_type.is_some_and(|key_type| key_type != TypeId::of::<K2>()) {
            let expected = type_name::<K2>();
            left.graph()
                .fail(format!("the partitioner of a foreign-key join must take {expected}"));
        }
        let right = (&other.0, partitioner.unwrap_or_default());
        KTable::new(left.join_by_foreign_key(right, kind, select, joiner, materialized.0))
    }
}

/// The suffixes for a named join and the prefixes for an unnamed one, in the order of their numbers.
const NAMES: [(&str, &str); 13] = [
    ("-subscription-registration", "KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-"),
    ("-subscription-registration-processor", "KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-"),
    ("-subscription-registration-sink", "KTABLE-SINK-"),
    ("-subscription-registration-source", "KTABLE-SOURCE-"),
    ("-subscription-store", "KTABLE-FK-JOIN-SUBSCRIPTION-STATE-STORE-"),
    ("-subscription-receive", "KTABLE-FK-JOIN-SUBSCRIPTION-PROCESSOR-"),
    ("-subscription-join-foreign", "KTABLE-FK-JOIN-SUBSCRIPTION-PROCESSOR-"),
    ("-foreign-join-subscription", "KTABLE-FK-JOIN-SUBSCRIPTION-PROCESSOR-"),
    ("-subscription-response", "KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-"),
    ("-subscription-response-sink", "KTABLE-SINK-"),
    ("-subscription-response-source", "KTABLE-SOURCE-"),
    ("-subscription-response-resolver", "KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-RESOLVER-PROCESSOR-"),
    ("-result", OUTPUT),
];

const OUTPUT: &str = "KTABLE-FK-JOIN-OUTPUT-";

impl Handle {
    fn join_by_foreign_key(
        &self,
        (right, partitioner): (&Self, Partitioner),
        kind: JoinKind,
        select: KeySelector,
        joiner: Joiner,
        options: StoreOptions,
    ) -> Self {
        if !self.meets(right) {
            return self.at(self.node).with_value(options.value);
        }
        let mut graph = self.graph();
        graph.send_old_values(right.node, true);
        graph.send_old_values(self.node, true);
        let names = NAMES.map(|(suffix, prefix)| graph.name(self.named.as_deref(), suffix, prefix));
        let [topic, subscribe, sink, source, store, rest @ ..] = names;
        let [receive, respond, publish, responses, response_sink, response_source, resolve, result] =
            rest;
        let join = ForeignKeyJoin {
            left_join: graph.is_left_join(kind),
            select,
            joiner,
            primary_key: graph.require(&self.key, &subscribe),
            foreign_key: graph.require(&right.key, &subscribe),
            left_value: graph.require(&self.value, &subscribe),
            store: graph.add_store(StoreDefinition {
                logs_headers: true,
                ..StoreDefinition::buffer(store)
            }),
            topic: format!("{topic}-topic"),
        };
        let wired = join.clone();
        let subscribe =
            graph.processor(subscribe, &[self.node], move |w| wired.wire(w).subscribe());
        let (topic, key) = (join.topic.clone(), join.foreign_key.clone());
        let value = AnySerde::unset::<Subscription>().with(SubscriptionSerde);
        let repartitioning = Repartitioning { partitioner, ..Repartitioning::default() };
        let channel = Channel { topic, sink, source, key, value, options: repartitioning };
        let subscriptions = graph.channel(&[subscribe], channel);
        let senders =
            right_side(&mut graph, &join, [subscriptions, right.node], [receive, respond, publish]);
        let right_value = graph.require(&right.value, &response_sink);
        let partitioner = Partitioner::ByValue(|response| response.get::<Response>().partition);
        let channel = Channel {
            topic: format!("{responses}-topic"),
            sink: response_sink,
            source: response_source,
            key: join.primary_key.clone(),
            value: AnySerde::unset::<Response>().with(ResponseSerde(right_value)),
            options: Repartitioning { partitioner, ..Repartitioning::default() },
        };
        let responses = graph.channel(&senders, channel);
        graph.copartitioned.push(vec![self.node, responses]);
        let view = graph.view(self.node);
        let resolve =
            graph.processor(resolve, &[responses], move |w| Resolve(join.wire(w), (view.open)()));
        graph.connect(resolve, &view.stores);
        let store = graph.store_name(&options, OUTPUT);
        drop(graph);
        self.at(resolve).with_value(options.value.clone()).table(result, store, options).0
    }
}

/// Adds the nodes in the right table's sub-topology, and returns those that send responses.
fn right_side(
    graph: &mut Graph,
    join: &ForeignKeyJoin,
    [subscriptions, right]: [NodeId; 2],
    [receive, respond, publish]: [String; 3],
) -> [NodeId; 2] {
    graph.copartitioned.push(vec![right, subscriptions]);
    let ([a, b, c], view) = (std::array::from_fn(|_| join.clone()), graph.view(right));
    let receive = graph.processor(receive, &[subscriptions], move |w| a.wire(w).receive());
    let respond = graph.processor(respond, &[receive], move |w| Respond(b.wire(w), (view.open)()));
    let publish = graph.processor(publish, &[right], move |w| Publish::new(c.wire(w)));
    graph.connect(receive, &[join.store]);
    graph.connect(respond, &view.stores);
    graph.connect(publish, &[join.store]);
    [respond, publish]
}
