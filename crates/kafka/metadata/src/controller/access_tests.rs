//! What becomes of access when a user is deleted or disabled, and among Apache Kafka's nodes.

use std::sync::Arc;

use config::{Origin, ServerConfig, StaticConfig};
use wire::acl::{ALLOW, DENY};
use wire::stored::metadata::register_broker_record::BrokerFeature;
use wire::stored::metadata::{MetadataRecord, RegisterControllerRecord};
use wire::{Bytes, Str, Uuid};

use super::{Administrator, AlterScram, Controller, Random, Settings};
use crate::features::{LOCKOUTS, TENANTS};
use crate::{Acl, DisabledUsers, Image, ScramCredential, testing};

const MINUTE_MS: i64 = 60_000;
const OPEN: (&str, &str) = ("allow.everyone.if.no.acl.found", "true");

#[derive(Default)]
struct Counter(u128);

impl Random for Counter {
    fn below(&mut self, _: u64) -> u64 {
        0
    }

    fn uuid(&mut self) -> Uuid {
        self.0 += 1;
        Uuid(self.0.to_be_bytes())
    }
}

struct World {
    controller: Controller,
    random: Counter,
}

fn read(principal: &str, topic: &str, permission_type: i8) -> Acl {
    Acl {
        resource_type: 2,
        resource_name: Str::copy_from(topic),
        pattern_type: 3,
        principal: Str::copy_from(principal),
        host: "*".into(),
        operation: 3,
        permission_type,
    }
}

fn broker(id: i32, features: &[&'static str]) -> MetadataRecord {
    let mut record = testing::broker(id);
    if let MetadataRecord::RegisterBroker(it) = &mut record {
        let feature =
            |name: &&'static str| BrokerFeature { name: (*name).into(), ..Default::default() };
        it.features = features.iter().map(feature).collect();
    }
    record
}

impl World {
    fn new(more: &[(&str, &str)]) -> Self {
        let mut file = StaticConfig::new();
        let always = [
            ("process.roles", "controller"),
            ("node.id", "10"),
            ("listeners", "CONTROLLER://:9093"),
            ("controller.listener.names", "CONTROLLER"),
            ("controller.quorum.voters", "10@a:9093,11@b:9093"),
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ];
        for (name, value) in always.iter().chain(more) {
            file.set(*name, *value, Origin::CommandLine);
        }
        let server = Arc::new(ServerConfig::new(file).expect("a configuration"));
        let settings =
            Settings { cluster_id: "c".to_owned(), server, has_case_insensitive_dir: false };
        let controller = Controller::new(settings, Image::default(), 0);
        let mut world = Self { controller, random: Counter::default() };
        world.apply(&[testing::metadata_version()]);
        world
    }

    fn apply(&mut self, records: &[MetadataRecord]) {
        records.iter().for_each(|it| self.controller.replay(0, it).expect("a record"));
    }

    fn grant(&mut self, acls: &[Acl]) -> super::Result<()> {
        let decision = self.controller.create_acls(acls, &[10, 11], &mut self.random);
        let decision = decision.expect("a decision");
        self.apply(&decision.records);
        decision.response.into_iter().collect()
    }

    fn alter(&mut self, change: AlterScram, by: &'static str, minute: i64) {
        let by = Administrator { principal: by.into(), now_ms: minute * MINUTE_MS };
        let decision = self.controller.alter_scram(&[change], &by, &mut self.random);
        self.apply(&decision.expect("a decision").records);
    }

    fn create_ann(&mut self, by: &'static str, minute: i64) {
        let [salt, stored_key, server_key] = [(); 3].map(|()| Bytes::new());
        let credential = ScramCredential { salt, stored_key, server_key, iterations: 4_096 };
        self.alter(AlterScram::Upsert { user: "ann".into(), mechanism: 2, credential }, by, minute);
    }

    /// Gives `ann` a password and these ACLs. `root` then deletes her, at minute 0.
    fn delete_ann_with(&mut self, acls: &[Acl]) {
        self.create_ann("User:root", 0);
        self.grant(acls).expect("ACLs");
        self.alter(AlterScram::Delete { user: "ann".into(), mechanism: 2 }, "User:root", 0);
    }

    fn acls(&self) -> Vec<Acl> {
        self.controller.image().acls.acls.values().map(|it| Acl::clone(it)).collect()
    }

    /// Runs the controller's timer, and returns the principals of the ACLs that Apache Kafka would load.
    fn stored_denials(&mut self) -> Vec<String> {
        while self.controller.trash_due_ms().is_some() {
            self.apply(&self.controller.expire_trash(0).records);
        }
        let records = self.controller.image().to_records().into_iter();
        let denials = records.filter_map(|record| match record {
            MetadataRecord::AccessControlEntry(it) if it.permission_type == DENY => {
                Some(it.principal.to_string())
            }
            _ => None,
        });
        denials.collect()
    }
}

#[test]
fn a_new_user_gets_only_the_denials_of_a_deleted_one_unless_its_password_was_changed() {
    let account = Acl {
        resource_type: 7,
        ..read("ServiceAccountUser@User:bob", "ServiceAccount:ann", ALLOW)
    };
    let kept = [read("User:ann", "secret", DENY), read("User:bob", "a", ALLOW)];
    let left = [read("User:ann", "a", ALLOW), read("DeveloperRead@User:ann", "b", ALLOW), account];
    let all = [&kept[..], &left].concat();
    for (by, minute, expected) in
        [("User:root", 10, &all[..]), ("User:root", 11, &kept[..]), ("User:other", 0, &kept[..])]
    {
        let mut world = World::new(&[]);
        world.delete_ann_with(&all);
        assert_eq!(world.acls(), all, "as in Apache Kafka");
        world.create_ann(by, minute);
        assert_eq!(world.acls(), expected, "{by} at minute {minute}");
        assert_eq!(world.controller.image().left_acls().count(), 0);
    }
}

#[test]
fn an_acl_that_is_granted_again_belongs_to_the_new_user() {
    let mut world = World::new(&[]);
    world.delete_ann_with(&[read("User:ann", "a", ALLOW), read("User:ann", "b", ALLOW)]);
    let wanted = [read("User:ann", "b", ALLOW), read("User:ann", "c", ALLOW)];
    world.grant(&wanted).expect("ACLs");
    world.create_ann("User:other", 0);
    assert_eq!(world.acls(), wanted);
}

#[test]
fn more_acls_than_a_mark_holds_end_too() {
    let mut world = World::new(&[]);
    world.delete_ann_with(&Vec::from_iter(
        (0..1_010).map(|n| read("User:ann", &n.to_string(), ALLOW)),
    ));
    world.create_ann("User:other", 0);
    assert!(world.acls().is_empty());
}

#[test]
fn the_end_of_its_last_acl_opens_no_topic_to_everybody() {
    let mut world = World::new(&[OPEN]);
    world.delete_ann_with(&[read("User:ann", "a", ALLOW)]);
    world.create_ann("User:other", 0);
    assert_eq!(world.acls(), [read("DeletedUser:ann", "a", ALLOW)]);
}

#[test]
fn a_disabled_user_has_denials_that_only_apache_kafka_sees() {
    let mut world = World::new(&[]);
    let marks = ["ann", "*"].map(|user| DisabledUsers::record(user, Some(1)));
    world.apply(&marks);
    world.apply(&[broker(1, &[TENANTS])]);
    assert!(world.stored_denials().is_empty(), "a broker of the last release");
    world.apply(&[broker(1, &[TENANTS, LOCKOUTS])]);
    assert_eq!(world.stored_denials(), ["User:ann"; 6]);
    assert!(world.acls().is_empty());

    // Under Apache Kafka, somebody has removed one of them.
    let (id, _) = world.controller.image().acls.lockouts().next().expect("a lockout");
    world.apply(&[super::acls::removal(id)]);
    assert_eq!(world.stored_denials(), ["User:ann"; 6]);

    world.apply(&[DisabledUsers::record("ann", None), DisabledUsers::record("bob", Some(2))]);
    assert_eq!(world.stored_denials(), ["User:bob"; 6]);

    let mut open = World::new(&[OPEN]);
    open.apply(&marks);
    assert!(open.stored_denials().is_empty(), "they would close every topic");
}

#[test]
fn what_a_node_of_apache_kafka_would_ignore_is_rejected() {
    let controller = RegisterControllerRecord { controller_id: 11, ..Default::default() };
    for (node, id) in [(broker(1, &[]), 1), (MetadataRecord::RegisterController(controller), 11)] {
        let mut world = World::new(&[]);
        world.grant(&[read("Group:old", "a", DENY)]).expect("an ACL");
        world.apply(&[node]);
        for principal in ["Group:interns", "Role:auditors"] {
            let error = world.grant(&[read(principal, "a", DENY)]).expect_err("a rejection");
            let error = format!("{error:?}");
            assert!(error.contains(&format!("Node {id} runs Apache Kafka")), "{error}");
        }
        let others = [
            read("Group:old", "a", DENY),
            read("User:ann", "a", DENY),
            read("Group:b", "a", ALLOW),
        ];
        world.grant(&others).expect("ACLs");
        assert_eq!(world.controller.image().check_disables("ann").is_err(), id == 1);
    }
}

#[test]
fn the_name_of_an_acl_is_no_longer_than_apache_kafka_reads() {
    let World { controller, mut random } = World::new(&[]);
    let acls = [32_767, 32_768].map(|len| read("User:ann", &"n".repeat(len), ALLOW));
    let results = controller.create_acls(&acls, &[], &mut random).expect("a decision").response;
    assert!(results[0].is_ok() && results[1].is_err());
}
