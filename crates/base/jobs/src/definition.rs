//! What the metadata says about a job: that it exists, where it runs, and whose it is.

use budget::{JobId, Service};
use client_core::Placement;
use metadata::{ConfigMap, Image, Tenant, TenantState};
use requests::{JobDenial, Owner, Resource};
use system_topics::jobs::{JobKind, JobResource};
use wire::Str;

use crate::{Endpoint, Halt, Host, JobStatus};

/// A topic or group whose settings define a job.
pub struct Definition<'a> {
    kind: &'static JobKind,
    pub image: &'a Image,
    /// The stored name.
    pub name: &'a Str,
    pub settings: &'a ConfigMap,
    pub tenant: Option<&'a Tenant>,
}

/// The active broker that runs the job with this stored name.
pub fn placement(image: &Image, name: &str) -> Option<i32> {
    place(image, name, |_| true)
}

/// The same for a job that a broker cannot run if it lacks a [need](config::cluster::need). If all of
/// them lack it, one still gets the job, so that it can say why the job does not run.
pub fn placement_needing(image: &Image, name: &str, need: &str) -> Option<i32> {
    place(image, name, |id| !image.lacks(id, need)).or_else(|| placement(image, name))
}

fn place(image: &Image, name: &str, is_able: impl Fn(i32) -> bool) -> Option<i32> {
    let active = image.cluster.brokers.values().filter(|it| it.is_active() && is_able(it.id));
    Placement::by_key(active.map(|broker| broker.id).collect(), name).owner()
}

impl<'a> Definition<'a> {
    /// Returns the jobs of a kind, sorted by name. A deleted tenant has none.
    pub fn all(kind: &'static JobKind, image: &'a Image) -> Vec<Self> {
        let resources = image.configs.of_jobs(kind);
        let resources = resources.filter(|it| !system_topics::appending::is_temporary(it.0));
        resources.filter_map(|(name, settings)| Self::of(kind, image, name, settings)).collect()
    }

    fn of(
        kind: &'static JobKind,
        image: &'a Image,
        name: &'a Str,
        settings: &'a ConfigMap,
    ) -> Option<Self> {
        let mut job = Self { kind, image, name, settings, tenant: None };
        job.text(kind.enabled_by).filter(|it| !it.eq_ignore_ascii_case("false"))?;
        job.tenant = kind.tenant_limit.and_then(|_| image.tenants.owner(name)).map(|it| &**it);
        job.tenant.is_none_or(|it| it.state != TenantState::Deleted).then_some(job)
    }

    /// The value of a setting unless it is empty, trimmed as its validation does.
    pub fn text(&self, setting: &str) -> Option<&'a str> {
        Some(self.settings.get(setting)?.trim_matches(|c| c <= ' ')).filter(|it| !it.is_empty())
    }

    /// The topic that the job reads.
    pub fn topic(&self) -> Result<&'a str, Halt> {
        match self.kind.resource {
            JobResource::Topic => Ok(self.name.as_str()),
            JobResource::Group { topic } => self.text(topic).ok_or_else(|| invalid(topic)),
        }
    }

    fn group(&self) -> Option<&'a str> {
        (self.kind.resource != JobResource::Topic).then_some(self.name.as_str())
    }

    /// Its name in the memory pool.
    pub fn id(&self, service: Service) -> JobId {
        JobId::new(service, self.tenant.map(|it| it.name.as_str()), self.local_name())
    }

    fn local_name(&self) -> &'a str {
        let name = self.name.as_str();
        self.tenant.and_then(|it| it.local(name)).unwrap_or(name)
    }

    pub(crate) fn resource(&self) -> Resource<'a> {
        let name = self.name.as_str();
        self.group().map_or(Resource::Topic(name), Resource::Group)
    }

    /// Checks the owner's permissions as they are now.
    pub(crate) fn check_owner(&self, host: &dyn Host) -> Result<(), Halt> {
        let JobKind { owner: settings, enabled_by, .. } = *self.kind;
        let deleted = || {
            let name = settings[0];
            format!("its owner ({name}) was deleted; set {enabled_by} again to take it over")
        };
        let [principal, address, identity] = settings.map(|name| self.text(name));
        let principal = principal.ok_or_else(|| Halt::Blocked(deleted()))?;
        let name = principal.strip_prefix("User:").ok_or_else(|| invalid(settings[0]))?;
        let owner = Owner::new(name, identity.unwrap_or_default());
        let address = address.and_then(|it| it.parse().ok()).ok_or_else(|| invalid(settings[1]))?;
        let group = self.group().map(|it| ("group", Resource::Group(it)));
        for (word, resource) in [("topic", Resource::Topic(self.topic()?))].into_iter().chain(group)
        {
            let Err(denial) = host.check_read((&owner, address), resource) else { continue };
            return Err(Halt::Blocked(match denial {
                JobDenial::Denied if group.is_some() => {
                    format!("{principal} is denied Read on {word} {}", resource.name())
                }
                JobDenial::Denied => format!(
                    "its owner {principal} is denied Read on the topic; grant that, or set {} to a \
                     service account that has it",
                    Owner::SETTING
                ),
                JobDenial::OwnerDeleted => deleted(),
                JobDenial::OwnerDisabled => format!("its owner {principal} is disabled"),
                JobDenial::Undecided => format!("the groups of {principal} are not known now"),
            }));
        }
        Ok(())
    }

    /// Adds what every broker knows of the job.
    pub(crate) fn describe(&self, health: JobStatus) -> JobStatus {
        let topic = self.topic().ok().map(|it| Endpoint::Topic(it.to_owned()));
        let group = self.group().map(|it| Endpoint::Group(it.to_owned()));
        JobStatus {
            kind: self.kind.name.to_owned(),
            tenant: self.tenant.map(|it| it.name.to_string()),
            name: self.local_name().to_owned(),
            owner: self.text(self.kind.owner[0]).map(str::to_owned),
            reads: topic.into_iter().chain(group).collect(),
            ..health
        }
    }
}

fn invalid(setting: &str) -> Halt {
    Halt::Blocked(format!("{setting} is missing or invalid"))
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;
    use std::sync::Arc;

    use client_core::{BoxFuture, ClientConfig};
    use config::ServerConfig;
    use system_topics::jobs::ICEBERG_TABLE;

    use super::*;
    use crate::Permit;

    /// Only the user `ann` with the ID 1 may read, and only from loopback.
    struct OnlyAnn;

    impl Host for OnlyAnn {
        fn state(&self) -> Option<(Arc<Image>, Arc<ServerConfig>)> {
            None
        }

        fn check_read(&self, owner: (&Owner, IpAddr), _: Resource<'_>) -> Result<(), JobDenial> {
            let is_allowed = owner.0.is(&Owner::new("ann", "1")) && owner.1.is_loopback();
            if is_allowed { Ok(()) } else { Err(JobDenial::Denied) }
        }

        fn admit(&self, _: &str) -> Result<Permit, Halt> {
            Ok(Box::new(()))
        }

        fn client(&self) -> BoxFuture<'_, Result<ClientConfig, Halt>> {
            Box::pin(std::future::pending())
        }
    }

    #[test]
    fn a_table_has_the_permissions_of_its_stored_owner() {
        let (image, topic) = (Image::default(), Str::copy_from("t"));
        for (principal, address, id, is_allowed) in [
            ("User:ann", "127.0.0.1", "1", true),
            ("User:bob", "127.0.0.1", "1", false),
            ("User:ann", "192.0.2.1", "1", false),
            ("User:ann", "127.0.0.1", "2", false),
            ("", "127.0.0.1", "1", false),
        ] {
            let settings = [
                ("iceberg.enable", "true"),
                ("iceberg.principal", principal),
                ("iceberg.principal.host", address),
                ("iceberg.principal.id", id),
            ];
            let settings = ConfigMap::from(
                settings.map(|(name, value)| (Str::copy_from(name), Str::copy_from(value))),
            );
            let table = Definition::of(&ICEBERG_TABLE, &image, &topic, &settings).unwrap();
            assert_eq!(table.check_owner(&OnlyAnn).is_ok(), is_allowed, "{settings:?}");
        }
    }
}
