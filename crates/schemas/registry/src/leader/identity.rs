//! What registries tell each other in their group.

use serde::{Deserialize, Serialize};
use sorting::SharedSort as _;

use crate::relay;

/// Where a registry is reached, and whether it may write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    version: i32,
    pub(crate) host: String,
    pub(crate) port: u16,
    master_eligibility: bool,
    #[serde(default = "http")]
    pub(crate) scheme: String,
    /// Whether it wrote so far. Newer registries keep who does.
    #[serde(default)]
    leader: bool,
}

fn http() -> String {
    "http".to_owned()
}

impl Identity {
    pub(crate) fn new(scheme: &str, host: &str, port: u16, may_lead: bool) -> Self {
        let (scheme, host) = (scheme.to_owned(), host.to_owned());
        Self { version: 1, host, port, master_eligibility: may_lead, scheme, leader: false }
    }

    pub(super) fn ineligible(&self) -> Self {
        Self { master_eligibility: false, ..self.clone() }
    }

    pub(crate) fn url(&self) -> String {
        format!("{}://{}:{}", self.scheme, self.host, self.port)
    }
}

/// What the group decides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Assignment {
    #[serde(default)]
    version: i32,
    /// 1 if two members have the same address.
    #[serde(default)]
    pub(super) error: i16,
    /// The id of the member that writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) master: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) master_identity: Option<Identity>,
}

impl Assignment {
    /// The member that an encoded assignment elects.
    pub(super) fn leader_in(bytes: &[u8]) -> Option<String> {
        serde_json::from_slice::<Self>(bytes).ok()?.master
    }
}

/// Chooses the member with the lowest address of those that may write; one that says it does so
/// already comes before them. Members that listen on loopback only come last, since Confluent Schema
/// Registry cannot forward to them, and they may share an address.
pub(super) fn elect(members: &[(String, Identity)]) -> Assignment {
    let reachable = members.iter().filter(|(id, _)| !relay::is_used_by(id));
    let mut urls: Vec<String> = reachable.map(|(_, identity)| identity.url()).collect();
    let count = urls.len();
    urls.shared_sort();
    urls.dedup();
    let able = members.iter().filter(|(_, identity)| identity.master_eligibility);
    let leading: Vec<_> = able.clone().filter(|(_, identity)| identity.leader).collect();
    let chosen = match leading[..] {
        [one] => Some(one),
        _ => able.min_by_key(|(id, identity)| (relay::is_used_by(id), identity.url(), id)),
    };
    Assignment {
        version: 1,
        error: i16::from(urls.len() != count),
        master: chosen.map(|(member, _)| member.clone()),
        master_identity: chosen.map(|(_, identity)| identity.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_address_writes() {
        let member = |id: &str, host: &str, may_lead| {
            (id.to_owned(), Identity::new("http", host, 1, may_lead))
        };
        let members = [member("1", "b", true), member("2", "a", false), member("3", "c", true)];
        assert_eq!(elect(&members).master.as_deref(), Some("1"));
        assert_eq!(elect(&members[1..2]).master, None);
        assert_eq!(elect(&[member("1", "b", true), member("2", "b", true)]).error, 1);
        let mut members = members;
        members[2].1.leader = true;
        assert_eq!(elect(&members).master.as_deref(), Some("3"));
    }

    #[test]
    fn a_reachable_member_is_preferred_and_loopback_members_may_share_an_address() {
        let member = |id: &str, host: &str| (id.to_owned(), Identity::new("http", host, 1, true));
        let members =
            [member("r-loopback-2", "a"), member("r-loopback-1", "a"), member("sr-1-x", "z")];
        assert_eq!(elect(&members).master.as_deref(), Some("sr-1-x"));
        let alone = elect(&members[..2]);
        assert_eq!((alone.error, alone.master.as_deref()), (0, Some("r-loopback-1")));
    }

    #[test]
    fn members_of_confluent_are_understood() {
        let text = r#"{"version":1,"host":"a","port":8081,"master_eligibility":true,"scheme":"https","leader":false,"new":1}"#;
        let identity: Identity = serde_json::from_str(text).unwrap();
        assert_eq!(identity.url(), "https://a:8081");
        let text = r#"{"error":0,"master":"m","master_identity":{"host":"a","port":1,"master_eligibility":true,"version":1},"version":1}"#;
        let assignment: Assignment = serde_json::from_str(text).unwrap();
        assert_eq!(assignment.master.as_deref(), Some("m"));
        let written = serde_json::to_string(&Identity::new("http", "a", 8081, true)).unwrap();
        assert_eq!(
            written,
            r#"{"version":1,"host":"a","port":8081,"master_eligibility":true,"scheme":"http","leader":false}"#
        );
    }
}
