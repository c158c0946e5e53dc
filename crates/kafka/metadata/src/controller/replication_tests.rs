//! The replication factor and the minimum ISR of topics for which nobody has chosen them.

use std::sync::Arc;

use config::{Origin, ServerConfig, StaticConfig};
use wire::Str;
use wire::stored::metadata::register_broker_record::BrokerFeature;
use wire::stored::metadata::register_controller_record::ControllerFeature;
use wire::stored::metadata::{MetadataRecord, RegisterControllerRecord};

use super::{
    AlterReassignments, ConfigOp, Controller, CreateTopics, IncrementalAlterConfigs,
    LegacyAlterConfigs, NewTopic, OpKind, RECORDS_PER_REQUEST_MAX, Reassign, Settings,
};
use crate::features::{ELIGIBLE_LEADER_REPLICAS_VERSION, MIN_ISR_OF_ONE, REPLICATION_DEFAULTS};
use crate::testing::{self, FixedRandom};
use crate::{ConfigResource, Image, Partition, ResourceType};

const MIN_ISR: &str = "min.insync.replicas";
const OTTLA: &[&str] = &[REPLICATION_DEFAULTS];
const KAFKA: &[&str] = &[];

struct World {
    controller: Controller,
    random: FixedRandom,
}

fn new_topic(name: &str, replication_factor: i16) -> NewTopic {
    NewTopic {
        name: Str::copy_from(name),
        partition_count: 1,
        replication_factor,
        assignments: Vec::new(),
        configs: Vec::new(),
        may_describe_configs: true,
        is_of_service: false,
        grows: false,
    }
}

fn all_brokers() -> ConfigResource {
    ConfigResource { resource_type: ResourceType::Broker, name: Str::new() }
}

impl World {
    /// A new cluster with the brokers from 1 to `count`.
    fn new(count: i32, more: &[(&str, &str)]) -> Self {
        let mut file = StaticConfig::new();
        let always = [
            ("process.roles", "controller"),
            ("node.id", "10"),
            ("listeners", "CONTROLLER://:9093"),
            ("controller.listener.names", "CONTROLLER"),
            ("controller.quorum.voters", "10@a:9093"),
        ];
        for (name, value) in always.iter().chain(more) {
            file.set(*name, *value, Origin::CommandLine);
        }
        let server = Arc::new(ServerConfig::new(file).expect("a configuration"));
        let settings =
            Settings { cluster_id: "c".to_owned(), server, has_case_insensitive_dir: false };
        let controller = Controller::new(settings, Image::default(), 0);
        let mut world = Self { controller, random: FixedRandom::default() };
        world.apply(&[
            testing::metadata_version(),
            testing::feature(ELIGIBLE_LEADER_REPLICAS_VERSION, 1),
            testing::config(ResourceType::Broker.code(), "", MIN_ISR, "1"),
        ]);
        (1..=count).for_each(|id| world.register(id, OTTLA));
        world
    }

    fn apply(&mut self, records: &[MetadataRecord]) {
        records.iter().for_each(|it| self.controller.replay(0, it).expect("a record"));
    }

    fn register(&mut self, id: i32, features: &[&'static str]) {
        let mut record = testing::broker(id);
        if let MetadataRecord::RegisterBroker(it) = &mut record {
            let feature =
                |name: &&'static str| BrokerFeature { name: (*name).into(), ..Default::default() };
            it.features = features.iter().map(feature).collect();
        }
        self.apply(&[record]);
    }

    fn fence(&mut self, id: i32) {
        let decision = self.controller.fence_ended_broker(id, testing::epoch(id));
        self.apply(&decision.expect("a decision").records);
    }

    /// Returns the `min.insync.replicas` of the response.
    fn create(&mut self, topic: NewTopic) -> String {
        let request = CreateTopics { topics: vec![topic], ..CreateTopics::default() };
        let decision = self.controller.create_topics(&request, &mut self.random, &|_| Ok(()));
        let mut decision = decision.expect("a decision");
        self.apply(&decision.records);
        let (_, created) = decision.response.remove(0);
        let configs = created.expect("a topic").description.expect("a description").configs;
        let entry = configs.into_iter().find(|it| it.name == MIN_ISR);
        entry.and_then(|it| it.value).expect("a value").to_string()
    }

    fn reassign(&mut self, name: &'static str, replicas: &[i32]) {
        let partition = Reassign { index: 0, replicas: Some(replicas.to_vec()) };
        let topics = vec![(name.into(), vec![partition])];
        let request = AlterReassignments { topics, allow_replication_factor_change: true };
        let decision = self.controller.alter_reassignments(&request);
        self.apply(&decision.expect("a decision").records);
    }

    fn set_min_isr(&mut self, value: &'static str) {
        let change =
            ConfigOp { name: MIN_ISR.into(), kind: OpKind::Set, value: Some(value.into()) };
        let resources = vec![(all_brokers(), vec![change])];
        let request =
            IncrementalAlterConfigs { resources, validate_only: false, is_forwarded: true };
        let decision = self.controller.incremental_alter_configs(&request);
        self.apply(&decision.expect("a decision").records);
    }

    fn partition(&self, name: &str) -> Partition {
        self.controller.image.topics.partition(name, 0).expect("a partition").clone()
    }

    fn min_isr(&self, name: &str) -> usize {
        self.controller.effective_min_isr(name, &self.partition(name))
    }

    fn is_growing(&self, name: &str) -> bool {
        let image = &self.controller.image;
        image.is_growing(image.topics.id(name).expect("a topic"))
    }

    /// Replaces the image with what its snapshot has.
    fn reload(&mut self) {
        let mut image = Image::default();
        for record in self.controller.image.to_records() {
            image.replay(0, &record).expect("a record");
        }
        self.controller.share(&image);
    }
}

#[test]
fn the_defaults_follow_the_number_of_brokers() {
    for (brokers, replicas, min_isr) in [(1, 1, 1), (2, 2, 1), (3, 3, 2), (5, 3, 2)] {
        let mut world = World::new(brokers, &[]);
        assert_eq!(world.create(new_topic("t", -1)), min_isr.to_string());
        world.reload();
        assert_eq!(world.partition("t").replicas.len(), replicas);
        assert_eq!(world.min_isr("t"), min_isr);
        assert_eq!(world.is_growing("t"), brokers < 3);
    }
}

#[test]
fn a_broker_that_is_down_counts() {
    let mut world = World::new(3, &[]);
    world.fence(3);
    world.create(new_topic("t", -1));
    assert_eq!(world.partition("t").replicas.len(), 3);
}

#[test]
fn a_chosen_replication_factor_stays() {
    let mut world = World::new(2, &[("default.replication.factor", "1")]);
    world.create(new_topic("by-file", -1));
    assert_eq!(world.partition("by-file").replicas.len(), 1);
    assert!(!world.is_growing("by-file"));

    let mut world = World::new(2, &[]);
    world.create(new_topic("by-request", 2));
    world.create(new_topic("lowered", -1));
    world.reassign("lowered", &[2, 1]);
    assert!(world.is_growing("lowered"));
    world.reassign("lowered", &[1]);
    assert!(!world.is_growing("by-request") && !world.is_growing("lowered"));
}

#[test]
fn marks_neither_limit_a_request_nor_pile_up() {
    let mut world = World::new(1, &[]);
    let names = (0..RECORDS_PER_REQUEST_MAX / 2).map(|number| format!("t{number}"));
    let topics = names.map(|name| NewTopic { may_describe_configs: false, ..new_topic(&name, -1) });
    let request =
        CreateTopics { topics: topics.collect(), validate_only: true, is_forwarded: true };
    assert!(world.controller.create_topics(&request, &mut world.random, &|_| Ok(())).is_ok());

    world.apply(&[crate::MarksImage::growing_topic_record(testing::id(9), true)]);
    let records = world.controller.mark_growing_topics(&[testing::id(1)]);
    world.apply(&records);
    let image = &world.controller.image;
    assert!(image.is_growing(testing::id(1)) && !image.is_growing(testing::id(9)));
}

#[test]
fn the_default_minimum_needs_all_brokers_to_apply_it() {
    let mut world = World::new(3, &[]);
    world.create(new_topic("t", -1));
    for features in [KAFKA, &[REPLICATION_DEFAULTS, MIN_ISR_OF_ONE]] {
        world.register(4, features);
        assert_eq!(world.min_isr("t"), 1);
        world.register(4, OTTLA);
        assert_eq!(world.min_isr("t"), 2);
    }
    let of_kafka = RegisterControllerRecord { controller_id: 11, ..Default::default() };
    world.apply(&[MetadataRecord::RegisterController(of_kafka)]);
    assert_eq!(world.min_isr("t"), 1);
    let feature = ControllerFeature { name: REPLICATION_DEFAULTS.into(), ..Default::default() };
    let features = vec![feature];
    let successor = RegisterControllerRecord { controller_id: 10, features, ..Default::default() };
    world.apply(&[MetadataRecord::RegisterController(successor)]);
    assert_eq!(world.min_isr("t"), 2, "the former controller cannot unregister");
}

#[test]
fn nothing_new_is_stored_beside_a_broker_of_apache_kafka() {
    let mut world = World::new(1, &[]);
    world.register(2, KAFKA);
    world.create(new_topic("t", -1));
    world.set_min_isr("1");
    assert_eq!(world.partition("t").replicas.len(), 2);
    assert_eq!(*world.controller.image.marks, crate::MarksImage::default());
}

#[test]
fn a_chosen_minimum_of_one_stays() {
    let mut world = World::new(3, &[]);
    let configs = vec![(MIN_ISR.into(), Some("1".into()))];
    assert_eq!(world.create(NewTopic { configs: configs.clone(), ..new_topic("own", -1) }), "1");
    assert_eq!(world.min_isr("own"), 1);

    world.create(new_topic("t", -1));
    let resources = vec![(all_brokers(), configs)];
    let request = LegacyAlterConfigs { resources, validate_only: false, is_forwarded: true };
    let decision = world.controller.legacy_alter_configs(&request);
    world.apply(&decision.expect("a decision").records);
    assert_eq!(world.min_isr("t"), 2, "a request that replaces all settings has to repeat it");
    world.set_min_isr("1");
    world.reload();
    assert_eq!(world.min_isr("t"), 1);
    world.set_min_isr("3");
    assert_eq!(world.min_isr("t"), 3);
}

#[test]
fn a_move_of_two_replicas_does_not_raise_their_minimum() {
    let mut world = World::new(4, &[]);
    world.apply(&[testing::topic("t", 1), testing::partition(1, 0, &[1, 2])]);
    world.reassign("t", &[3, 4]);
    assert_eq!(world.partition("t").replicas.len(), 4);
    assert_eq!(world.min_isr("t"), 1);
}

#[test]
fn a_replica_is_no_longer_eligible_after_the_minimum_has_fallen() {
    let mut world = World::new(3, &[]);
    world.apply(&[testing::topic("t", 1), testing::partition(1, 0, &[1, 2, 3])]);
    world.fence(3);
    world.fence(2);
    assert_eq!(&*world.partition("t").eligible_leader_replicas, [2]);
    // The leader now commits records alone.
    world.register(4, KAFKA);
    world.fence(1);
    assert_eq!(&*world.partition("t").eligible_leader_replicas, [1]);
}
