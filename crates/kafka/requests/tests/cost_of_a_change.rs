//! One change of the metadata costs the same among ten times as many topics, ACLs, users and quotas.
//!
//! The cost is the bytes that are allocated, from the controller's decision to the next request.

#![allow(clippy::unwrap_used, reason = "a test")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::Arc;

use arc_swap::ArcSwap;
use config::{Origin, ServerConfig, StaticConfig};
use env::Sim;
use metadata::controller::{Controller, Random, Settings};
use metadata::{Acl, AclFilter, Delta, Image, Provenance, ResourceType, TopicTable};
use requests::{Access, AuditLog, Operation, Principal, Quotas, RequestContext, Resource};
use wire::acl::{LITERAL, PREFIXED};
use wire::stored::metadata::client_quota_record::EntityData;
use wire::stored::metadata::{
    AccessControlEntryRecord, ClientQuotaRecord, ConfigRecord, DelegationTokenRecord,
    MetadataRecord, TopicRecord, UserScramCredentialRecord,
};
use wire::{Str, Uuid};

const SIZES: [usize; 2] = [2_000, 20_000];
/// The cost is summed over this many changes, since one may happen to split a node.
const CHANGES: usize = 20;

struct Counting;

thread_local! {
    static ALLOCATED: Cell<usize> = const { Cell::new(0) };
}

// SAFETY: every call goes to the system's allocator unchanged.
#[allow(unsafe_code, reason = "counting allocations needs a global allocator")]
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATED.set(ALLOCATED.get() + layout.size());
        // SAFETY: the caller keeps the rules of `alloc`.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        // SAFETY: the caller keeps the rules of `dealloc`.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static COUNTING: Counting = Counting;

/// Returns the ID of the entry with its number.
struct NextId(usize);

impl Random for NextId {
    fn below(&mut self, _: u64) -> u64 {
        0
    }

    fn uuid(&mut self) -> Uuid {
        id(self.0)
    }
}

fn id(number: usize) -> Uuid {
    Uuid((number as u128 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835).to_be_bytes())
}

/// The image and those who follow it.
struct Node {
    config: Arc<ServerConfig>,
    image: Arc<ArcSwap<Image>>,
    access: Access,
}

impl Node {
    fn new() -> Self {
        let mut file = StaticConfig::new();
        for (name, value) in [
            ("process.roles", "controller"),
            ("node.id", "1"),
            ("controller.listener.names", "CONTROLLER"),
            ("listeners", "CONTROLLER://localhost:9093"),
            ("controller.quorum.bootstrap.servers", "localhost:9093"),
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ] {
            file.set(name, value, Origin::CommandLine);
        }
        let config = Arc::new(ServerConfig::new(file).unwrap());
        let image = Arc::<ArcSwap<Image>>::default();
        let access = Access::new(&config, Arc::clone(&image), &AuditLog::default());
        let node = Self { config, image, access };
        node.publish([setting(ResourceType::Broker, "", "tenant.acme.state", "active")]);
        node
    }

    fn publish(&self, records: impl IntoIterator<Item = MetadataRecord>) {
        let mut delta = Delta::new(self.image.load_full());
        records.into_iter().for_each(|record| delta.replay(0, &record).unwrap());
        let last_contained_offset = self.image.load().provenance.last_contained_offset + 1;
        let provenance = Provenance { last_contained_offset, ..Provenance::EMPTY };
        self.image.store(delta.finish(provenance).after);
    }

    fn controller(&self) -> Controller {
        let settings = Settings {
            cluster_id: "cluster".to_owned(),
            server: Arc::clone(&self.config),
            has_case_insensitive_dir: false,
        };
        Controller::new(settings, Image::clone(&self.image.load()), 0)
    }

    /// Whether the user of an ACL may read its topic.
    fn allows(&self, acl: &Acl) -> bool {
        let principal: Principal = acl.principal.parse().unwrap();
        let access = match self.image.load().tenants.of_user(&principal.name) {
            Some(tenant) => self.access.within(tenant, &principal),
            None => self.access.clone(),
        };
        let context = RequestContext { access, principal, ..RequestContext::of_this_node(0) };
        context.may(Operation::Read, Resource::Topic(&acl.resource_name))
    }
}

/// Fills a node with the `records` of each number, and measures `change` with further numbers.
fn check(records: impl Fn(usize) -> Vec<MetadataRecord>, change: impl Fn(&Node, usize)) {
    let [small, large] = SIZES.map(|size| {
        let node = Node::new();
        node.publish((0..size).flat_map(&records));
        // The first request indexes what is there.
        change(&node, size);
        ALLOCATED.set(0);
        (1..=CHANGES).for_each(|number| change(&node, size + number));
        ALLOCATED.get() / CHANGES
    });
    assert!(large < 2 * small, "a change allocates {small} and {large} bytes among {SIZES:?}");
}

fn setting(kind: ResourceType, resource: &str, name: &str, value: &str) -> MetadataRecord {
    MetadataRecord::Config(ConfigRecord {
        resource_type: kind.code(),
        resource_name: Str::copy_from(resource),
        name: Str::copy_from(name),
        value: Some(Str::copy_from(value)),
        ..ConfigRecord::default()
    })
}

#[test]
fn a_topic_with_settings() {
    let records = |number| {
        let name = Str::from(format!("topic-{number}"));
        let is_table = if number == 0 { "true" } else { "false" };
        let retention = setting(ResourceType::Topic, &name, "retention.ms", "1000");
        let table = setting(ResourceType::Topic, &name, "iceberg.enable", is_table);
        let topic = TopicRecord { name, topic_id: id(number), ..TopicRecord::default() };
        vec![MetadataRecord::Topic(topic), retention, table]
    };
    check(records, |node, number| {
        node.publish(records(number));
        assert_eq!(TopicTable::all(&node.image.load()).len(), 1);
    });
}

/// The trash keeps the old retention of each topic whose retention has changed.
#[test]
fn a_change_of_retention() {
    let records = |number| {
        let name = format!("trash.records.{}.-1", id(number));
        vec![setting(ResourceType::Broker, "", &name, &format!("c,{number},-1,,1"))]
    };
    check(records, |node, number| node.publish(records(number)));
}

/// Creates and deletes ACLs with these resource names and principals, whose `#` stands for a number.
fn check_acls(name: &str, pattern_type: i8, principal: &str) {
    let acl = |number: usize| Acl {
        resource_type: 2,
        resource_name: name.replace('#', &number.to_string()).into(),
        pattern_type,
        principal: principal.replace('#', &number.to_string()).into(),
        host: "*".into(),
        operation: 3,
        permission_type: 3,
    };
    let records = |number| {
        let Acl { resource_name, principal, host, .. } = acl(number);
        vec![MetadataRecord::AccessControlEntry(AccessControlEntryRecord {
            id: id(number),
            resource_type: 2,
            resource_name,
            pattern_type,
            principal,
            host,
            operation: 3,
            permission_type: 3,
            ..AccessControlEntryRecord::default()
        })]
    };
    check(records, |node, number| {
        let acl = acl(number);
        let created =
            node.controller().create_acls(std::slice::from_ref(&acl), &[], &mut NextId(number));
        node.publish(created.unwrap().records);
        assert!(node.allows(&acl));
        let filter = AclFilter {
            resource_type: acl.resource_type,
            resource_name: Some(acl.resource_name.clone()),
            pattern_type,
            principal: Some(acl.principal.clone()),
            host: None,
            operation: acl.operation,
            permission_type: acl.permission_type,
        };
        node.publish(node.controller().delete_acls(&[filter]).unwrap().records);
        assert!(!node.allows(&acl));
    });
}

#[test]
fn an_acl_among_those_of_other_topics() {
    check_acls("topic-#", LITERAL, "User:ann");
}

#[test]
fn an_acl_among_those_of_other_prefixes() {
    check_acls("team-#.", PREFIXED, "User:ann");
}

#[test]
fn an_acl_among_those_of_other_users_for_the_same_topic() {
    check_acls("orders", LITERAL, "User:user-#");
}

#[test]
fn an_acl_of_a_tenant() {
    check_acls("acme.topic-#", LITERAL, "User:acme/ann");
}

#[test]
fn a_user_with_a_token() {
    let records = |number| {
        let name = Str::from(format!("user-{number}"));
        let user_id = id(number).to_string();
        let id_record = setting(ResourceType::Broker, "", &format!("user.id.{name}"), &user_id);
        let token = DelegationTokenRecord { token_id: user_id.into(), ..Default::default() };
        let credential = UserScramCredentialRecord { name, mechanism: 1, ..Default::default() };
        let credential = MetadataRecord::UserScramCredential(credential);
        vec![credential, id_record, MetadataRecord::DelegationToken(token)]
    };
    check(records, |node, number| node.publish(records(number)));
}

#[test]
fn a_quota() {
    let user = |number: usize| Str::from(format!("user-{number}"));
    let records = |number| {
        let entity_name = Some(user(number));
        let entity = EntityData { entity_type: "user".into(), entity_name, ..Default::default() };
        vec![MetadataRecord::ClientQuota(ClientQuotaRecord {
            entity: vec![entity],
            key: "producer_byte_rate".into(),
            value: 1_000.0,
            ..ClientQuotaRecord::default()
        })]
    };
    let sim = Sim::new(1);
    let env = sim.node("node").start();
    let quotas = Quotas::new(env.clock(), 11, 1);
    check(records, |node, number| {
        node.publish(records(number));
        assert!(quotas.of_client(&node.image.load(), &user(number), &Str::new()).is_some());
    });
}
