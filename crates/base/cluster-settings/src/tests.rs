//! Brokers that start, and users that change settings, on an image of the metadata.

use std::collections::BTreeMap;

use config::cluster::need;
use config::{ServerConfig, StaticConfig};
use env::Env;
use metadata::{Delta, Image, Provenance};
use wire::stored::metadata::{ConfigRecord, MetadataRecord, RegisterBrokerRecord};
use wire::{Str, Uuid};

use super::*;

struct Broker {
    node: LocalNode,
    config: ServerConfig,
    at_start: BTreeMap<String, String>,
    adoption: Adoption,
    has_credentials: bool,
}

struct World {
    env: Env,
    image: std::sync::Arc<Image>,
    brokers: BTreeMap<i32, Broker>,
    holdings: Holdings,
    /// Every value that the metadata log has had.
    log: String,
    /// What each broker finds at its `file://` URLs.
    directories: BTreeMap<i32, BTreeMap<String, Directory>>,
}

fn open(has_credentials: bool) -> impl Fn(&str) -> Option<String> {
    move |_| (!has_credentials).then(|| "no credentials".to_owned())
}

impl World {
    fn new() -> Self {
        service_config::join();
        let (image, brokers) = Default::default();
        Self {
            env: Env::sim(1),
            image,
            brokers,
            holdings: Holdings::default(),
            log: String::new(),
            directories: BTreeMap::new(),
        }
    }

    fn stored(&self) -> Stored {
        Stored::read(&self.image)
    }

    fn replay(&mut self, record: &MetadataRecord) {
        let mut delta = Delta::new(self.image.clone());
        delta.replay(0, record).unwrap();
        self.image = delta.finish(Provenance::EMPTY).after;
    }

    fn write(&mut self, edits: Edits) {
        for (name, value) in edits {
            self.log += value.as_deref().unwrap_or_default();
            let (name, value) = (Str::from(name), value.map(Str::from));
            let record = ConfigRecord { resource_type: 4, name, value, ..Default::default() };
            self.replay(&MetadataRecord::Config(record));
        }
    }

    /// Registers a process that stores nothing, as one of an earlier release.
    fn register(&mut self, broker_id: i32) -> Uuid {
        let incarnation_id = Uuid(self.env.random().uuid());
        let record =
            RegisterBrokerRecord { broker_id, incarnation_id, fenced: false, ..Default::default() };
        self.replay(&MetadataRecord::RegisterBroker(record));
        incarnation_id
    }

    fn start(&mut self, id: i32, flags: &[&str]) {
        self.start_with(id, flags, true, true);
    }

    fn start_with(&mut self, id: i32, flags: &[&str], is_secure: bool, has_credentials: bool) {
        let mut settings = StaticConfig::without_file("/data");
        flags.iter().for_each(|flag| settings.set_argument(flag).unwrap());
        let config = ServerConfig::new(settings).unwrap();
        let key = self.brokers.remove(&id).and_then(|before| before.node.key);
        let node = LocalNode {
            id,
            incarnation: self.register(id).to_string(),
            own: config.own_cluster_settings(),
            is_secure,
            copy_marker: None,
            key: key.or_else(|| Some(NodeKey::generate(self.env.random()))),
        };
        let adoption = Adoption::at_start(&node, &self.stored(), &self.holdings);
        let at_start = node.inherit(&self.stored(), &open(has_credentials)).values;
        let config = config.inheriting(&at_start).unwrap();
        self.brokers.insert(id, Broker { node, config, at_start, adoption, has_credentials });
        self.settle();
    }

    fn settle(&mut self) {
        for _ in 0..5 {
            let mut is_settled = true;
            for id in Vec::from_iter(self.brokers.keys().copied()) {
                let (stored, random) = (self.stored(), self.env.random());
                let findings = Findings {
                    has_tiered_topics: self.holdings.tiered_topic.is_some(),
                    directories: self.directories.get(&id).cloned().unwrap_or_default(),
                    ..Default::default()
                };
                let it = self.brokers.get_mut(&id).unwrap();
                let wanted = it.node.inherit(&stored, &open(it.has_credentials));
                let state = it.node.state(&stored, &wanted, &it.at_start, &it.config, &findings);
                let mut edits = stored.publish(id, &state);
                edits.extend(stored.share_secrets(id, it.node.key.as_ref().unwrap(), random));
                edits.extend(it.adoption.edits(&it.node, &state, &stored, random));
                is_settled &= edits.is_empty();
                self.write(edits);
            }
            if is_settled {
                return;
            }
        }
        panic!("the brokers keep writing");
    }

    /// A word without `=` is unset.
    fn alter(&mut self, words: &[&str]) -> Result<(), Rejection> {
        let mut alteration = Alteration::default();
        for word in words {
            match word.split_once('=') {
                Some((name, value)) => _ = alteration.set.insert(name.into(), value.into()),
                None => alteration.unset.push((*word).to_owned()),
            }
        }
        let node = &self.brokers.values().next().unwrap().node;
        let edits = alteration.edits(node, &self.stored(), &self.holdings, self.env.random())?;
        self.write(edits);
        self.settle();
        Ok(())
    }

    /// What a broker would inherit now.
    fn inherited(&self, id: i32, name: &str) -> Option<String> {
        let broker = &self.brokers[&id];
        broker.node.inherit(&self.stored(), &open(broker.has_credentials)).values.remove(name)
    }

    fn setting(&self, name: &str) -> Option<String> {
        self.stored().describe().settings.remove(name).flatten()
    }

    fn notes(&self) -> Vec<String> {
        self.stored().describe().notes()
    }
}

const FLAGS: &[&str] = &[
    "backup.url=s3://b/backups",
    "backup.passphrase=hunter2",
    "remote.log.storage.url=s3://b/tier",
];

#[test]
fn the_flags_of_the_first_node_reach_a_joined_node_and_its_own_restart() {
    let mut world = World::new();
    world.start(1, FLAGS);
    world.start(2, &[]);
    world.start(1, &[]);
    for id in [1, 2] {
        assert_eq!(world.inherited(id, "backup.url").as_deref(), Some("s3://b/backups"));
        assert_eq!(world.inherited(id, "backup.passphrase").as_deref(), Some("hunter2"));
        assert!(world.brokers[&id].config.remote_log.is_enabled());
    }
    assert_eq!(world.notes(), [""; 0]);
    assert!(world.stored().is_confirmed());
    assert!(!world.log.contains("hunter2"));
    assert_eq!(world.stored().describe().settings["backup.passphrase"], None);
}

#[test]
fn a_rolling_upgrade_stores_only_what_all_nodes_have() {
    let mut world = World::new();
    world.register(2);
    world.start(1, &["backup.url=s3://a", "iceberg.warehouse.url=s3://w"]);
    assert!(world.stored().describe().settings.is_empty());
    world.start(2, &["backup.url=s3://a"]);
    assert_eq!(world.setting("backup.url").as_deref(), Some("s3://a"));
    assert_eq!(world.setting("iceberg.warehouse.url"), None);
    assert!(world.image.lacks(2, need::WAREHOUSE) && !world.image.lacks(1, need::WAREHOUSE));
    let notes = world.notes();
    assert!(notes[0].contains("but broker 2 has another value or none"), "{notes:?}");
}

#[test]
fn a_changed_flag_is_followed_but_an_old_one_does_not_undo_a_command() {
    let mut world = World::new();
    world.start(1, &["remote.log.storage.url=s3://unused"]);
    world.start(1, &["backup.url=s3://a", "remote.log.storage.url=s3://t"]);
    world.holdings.tiered_topic = Some("orders".to_owned());
    world.start(1, &["backup.url=s3://b", "remote.log.storage.url=s3://typo"]);
    assert_eq!(world.setting("backup.url").as_deref(), Some("s3://b"));
    assert_eq!(world.setting("remote.log.storage.url").as_deref(), Some("s3://t"));
    world.alter(&["backup.url=s3://c"]).unwrap();
    world.start(1, &["backup.url=s3://b"]);
    assert_eq!(
        world.notes(),
        ["broker 1: it has backup.url=s3://b (command line), but the cluster has s3://c"]
    );
    world.alter(&["backup.url"]).unwrap();
    assert_eq!(world.setting("backup.url"), None);
}

#[test]
fn an_old_flag_does_not_undo_a_command_that_its_broker_has_missed() {
    let mut world = World::new();
    world.start(1, &["backup.url=s3://a"]);
    world.start(2, &["backup.url=s3://a"]);
    world.brokers.remove(&2);
    world.alter(&["backup.url=s3://b"]).unwrap();
    world.start(2, &["backup.url=s3://a"]);
    assert_eq!(world.setting("backup.url").as_deref(), Some("s3://b"));
}

#[test]
fn a_changed_secret_is_stored_only_when_no_broker_has_the_old_one() {
    let mut world = World::new();
    for (id, own, stored) in [(1, "a", "a"), (2, "a", "a"), (1, "b", "a"), (2, "b", "b")] {
        world.start(id, &[&format!("backup.passphrase={own}")]);
        let key = world.brokers[&id].node.key.as_ref();
        assert_eq!(world.stored().value(id, key, "backup.passphrase").as_deref(), Some(stored));
    }
}

#[test]
fn a_port_that_an_insecure_node_exposes_stays_its_own() {
    let mut world = World::new();
    world.start_with(1, &["metrics.listeners=http://:9404"], false, true);
    world.start_with(1, &[], false, true);
    assert_eq!(world.notes(), [""; 0]);
    world.start(1, &[]);
    assert_eq!(world.inherited(1, "metrics.listeners"), None);
}

#[test]
fn a_password_in_a_url_is_not_stored() {
    let mut world = World::new();
    let word = "iceberg.catalog.uri=https://me:hunter2@catalog/api";
    world.start(1, &[word]);
    assert!(matches!(world.alter(&[word]), Err(Rejection::PasswordInUrl(_))));
    assert!(!world.log.contains("hunter2"));
    world.alter(&["iceberg.catalog.uri=https://catalog:8181/a:b@c"]).unwrap();
}

#[test]
fn an_empty_value_is_off_on_that_node_only_and_is_noted() {
    let mut world = World::new();
    world.start(1, FLAGS);
    world.start(1, &["backup.url="]);
    assert_eq!(world.inherited(1, "backup.url"), None);
    assert_eq!(world.setting("backup.url").as_deref(), Some("s3://b/backups"));
    assert_eq!(world.notes().len(), 1);
}

#[test]
fn a_node_without_credentials_starts_and_says_what_it_lacks() {
    let mut world = World::new();
    world.holdings.tiered_topic = Some("orders".to_owned());
    world.start(1, FLAGS);
    world.start_with(2, &[], true, false);
    assert!(!world.brokers[&2].config.remote_log.is_enabled());
    for need in [need::BACKUPS, need::TIERED_STORAGE, need::SOME_REPLICAS] {
        assert!(world.image.lacks(2, need) && !world.image.lacks(1, need), "{need}");
    }
    assert_eq!(world.notes()[0], "broker 2: it cannot take backups: backup.url: no credentials");
    world.start(2, &[]);
    assert!(!world.image.lacks(2, need::TIERED_STORAGE) && world.notes().is_empty());
}

#[test]
fn a_directory_that_is_not_shared_is_lacked_by_the_broker_without_the_data() {
    let mut world = World::new();
    let found = |is_empty, now_ms| {
        let id = new_directory_id(is_empty, now_ms, world.env.random());
        let directory = Directory { url: "file:///mnt".to_owned(), id };
        BTreeMap::from(SHARED_DIRECTORIES.map(|(name, _)| (name.to_owned(), directory.clone())))
    };
    // The new broker has the lower ID, and has looked first.
    let empty = found(true, 1);
    let used = found(false, 2);
    world.directories = BTreeMap::from([(1, empty), (2, used.clone())]);
    world.start(2, &[]);
    assert_eq!(world.stored().directories_of_others(2), None);
    world.start(1, &[]);
    assert!(world.image.lacks(1, need::WAREHOUSE) && !world.image.lacks(2, need::WAREHOUSE));
    let notes = world.notes();
    assert_eq!(notes.len(), 2, "{notes:?}");
    let expected = "broker 1: it does not see the backups of the other brokers: backup.url: \
                    file:///mnt is not the directory that broker 2 has at that path";
    assert!(notes[0].starts_with(expected), "{notes:?}");

    world.directories.insert(1, used);
    world.settle();
    assert!(world.notes().is_empty() && !world.image.lacks(1, need::WAREHOUSE));
}

#[test]
fn a_node_takes_no_backups_before_it_has_the_passphrase() {
    let mut world = World::new();
    world.start(1, FLAGS);
    let first = world.brokers.remove(&1).unwrap();
    world.start(2, &[]);
    assert_eq!(world.inherited(2, "backup.url"), None);
    assert!(world.stored().expects_secret(2) && world.image.lacks(2, need::BACKUPS));
    world.brokers.insert(1, first);
    world.settle();
    assert!(world.inherited(2, "backup.url").is_some() && !world.image.lacks(2, need::BACKUPS));

    world.alter(&["backup.passphrase= other "]).unwrap();
    assert_eq!(world.inherited(2, "backup.passphrase").as_deref(), Some(" other "));
    assert!(world.notes()[0].contains("its own backup.passphrase"));
    world.alter(&["backup.passphrase"]).unwrap();
    assert_eq!(world.image.cluster_settings.with_prefix("cluster.secret.").count(), 0);
}

#[test]
fn a_secret_opens_only_with_its_key_and_its_name() {
    let env = Env::sim(1);
    let [key, other] = [(); 2].map(|()| NodeKey::generate(env.random()));
    let sealed = sealing::seal(env.random(), &key.public_key().unwrap(), "a", "text").unwrap();
    let key = NodeKey::parse(key.to_text().as_bytes()).unwrap();
    assert_eq!(key.open("a", &sealed).as_deref(), Some("text"));
    assert_eq!(
        [key.open("b", &sealed), other.open("a", &sealed), key.open("a", "AA")],
        [None, None, None]
    );
    assert!(NodeKey::parse(b"x25519:AAAA").is_none());
}

#[test]
fn only_a_secure_node_inherits_an_exposed_port() {
    let mut world = World::new();
    world.start(1, &[]);
    world.alter(&["services.expose=true", "amqp.listeners=amqp://:5672"]).unwrap();
    world.alter(&["rest.proxy.listeners=http://localhost:1"]).unwrap();
    world.start_with(2, &[], false, true);
    assert_eq!(Vec::from_iter(world.brokers[&2].at_start.keys()), ["rest.proxy.listeners"]);
    assert!(world.image.lacks(2, need::SERVICES));
    world.start(2, &[]);
    assert_eq!(world.brokers[&2].at_start.len(), 3);
}

#[test]
fn a_node_keeps_away_from_a_new_store_until_its_restart() {
    let mut world = World::new();
    world.start(1, &[]);
    world.alter(&["remote.log.storage.url=s3://a", "backup.url=s3://b"]).unwrap();
    assert_eq!(world.notes(), ["broker 1: it needs a restart to apply remote.log.storage.url"]);
    assert!(world.image.lacks(1, need::TIERED_STORAGE));
    world.start(1, &[]);
    world.alter(&["remote.log.storage.url=s3://a?region=eu"]).unwrap();
    assert!(!world.image.lacks(1, need::TIERED_STORAGE));
    world.alter(&["remote.log.storage.url=s3://elsewhere"]).unwrap();
    assert!(world.image.lacks(1, need::TIERED_STORAGE));
}

#[test]
fn a_store_that_holds_data_is_not_changed() {
    let mut world = World::new();
    world.holdings.tiered_topic = Some("orders".to_owned());
    world.holdings.has_built_in_tables = true;
    world.start(1, &["remote.log.storage.url=s3://a"]);
    world.alter(&["iceberg.warehouse.url=s3://w"]).unwrap();
    for word in [
        "remote.log.storage.url=s3://b",
        "remote.log.storage.url=s3://a?endpoint=http://b",
        "remote.log.storage.url=",
        "remote.log.storage.url",
        "rsm.config.key.prefix=x",
        "iceberg.warehouse.url=s3://x",
        "iceberg.catalog.uri=http://catalog",
    ] {
        assert!(matches!(world.alter(&[word]), Err(Rejection::HoldsData { .. })), "{word}");
    }
    world.alter(&["remote.log.storage.url=s3://a/?credentials=instance"]).unwrap();
    world.start(1, &["remote.log.storage.url=s3://b"]);
    world.alter(&["remote.log.storage.url=s3://b"]).unwrap();
}

#[test]
fn the_catalogs_secret_is_not_sent_to_another_server() {
    let mut world = World::new();
    world.start(1, &[]);
    world.alter(&["iceberg.catalog.uri=http://a", "iceberg.catalog.token=t"]).unwrap();
    let moved = world.alter(&["iceberg.catalog.uri=http://b"]);
    assert!(matches!(moved, Err(Rejection::SecretWouldMove { .. })));
    world.start(2, &["iceberg.catalog.uri=http://b"]);
    assert_eq!(world.inherited(2, "iceberg.catalog.token"), None);
    world.alter(&["iceberg.catalog.uri=http://b", "iceberg.catalog.token"]).unwrap();
}

#[test]
fn bad_changes_are_rejected_by_name() {
    let mut world = World::new();
    world.start(1, &[]);
    let long = format!("backup.topics={}", "a".repeat(20_000));
    for words in [
        &["backup.interval.ms=soon"][..],
        &["backup.ulr=s3://a"],
        &["log.dirs=/a"],
        &["log.dirs"],
        &["services.enabled=nothing"],
        &["backup.url=s3://a", "backup.url"],
        &[long.as_str()],
    ] {
        let error = world.alter(words).unwrap_err().to_string();
        assert!(error.contains(words[0].split('=').next().unwrap()), "{error}");
    }
    assert!(world.stored().describe().settings.is_empty());
}

#[test]
fn a_schedule_that_would_lack_the_secrets_is_rejected_but_one_that_exists_goes_on() {
    let mut world = World::new();
    world.start(1, &[]);
    world.alter(&["backup.url=s3://a"]).unwrap();
    world.holdings.has_secrets = true;
    for (words, is_allowed) in [
        (&["backup.url=s3://b", "backup.interval.ms=5000"][..], true),
        (&["backup.url"], true),
        (&["backup.url=s3://a"], false),
        (&["backup.url=s3://a", "backup.passphrase="], false),
        (&["backup.url=s3://a", "backup.passphrase=sesame"], true),
        (&["backup.url=s3://b"], true),
        (&["backup.passphrase"], false),
        (&["backup.passphrase", "backup.without.secrets=true"], true),
    ] {
        let result = world.alter(words);
        assert_eq!(result.is_ok(), is_allowed, "{words:?}: {result:?}");
    }
}
