//! The keys of topics that are encrypted at rest. Their chunks are encrypted under the topic's own key
//! in the key store, so destroying that key erases them in every backup.

use std::collections::BTreeMap;

use encryption::{DataKey, KeyError, KeyStore, WrappedKey};

use crate::Error;
use crate::manifest::Topic;
use crate::secrets::Key;

pub(crate) const ENCRYPTION_KEY: &str = "encryption.key";

/// By topic ID.
pub(crate) type TopicKeys = BTreeMap<String, Key>;

/// Gives an encrypted topic a data key: that of its `earlier` copy, so that chunks can be kept, or
/// else a new one, in which case the copy is dropped.
pub(crate) async fn choose(
    store: Option<&KeyStore>,
    topic: &mut Topic,
    earlier: &mut Option<Topic>,
) -> Result<Option<Key>, Error> {
    let Some(name) = key_name(topic) else { return Ok(None) };
    let store = required(store, topic)?;
    let before = earlier.as_ref().and_then(wrapped);
    let key = match newest(store, before.filter(|before| before.name == name)).await {
        Ok(Some(key)) => Ok(key),
        Ok(None) | Err(KeyError::Gone { .. }) => {
            *earlier = None;
            store.generate(name).await
        }
        Err(error) => Err(error),
    };
    let key = key.map_err(|error| unavailable(topic, &error))?;
    topic.data_key = Some(key.wrapped().text.clone());
    Key::of_topic(&key).map(Some)
}

/// Tests that the key store can still unwrap the data key of a topic in a backup.
pub(crate) async fn check(store: &KeyStore, topic: &Topic) -> Result<(), Error> {
    let Some(wrapped) = wrapped(topic) else { return Ok(()) };
    store.unwrap_key(&wrapped).await.map(drop).map_err(|error| unavailable(topic, &error))
}

/// In its newest wrapping, so that the new backup does not need old versions of the key.
async fn newest(
    store: &KeyStore,
    wrapped: Option<WrappedKey>,
) -> Result<Option<DataKey>, KeyError> {
    let Some(wrapped) = wrapped else { return Ok(None) };
    let key = store.unwrap_key(&wrapped).await?;
    Ok(Some(store.rewrap(&key).await?.unwrap_or(key)))
}

/// Returns the keys of those topics of a backup that have one.
pub(crate) async fn unlock(
    store: Option<&KeyStore>,
    topics: &[&Topic],
) -> Result<TopicKeys, Error> {
    let mut keys = TopicKeys::new();
    for topic in topics {
        let Some(wrapped) = wrapped(topic) else { continue };
        let key = required(store, topic)?.unwrap_key(&wrapped).await.map_err(|error| {
            Error::Rejected(format!("{}; --exclude leaves it out", unavailable(topic, &error)))
        })?;
        keys.insert(topic.id.clone(), Key::of_topic(&key)?);
    }
    Ok(keys)
}

fn key_name(topic: &Topic) -> Option<&str> {
    topic.configs.get(ENCRYPTION_KEY).map(|name| name.trim()).filter(|name| !name.is_empty())
}

fn wrapped(topic: &Topic) -> Option<WrappedKey> {
    Some(WrappedKey { name: key_name(topic)?.to_owned(), text: topic.data_key.clone()? })
}

fn required<'a>(store: Option<&'a KeyStore>, topic: &Topic) -> Result<&'a KeyStore, Error> {
    store.ok_or_else(|| {
        Error::Rejected(format!(
            "topic {} is encrypted at rest, so its backup is too: give the settings of the key \
             store with --key-store",
            topic.name
        ))
    })
}

fn unavailable(topic: &Topic, error: &KeyError) -> Error {
    Error::Rejected(format!("the key of topic {} is not available: {error}", topic.name))
}
