//! Reads the IDs of this broker's `file://` stores, which show whether the other brokers share them.

use std::collections::BTreeMap;
use std::time::Duration;

use cluster_settings::{Directory, SHARED_DIRECTORIES, new_directory_id};
use config::cluster::BACKUP_URL;
use env::Env;
use object_storage::{Error, ErrorKind, Store};

/// A mount that hangs must not hold up a start.
const TIMEOUT: Duration = Duration::from_secs(2);
const KEY: &str = "ottla-directory-id";
/// A broker's state has to fit into one setting.
const ID_BYTES_MAX: usize = 64;

/// A directory that cannot be read now keeps the ID that it had `before`.
pub(super) async fn find(
    env: &Env,
    settings: &BTreeMap<String, String>,
    before: &BTreeMap<String, Directory>,
) -> BTreeMap<String, Directory> {
    let mut found = BTreeMap::new();
    for (name, _) in SHARED_DIRECTORIES {
        let Some(url) = settings.get(name).filter(|url| url.starts_with("file:")) else { continue };
        let directory = match Box::pin(read_id(env, url, name == BACKUP_URL)).await {
            Ok(id) => Some(Directory { url: url.clone(), id }),
            Err(error) => {
                tracing::debug!("cannot tell whether the other brokers share {url}: {error}");
                before.get(name).filter(|it| it.url == *url).cloned()
            }
        };
        found.extend(directory.map(|it| (name.to_owned(), it)));
    }
    found
}

/// Stores an ID if the directory has none.
async fn read_id(env: &Env, url: &str, is_private: bool) -> Result<String, Error> {
    let store = Store::from_url(env, url, &|_| None)?.with_timeout(TIMEOUT).with_attempts(1);
    let store = if is_private { store.private() } else { store };
    let id = match store.get(KEY).await {
        Err(error) if error.is_not_found() => {
            let is_empty = match store.list_page("", None).await {
                Ok(page) => page.objects.is_empty(),
                // It is large, or has directories of other users.
                Err(error) if matches!(error.kind, ErrorKind::Timeout | ErrorKind::Denied) => false,
                Err(error) => return Err(error),
            };
            let id = new_directory_id(is_empty, env.clock().wall_ms(), env.random());
            match store.create(KEY, id.into()).await {
                Err(error) if error.kind != ErrorKind::AlreadyExists => return Err(error),
                _ => store.get(KEY).await?,
            }
        }
        id => id?,
    };
    Ok(String::from_utf8_lossy(&id[..id.len().min(ID_BYTES_MAX)]).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_keeps_its_id_and_one_with_data_has_the_lower() {
        let env = Env::sim(1);
        env.block_on(async {
            let used = Store::from_url(&env, "file:///used", &|_| None).unwrap();
            used.put("backups/1", "data".into()).await.unwrap();
            let empty = read_id(&env, "file:///empty", true).await.unwrap();
            assert_eq!(read_id(&env, "file:///empty", true).await.unwrap(), empty);
            assert!(read_id(&env, "file:///used", true).await.unwrap() < empty);
        });
    }
}
