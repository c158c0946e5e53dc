//! Tests that a store does everything that tiered storage and backups need.

use std::time::Duration;

use bytes::Bytes;

use crate::{Error, ErrorKind, Store};

const TIMEOUT: Duration = Duration::from_secs(10);
const CONTENT: &[u8] = b"Written by the self-test of Ottla. It can be deleted.\n";

/// One step of [`self_test`].
#[derive(Clone, Debug)]
pub struct Step {
    pub name: &'static str,
    /// How long it took, or why it failed.
    pub result: Result<Duration, Error>,
}

/// Writes, reads, lists and deletes a small object with a random key. If it cannot be written,
/// there are no further steps.
pub async fn self_test(store: &Store) -> Vec<Step> {
    let store = store.clone().with_timeout(TIMEOUT).with_attempts(1);
    let key = format!("ottla-self-test/{:016x}", store.env().random().u64());
    let mut steps = Vec::new();
    for name in ["write", "read", "conditional write", "list", "delete"] {
        let started = store.env().now();
        let result = step(&store, &key, name).await.map(|()| store.env().now() - started);
        steps.push(Step { name, result });
        if steps[0].result.is_err() {
            break;
        }
    }
    steps
}

async fn step(store: &Store, key: &str, name: &str) -> Result<(), Error> {
    let (is_right, otherwise) = match name {
        "write" => return store.put(key, Bytes::from_static(CONTENT)).await,
        "read" => (store.get_range(key, 3..20).await? == CONTENT[3..20], "returns other bytes"),
        "conditional write" => match store.create(key, Bytes::from_static(b"other")).await {
            Err(error) if error.kind != ErrorKind::AlreadyExists => return Err(error),
            result => (result.is_err(), "ignores If-None-Match"),
        },
        "list" => {
            let objects = store.list("ottla-self-test").await?;
            (objects.iter().any(|object| object.key == key), "does not list a new object")
        }
        _ => {
            store.delete(key).await?;
            (store.size(key).await.is_err(), "keeps a deleted object")
        }
    };
    if is_right { Ok(()) } else { Err(Error::invalid(format!("{store} {otherwise}"))) }
}
