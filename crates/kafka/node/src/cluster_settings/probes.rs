//! Finds out whether this broker can use the cluster's stores and encryption keys.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster_settings::{Findings, STORES};
use config::cluster::need;
use config::{ENCRYPTION_KEY, ServerConfig};
use encryption::{KeyError, KeyStore};
use env::Env;
use metadata::{ConfigMap, Image, ResourceType};
use object_storage::{ErrorKind, Store, process_variables};

use super::{ClusterSettings, directories};

/// A store that is slow or down says nothing about the credentials, and must not hold up a start.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The directory that is listed. Nothing is stored there.
const DIRECTORY: &str = "ottla-probe";
/// A broker's state has room for so many keys.
const KEYS_MAX: usize = 32;

/// Says why the store cannot be opened, if it cannot. It sends no request.
pub(super) fn open_error(env: &Env, url: &str) -> Option<String> {
    Store::from_url(env, url, &process_variables(env)).err().map(|error| error.to_string())
}

/// The same, and also if the store rejects the broker's credentials or has no such bucket.
pub(super) async fn access_error(env: &Env, url: &str) -> Option<String> {
    let store = match Store::from_url(env, url, &process_variables(env)) {
        Ok(store) => store.with_timeout(TIMEOUT).with_attempts(1),
        Err(error) => return Some(error.to_string()),
    };
    let error = store.list_page(DIRECTORY, None).await.err()?;
    matches!(error.kind, ErrorKind::Denied | ErrorKind::Invalid).then(|| error.to_string())
}

pub(super) fn is_tiered(settings: &ConfigMap) -> bool {
    settings.get("remote.storage.enable").is_some_and(|it| it.trim().eq_ignore_ascii_case("true"))
}

/// One of the topics whose records are in the tiered store. It looks at all topics that have settings.
pub(super) fn tiered_topic(image: &Image) -> Option<&str> {
    let topics = image.configs.iter().filter(|it| it.0.resource_type == ResourceType::Topic);
    let mut tiered = topics.filter(|it| is_tiered(it.1)).map(|it| it.0.name.as_str());
    tiered.find(|name| crate::tiered::may_be_tiered(name))
}

pub(super) async fn run(settings: &ClusterSettings, before: &Findings) -> Findings {
    let (env, config) = (&settings.env, settings.config.load_full());
    let (has_tiered_topics, keys) = {
        let image = settings.metadata.image();
        (tiered_topic(&image).is_some(), unused_keys(&image, config.node.node_id))
    };
    let mut lacks = lacking_keys(env, &config, keys).await;
    let stored = settings.stored();
    let inherited = settings.inherited(&stored).values;
    for (name, need) in STORES {
        if let Some(url) = inherited.get(name).filter(|url| !url.is_empty())
            && let Some(error) = access_error(env, url).await
        {
            lacks.insert(need.to_owned(), format!("{name}: {error}"));
        }
    }
    let node = settings.node();
    let mut in_force = inherited;
    in_force.extend(node.own.into_iter().map(|(name, own)| (name, own.value)));
    let directories = match stored.directories_of_others(node.id) {
        Some(_) => directories::find(env, &in_force, &before.directories).await,
        None => BTreeMap::new(),
    };
    Findings { has_tiered_topics, lacks, directories }
}

/// The encryption keys of topics, except those that a replica of this broker has. The replicas report
/// such a key if it is missing.
fn unused_keys(image: &Image, broker: i32) -> BTreeSet<String> {
    let (mut all, mut used) = (BTreeSet::new(), BTreeSet::new());
    for (resource, settings) in image.configs.iter() {
        let key = settings.get(ENCRYPTION_KEY).map(|it| it.trim());
        let key = key.filter(|it| !it.is_empty() && resource.resource_type == ResourceType::Topic);
        let Some(key) = key else { continue };
        let Some(topic) = image.topics.by_name(&resource.name) else { continue };
        all.insert(key);
        if topic.partitions().any(|(_, partition)| partition.replicas.contains(&broker)) {
            used.insert(key);
        }
    }
    BTreeSet::from_iter(all.difference(&used).take(KEYS_MAX).map(|key| (*key).to_owned()))
}

async fn lacking_keys(
    env: &Env,
    config: &ServerConfig,
    keys: BTreeSet<String>,
) -> BTreeMap<String, String> {
    let mut lacks = BTreeMap::new();
    if keys.is_empty() {
        return lacks;
    }
    let store = KeyStore::open(env, &config.encryption).ok().flatten();
    if store.is_none() {
        // With a key store, the key may have been destroyed on purpose. Then all brokers lack it, and
        // have to go on taking the replicas of other topics.
        lacks.insert(need::SOME_REPLICAS.to_owned(), String::new());
    }
    let deadline = env.now() + TIMEOUT;
    for key in keys {
        let error = match &store {
            None => Some(KeyError::NoStore),
            Some(store) => tokio::select! {
                biased;
                generated = store.generate(&key) => generated.err(),
                () = env.sleep_until(deadline) => break,
            },
        };
        lacks.extend(error.map(|error| (format!("{}{key}", need::KEY_PREFIX), error.to_string())));
    }
    lacks
}
