//! Loads who is in which group. Names of users are compared without regard to case, as LDAP does.

use std::collections::HashMap;

use crate::client::{LdapClient, LdapError};
use crate::settings::{Mode, Settings};

/// The names of the groups, by the lower-case name of the user.
pub(crate) type Memberships = HashMap<String, Vec<String>>;

pub(crate) async fn load(
    client: &dyn LdapClient,
    settings: &Settings,
) -> Result<Memberships, LdapError> {
    let mut memberships = Memberships::new();
    let mut add = |user: &str, groups: &[String]| {
        if !groups.is_empty() {
            memberships.entry(user.to_lowercase()).or_default().extend_from_slice(groups);
        }
    };
    let Settings { users, groups, mode, .. } = settings;
    match mode {
        Mode::None => {}
        Mode::Users => {
            for entry in client.search(&users.with_links()).await? {
                let groups = users.links.names(&entry)?;
                users.name.names(&entry)?.iter().for_each(|user| add(user, &groups));
            }
        }
        Mode::Groups => {
            let mut by_dn = None;
            for entry in client.search(&groups.with_links()).await? {
                let names = groups.name.names(&entry)?;
                for member in groups.links.names(&entry)? {
                    if groups.links.pattern.is_some() || !member.contains('=') {
                        add(&member, &names);
                        continue;
                    }
                    let known = match &mut by_dn {
                        Some(known) => known,
                        None => by_dn.insert(users_by_dn(client, settings).await?),
                    };
                    let users = known.get(&normalized(&member)).into_iter().flatten();
                    users.for_each(|user| add(user, &names));
                }
            }
        }
    }
    for groups in memberships.values_mut() {
        groups.sort_unstable();
        groups.dedup();
    }
    Ok(memberships)
}

async fn users_by_dn(
    client: &dyn LdapClient,
    settings: &Settings,
) -> Result<HashMap<String, Vec<String>>, LdapError> {
    let entries = client.search(&settings.users.names("")).await?;
    entries.iter().map(|it| Ok((normalized(&it.dn), settings.users.name.names(it)?))).collect()
}

/// A DN in lower case, and without spaces around its separators.
fn normalized(dn: &str) -> String {
    let parts = dn.split_inclusive([',', '=']).map(|part| match part.strip_suffix([',', '=']) {
        Some(text) => [text.trim(), &part[text.len()..]].concat(),
        None => part.trim().to_owned(),
    });
    parts.collect::<String>().to_lowercase()
}
