//! Remembers the users' own Secrets and ConfigMaps that passes have read, until they change, so that
//! polling a connector costs no request to the API server.

use std::collections::BTreeMap;

use operator_core::Key;
use operator_core::kinds::Cached;
use serde_json::Value;

#[derive(Default)]
pub(crate) struct Fetched {
    /// Each object with the ticket of the request for it; null until that is answered.
    objects: BTreeMap<Key, (u64, Value)>,
    tickets: u64,
}

impl Fetched {
    /// Returns the object, or the ticket for a request.
    pub(crate) fn get(&mut self, key: &Key) -> Result<Value, u64> {
        if let Some((_, object)) = self.objects.get(key).filter(|(_, object)| !object.is_null()) {
            return Ok(object.clone());
        }
        self.tickets += 1;
        if key.kind.cached == Cached::ManagedAndChanges {
            self.objects.insert(key.clone(), (self.tickets, Value::Null));
        }
        Err(self.tickets)
    }

    /// Keeps the response to a request, unless the object has changed since that began.
    pub(crate) fn answered(&mut self, key: &Key, ticket: u64, object: Option<&Value>) {
        if self.objects.get(key).is_some_and(|(latest, _)| *latest == ticket) {
            match object.filter(|object| !object.is_null()) {
                Some(object) => self.objects.insert(key.clone(), (ticket, object.clone())),
                None => self.objects.remove(key),
            };
        }
    }

    pub(crate) fn changed(&mut self, key: &Key) {
        self.objects.remove(key);
    }

    /// For when changes may have been missed.
    pub(crate) fn clear(&mut self) {
        self.objects.clear();
    }
}

#[cfg(test)]
mod tests {
    use operator_core::kinds::SECRET;

    use super::*;

    #[test]
    fn a_response_from_before_a_change_is_not_kept() {
        let (mut fetched, key) = (Fetched::default(), Key::new(SECRET, "n", "s"));
        let early = fetched.get(&key).unwrap_err();
        fetched.changed(&key);
        let late = fetched.get(&key).unwrap_err();
        fetched.answered(&key, late, Some(&"new".into()));
        fetched.answered(&key, early, Some(&"old".into()));
        assert_eq!(fetched.get(&key), Ok("new".into()));
        fetched.changed(&key);
        assert!(fetched.get(&key).is_err());
    }
}
