//! An entry as people see it, without what only its undo needs.

use change_history::{Change, Entry, Target};
use security::{Acl, RoleAssignment, RoleBinding, RoleMember};
use serde::Serialize;
use system_topics::hidden::DISABLED_USER_PREFIX;
use wire::Str;

#[derive(Debug, Serialize)]
pub struct ShownEntry {
    pub id: String,
    pub time_ms: i64,
    pub user: String,
    pub host: String,
    pub client: String,
    pub is_automatic: bool,
    pub is_partial: bool,
    pub summary: String,
    pub changes: Vec<ShownChange>,
}

#[derive(Debug, Serialize)]
pub struct ShownChange {
    pub what: String,
    pub old: Option<String>,
    pub new: Option<String>,
    /// Why the trash cannot bring back a deleted topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unrestorable: Option<&'static str>,
}

impl ShownEntry {
    pub fn of(entry: &Entry) -> Self {
        let (roles, others): (Vec<&Change>, Vec<&Change>) =
            entry.changes.iter().partition(|it| role_acl(it).is_some());
        let mut changes = Vec::new();
        // One request either creates or deletes ACLs.
        if let Some(first) = roles.first() {
            for it in
                RoleAssignment::all(roles.iter().copied().filter_map(role_acl).collect(), |_| false)
            {
                let scope = it.scope.map(|scope| format!(" on {scope}")).unwrap_or_default();
                let what = format!("role {} of {}{scope}", it.role, it.principal);
                changes.push(ShownChange {
                    what,
                    old: first.old.clone(),
                    new: first.new.clone(),
                    unrestorable: None,
                });
            }
        }
        changes.extend(others.into_iter().map(ShownChange::of));
        let mut summary = match entry.changes.first() {
            Some(first) if first.is_restore => format!("restored {}", first.target),
            Some(Change { target: Target::TopicName(topic), old: Some(old), .. }) => {
                format!("renamed topic {old} to {}", topic.name)
            }
            Some(first) if let Some(user) = marked_user(first) => {
                format!("{} user {user}", if first.new.is_some() { "disabled" } else { "enabled" })
            }
            Some(first) if first.skipped_to.is_some() => {
                let skip = changes.first().map(ShownChange::summary).unwrap_or_default();
                format!("{skip}, past removed records")
            }
            _ => changes.first().map(ShownChange::summary).unwrap_or_default(),
        };
        if changes.len() > 1 {
            summary += &format!(", and {} more", changes.len() - 1);
        }
        Self {
            id: entry.id.clone(),
            time_ms: entry.time_ms,
            user: entry.author.user.clone(),
            host: entry.author.host.clone(),
            client: entry.author.client.clone(),
            is_automatic: entry.is_automatic,
            is_partial: entry.is_partial,
            summary,
            changes,
        }
    }

    /// Whether the ID, the user or a changed thing has this text.
    pub fn mentions(&self, text: &str) -> bool {
        self.id == text
            || self.user.contains(text)
            || self.changes.iter().any(|it| it.what.contains(text))
    }
}

/// The longest value in a summary.
const VALUE_BYTES_MAX: usize = 40;

impl ShownChange {
    fn of(change: &Change) -> Self {
        let name = if matches!(change.target, Target::Topic(_)) { "partitions=" } else { "" };
        let [old, new] =
            [&change.old, &change.new].map(|it| it.as_ref().map(|it| format!("{name}{it}")));
        Self { what: change.target.to_string(), old, new, unrestorable: None }
    }

    fn summary(&self) -> String {
        let short = |value: &str| {
            let end = value.floor_char_boundary(VALUE_BYTES_MAX);
            format!("{}{}", &value[..end], if end < value.len() { "..." } else { "" })
        };
        let what = &self.what;
        match (self.old.as_deref().map(short), self.new.as_deref().map(short)) {
            (Some(old), Some(new)) => format!("changed {what} from {old} to {new}"),
            (None, Some(new)) if new != "present" => format!("added {what}: {new}"),
            (None, Some(_)) => format!("added {what}"),
            (_, None) => format!("deleted {what}"),
        }
    }
}

/// The user whom a change disables or enables.
fn marked_user(change: &Change) -> Option<&str> {
    match &change.target {
        Target::Setting { resource_type: 4, name, key } if name.is_empty() => {
            key.strip_prefix(DISABLED_USER_PREFIX)
        }
        _ => None,
    }
}

fn role_acl(change: &Change) -> Option<Acl> {
    let Target::Acl(acl) = &change.target else { return None };
    let acl = Acl {
        resource_type: acl.resource_type,
        resource_name: Str::copy_from(&acl.resource_name),
        pattern_type: acl.pattern_type,
        principal: Str::copy_from(&acl.principal),
        host: Str::copy_from(&acl.host),
        operation: acl.operation,
        permission_type: acl.permission_type,
    };
    let is_of_role = RoleBinding::of(&acl).is_some() || RoleMember::of(&acl).is_some();
    is_of_role.then_some(acl)
}
