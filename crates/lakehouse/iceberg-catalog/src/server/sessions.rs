//! The passwords behind the tokens that this node has issued, where only a login can tell whether a
//! password is still valid. They stay in memory.

use std::collections::BTreeMap;

use web::Credentials;

/// Beyond this number, the session that expires first is dropped.
const SESSIONS_MAX: usize = 10_000;

/// By ID: a login, and when its last token expires.
#[derive(Default)]
pub(super) struct Sessions(BTreeMap<String, (Credentials, i64)>);

impl Sessions {
    /// Returns the ID of a login's session, which is `new_id` unless it has one.
    pub(super) fn keep(
        &mut self,
        login: &Credentials,
        new_id: String,
        now_ms: i64,
        expires_ms: i64,
    ) -> String {
        self.0.retain(|_, session| now_ms < session.1);
        let known = self.0.iter().find(|(_, session)| session.0 == *login);
        let id = known.map_or(new_id, |(id, _)| id.clone());
        self.0.insert(id.clone(), (login.clone(), expires_ms));
        if self.0.len() > SESSIONS_MAX {
            let first = self.0.iter().min_by_key(|(_, session)| session.1);
            let first = first.map(|(id, _)| id.clone()).unwrap_or_default();
            self.0.remove(&first);
        }
        id
    }

    pub(super) fn login(&self, id: &str) -> Option<Credentials> {
        self.0.get(id).map(|session| session.0.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_password_does_not_revive_the_tokens_of_the_old_one() {
        let [old, new] = ["ann:old", "ann:new"].map(|it| Credentials::parse(it).unwrap());
        let mut sessions = Sessions::default();
        assert_eq!(sessions.keep(&old, "a".to_owned(), 0, 10), "a");
        assert_eq!(sessions.keep(&old, "b".to_owned(), 5, 15), "a");
        assert_eq!(sessions.keep(&new, "c".to_owned(), 12, 22), "c");
        assert_eq!(sessions.login("a"), Some(old));
        assert_eq!(sessions.keep(&new, "d".to_owned(), 15, 25), "c");
        assert_eq!(sessions.login("a"), None);
    }
}
