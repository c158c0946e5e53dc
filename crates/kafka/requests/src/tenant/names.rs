//! Translates between the names that a tenant uses and those that are stored.

use bytes::{Buf, Bytes};
use metadata::{ResourceType, Tenant};
use wire::{Str, Uuid};

use super::consumer_protocol;

/// The longest string that requests and stored records can hold.
const NAME_BYTES_MAX: usize = i16::MAX as usize;

/// A message, or a part of one, whose names can be mapped. The implementations are generated from
/// the marks in the definitions.
pub trait Mapped {
    /// Returns false if a name is not the tenant's. That name is cleared, and an enclosing list
    /// drops the whole item.
    fn map_names(&mut self, _: Names<'_>) -> bool {
        true
    }
}

/// One direction of the mapping for a tenant. The empty name, which stands for "none" in the
/// protocol, stays empty in both.
#[derive(Clone, Copy, Debug)]
pub struct Names<'a> {
    tenant: &'a Tenant,
    is_request: bool,
}

impl<'a> Names<'a> {
    pub(crate) fn of_request(tenant: &'a Tenant) -> Self {
        Self { tenant, is_request: true }
    }

    pub(crate) fn of_response(tenant: &'a Tenant) -> Self {
        Self { tenant, is_request: false }
    }

    /// Maps a topic, group or transactional id.
    pub(super) fn name(self, name: &mut Str) -> bool {
        self.map(name, Tenant::stored, Tenant::local)
    }

    pub(super) fn user(self, name: &mut Str) -> bool {
        self.map(name, Tenant::stored_user, Tenant::local_user)
    }

    fn map(
        self,
        name: &mut Str,
        stored: fn(&Tenant, &str) -> Str,
        local: for<'b> fn(&Tenant, &'b str) -> Option<&'b str>,
    ) -> bool {
        if name.is_empty() {
            return true;
        }
        let prefix_len = self.tenant.name.len() + 1;
        if self.is_request {
            // A name that is too long becomes empty, which no API accepts.
            let fits = prefix_len + name.len() <= NAME_BYTES_MAX;
            *name = if fits { stored(self.tenant, name) } else { Str::new() };
            return true;
        }
        let is_own = local(self.tenant, name).is_some();
        let mut bytes = std::mem::take(name).into_bytes();
        if is_own {
            bytes.advance(prefix_len);
            *name = Str::from_utf8(bytes).unwrap_or_default();
        }
        is_own
    }

    pub(super) fn config_resource(self, resource_type: i8, name: &mut Str) -> bool {
        match ResourceType::from_code(resource_type) {
            Some(ResourceType::Topic | ResourceType::Group) => self.name(name),
            // The names of brokers are their ids. The other types are closed to tenants.
            _ => true,
        }
    }

    /// Maps the value of a setting that names topics.
    pub(super) fn setting(self, setting: &str, value: &mut Str) -> bool {
        if config::tenant::names_topics(setting) {
            let mut topics: Vec<Str> =
                value.split(',').map(str::trim).map(Str::copy_from).collect();
            topics.retain_mut(|topic| self.name(topic));
            *value = Str::from(topics.iter().map(Str::as_str).collect::<Vec<_>>().join(","));
        }
        true
    }

    /// Removes the prefix from the names in an error message.
    pub(super) fn message(self, text: &mut Str) -> bool {
        if !self.is_request && text.contains(&*self.tenant.name) {
            let is_in_name = |c: char| c.is_ascii_alphanumeric() || "._-/".contains(c);
            let mut mapped = String::with_capacity(text.len());
            for piece in text.split_inclusive(|c| !is_in_name(c)) {
                let word = piece.trim_end_matches(|c| !is_in_name(c) || c == '.');
                let local = self.tenant.local(piece).or_else(|| self.tenant.local_user(piece));
                // A tenant may be called `retention` or `topic`.
                let is_prose = word == &*self.tenant.name || config::tenant::is_setting(word);
                mapped.push_str(local.filter(|_| !is_prose).unwrap_or(piece));
            }
            *text = Str::from(mapped);
        }
        true
    }

    /// Derives a cluster ID per tenant, so that mirrors and other tools can distinguish tenants.
    pub(crate) fn cluster_id(self, id: &mut Str) -> bool {
        if !self.is_request && !id.is_empty() {
            // FNV-1a. The id must never change, so it cannot come from the standard library's hash.
            let bytes = id.bytes().chain([0]).chain(self.tenant.name.bytes()).chain([0; 16]);
            let hash = bytes.fold(0x6c62_272e_07bb_0142_62b8_2175_6295_c58d_u128, |hash, byte| {
                (hash ^ u128::from(byte)).wrapping_mul((1 << 88) | 0x13b)
            });
            // Without the highest bit the text cannot begin with a dash.
            *id = Str::from(Uuid((hash >> 1).to_be_bytes()).to_string());
        }
        true
    }

    pub(super) fn subscription(self, bytes: &mut Bytes) -> bool {
        *bytes = consumer_protocol::map_subscription(bytes, &|topic| self.name(topic));
        true
    }

    pub(super) fn assignment(self, bytes: &mut Bytes) -> bool {
        *bytes = consumer_protocol::map_assignment(bytes, &|topic| self.name(topic));
        true
    }
}

/// Maps a nullable field. One that is not the tenant's becomes null.
pub(super) fn optional<T>(field: &mut Option<T>, map: impl FnOnce(&mut T) -> bool) -> bool {
    let is_own = field.as_mut().is_none_or(map);
    if !is_own {
        *field = None;
    }
    is_own
}

#[cfg(test)]
mod tests {
    use wire::messages::ListGroupsResponse;
    use wire::messages::list_groups_response::ListedGroup;

    use super::*;

    fn tenant(name: &'static str) -> Tenant {
        Tenant { name: name.into(), ..Tenant::default() }
    }

    #[test]
    fn any_name_gets_the_prefix_and_comes_back() {
        let acme = tenant("acme");
        for name in ["t", "acme.t", "other.t", "*", ".", "../t", "é"] {
            let mut mapped = Str::from(name);
            assert!(Names::of_request(&acme).name(&mut mapped));
            assert_eq!(*mapped, format!("acme.{name}"));
            assert!(Names::of_response(&acme).name(&mut mapped));
            assert_eq!(mapped, name);
        }
        let mut too_long = Str::from("x".repeat(NAME_BYTES_MAX - 4));
        Names::of_request(&acme).name(&mut too_long);
        assert_eq!(too_long, "");
    }

    #[test]
    fn a_response_loses_what_is_not_the_tenants() {
        let group = |id| ListedGroup { group_id: Str::from(id), ..ListedGroup::default() };
        let groups = ["g", "acme.g", "acme2.g", "acme.", "acme/g"].map(group).into();
        let mut response = ListGroupsResponse { groups, ..ListGroupsResponse::default() };
        response.map_names(Names::of_response(&tenant("acme")));
        assert_eq!(response.groups, [group("g")]);
    }

    #[test]
    fn messages_lose_the_prefix_but_keep_their_words() {
        for (name, text, expected) in [
            ("acme", "Topic 'acme.acme.t' already exists.", "Topic 'acme.t' already exists."),
            ("acme", "acme.a,acme.b-0 of User:acme/ann.", "a,b-0 of User:ann."),
            ("retention", "retention.ms of retention.t", "retention.ms of t"),
            ("topic", "No such topic. Try topic.t.", "No such topic. Try t."),
        ] {
            let mut text = Str::from(text);
            Names::of_response(&tenant(name)).message(&mut text);
            assert_eq!(text, expected);
        }
    }

    #[test]
    fn settings_that_name_topics_are_mapped() {
        let (acme, mut value) = (tenant("acme"), Str::from("a, other.b"));
        Names::of_request(&acme).setting("queue.topics", &mut value);
        assert_eq!(value, "acme.a,acme.other.b");
        Names::of_response(&acme).setting("queue.topics", &mut value);
        assert_eq!(value, "a,other.b");
    }
}
