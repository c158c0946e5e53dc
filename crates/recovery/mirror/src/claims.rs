//! Tells a tool that enforces declared queues and tenants which of them to leave to a link.

use crate::access::Item;
use crate::state::LinkState;
use crate::{Error, LinkOptions, Links};

/// A link that has not ended, and that selects a queue or a tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    pub link: String,
    /// Whether the link has made it, and so reverts other changes. If not, the source may not have it.
    pub is_copied: bool,
}

impl Links {
    /// # Errors
    /// A link has an invalid filter.
    pub fn claim_on_queue(&self, name: &str, topic: &str) -> Result<Option<Claim>, Error> {
        self.claim(&Item::Group(name.to_owned()), |options, state| {
            let follows = match state.topics.get(topic) {
                Some(mirror) => !mirror.has_left(),
                None => options.topics.compile()?.accepts(topic)?,
            };
            let has_group =
                !state.group_has_left(name) && options.groups.compile()?.accepts(name)?;
            Ok(options.services && follows && has_group)
        })
    }

    /// # Errors
    /// A link was deleted meanwhile.
    pub fn claim_on_tenant(&self, name: &str) -> Result<Option<Claim>, Error> {
        let prefix = format!("{name}.");
        self.claim(&Item::Tenant(name.to_owned()), |options, state| {
            let topics: Vec<_> = state.topics.keys().filter(|it| it.starts_with(&prefix)).collect();
            // The link lets go of a tenant when the first of its topics is promoted.
            let follows = topics.iter().all(|topic| state.follows(topic));
            Ok(options.users && follows && (options.is_whole() || !topics.is_empty()))
        })
    }

    fn claim(
        &self,
        item: &Item,
        selects: impl Fn(&LinkOptions, &LinkState) -> Result<bool, Error>,
    ) -> Result<Option<Claim>, Error> {
        let mut claims = Vec::new();
        for report in self.reports().into_iter().filter(|it| !it.phase.has_ended()) {
            let (_, link, state) = self.find(&report.name)?;
            if selects(&link.options, &state)? {
                claims.push(Claim {
                    link: report.name,
                    is_copied: state.copied.contains(&item.key()),
                });
            }
        }
        Ok(claims.into_iter().max_by_key(|claim| claim.is_copied))
    }
}
