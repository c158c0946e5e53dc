//! The principal that the push subscription of a KafkaQueue reads as, unless `ottla.owner` names one.
//!
//! The operator is a super user, so a subscription with its permissions could push any topic. Each queue
//! has a principal of its own instead, which nobody can log in as. It gets its ACLs once, when the
//! subscription becomes its own, so that an administrator can revoke them.

use super::calls::{QueueRef, Settings, Update};
use super::spec::{OWNER, PUSH_URL, is_of_push};
use crate::cluster::{Cluster, OPERATOR_NAME, ORGANIZATION};
use crate::user::acl::Acl;
use crate::user::calls::{Alter, Change};
use crate::{Pass, Step, Stop};

/// The annotation of a Kafka with the accounts that its KafkaQueues may name, separated by commas.
const ALLOWED_OWNERS: &str = "ottla.io/queue-owners";
const PRINCIPAL: &str = "push.principal";
/// The address of a job without a client, for which only the ACLs for all hosts count.
const NO_HOST: &str = "255.255.255.255";

pub(super) struct PushReader<'a> {
    pub(super) cluster: Cluster<'a>,
    pub(super) queue: &'a QueueRef,
    pub(super) topic: &'a str,
}

fn has_principal(settings: &Settings, name: &str) -> bool {
    let principal = settings.get(PRINCIPAL).and_then(Option::as_deref);
    settings.contains_key(PUSH_URL)
        && principal.and_then(|it| it.strip_prefix("User:")) == Some(name)
}

/// Whether an earlier release, or a cluster without authorization, has set up the subscription.
pub(super) fn is_operators(settings: &Settings) -> bool {
    has_principal(settings, &format!("CN={OPERATOR_NAME},O={ORGANIZATION}"))
}

fn owner(settings: &Settings) -> Option<&str> {
    settings.get(OWNER)?.as_deref().map(str::trim).filter(|owner| !owner.is_empty())
}

impl PushReader<'_> {
    /// Stops unless the cluster's owner allows the account that the settings name. The cluster would
    /// accept any, since the operator is a super user.
    pub(super) fn check_owner(&self, wanted: &Settings) -> Step {
        let Some(owner) = owner(wanted) else { return Ok(()) };
        let account = match &self.queue.tenant {
            Some(tenant) => format!("{tenant}/{owner}"),
            None => owner.to_owned(),
        };
        let kafka = self.cluster.kafka;
        let allowed = kafka.annotation(ALLOWED_OWNERS).unwrap_or_default();
        if allowed.split(',').any(|name| name.trim() == account) {
            return Ok(());
        }
        let message = format!(
            "{OWNER} names {account}, which the annotation {ALLOWED_OWNERS} of Kafka {} does not list",
            kafka.name()
        );
        Err(Stop::not_ready("NotAllowed", message))
    }

    /// No KafkaUser can have this name.
    fn name(&self) -> String {
        format!("CN={},OU=KafkaQueue,O={ORGANIZATION}", self.queue.name)
    }

    /// There, the first ACL of a topic would lock out its other readers.
    fn allows_everyone(&self) -> bool {
        let value = &self.cluster.kafka.spec()["kafka"]["config"]["allow.everyone.if.no.acl.found"];
        *value == true || value.as_str().is_some_and(|it| it.trim().eq_ignore_ascii_case("true"))
    }

    fn has_acls(&self) -> bool {
        self.cluster.has_authorization() && !self.allows_everyone() && self.queue.tenant.is_none()
    }

    /// Whether a subscription keeps its principal: the resource leaves it as it is, and it is another
    /// user's, or no ACL can replace the operator's permissions.
    pub(super) fn must_stay(&self, actual: &Settings, changes: &Settings) -> bool {
        actual.contains_key(PRINCIPAL)
            && (self.allows_everyone() || !is_operators(actual))
            && !changes.keys().any(|key| is_of_push(key))
    }

    /// Names this principal in the wanted settings, if they have a subscription without an owner.
    pub(super) fn add_to(&self, wanted: &mut Settings) {
        let has_owner = owner(wanted).is_some();
        if self.cluster.has_authorization() && wanted.contains_key(PUSH_URL) && !has_owner {
            wanted.insert(PRINCIPAL.to_owned(), Some(format!("User:{}", self.name())));
            wanted.insert(format!("{PRINCIPAL}.host"), Some(NO_HOST.to_owned()));
        }
    }

    /// Writes changes of the settings, with those of the ACLs that they need. The principal may read the
    /// topic only if this resource has created it, or if the subscription reads it already.
    pub(super) fn update(
        &self,
        pass: &Pass<'_>,
        actual: &Settings,
        changes: Settings,
        has_created_topic: bool,
    ) -> Step {
        let is_rewritten = changes.keys().any(|key| is_of_push(key));
        let (was_own, is_own) =
            (has_principal(actual, &self.name()), has_principal(&changes, &self.name()));
        if is_own && !was_own {
            let with_topic = has_created_topic || is_operators(actual);
            self.alter(pass, Change::AddAcls(self.acls(with_topic)))?;
        }
        pass.call(&Update { queue: self.queue.clone(), changes })?;
        if was_own && is_rewritten && !is_own { self.revoke(pass) } else { Ok(()) }
    }

    pub(super) fn revoke(&self, pass: &Pass<'_>) -> Step {
        self.alter(pass, Change::RemoveAcls(self.acls(true)))
    }

    fn alter(&self, pass: &Pass<'_>, change: Change) -> Step {
        if !self.has_acls() {
            return Ok(());
        }
        pass.call(&Alter {
            cluster: self.cluster.reference(),
            name: self.name(),
            changes: vec![change],
        })
    }

    fn acls(&self, with_topic: bool) -> Vec<Acl> {
        let read = |resource: &str, name: &str| Acl {
            permission: "allow".to_owned(),
            operation: "Read".to_owned(),
            resource: resource.to_owned(),
            pattern: "literal".to_owned(),
            name: name.to_owned(),
            host: "*".to_owned(),
        };
        let mut acls = vec![read("group", &self.queue.name)];
        acls.extend(with_topic.then(|| read("topic", self.topic)));
        acls
    }
}
