//! KafkaUser: credentials in a Secret, and the user's password, ACLs and quotas in the cluster.
//!
//! A resource owns two principals, `NAME` and `CN=NAME`. Its authentication decides which of them
//! gets the ACLs and quotas; the other has none. The principals of nodes and of the operator have an
//! organization, which no name of a resource can express.

pub mod acl;
pub mod calls;
mod secret;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use self::acl::Acl;
use self::calls::{Alter, Change, Describe, User};
use crate::cluster::Cluster;
use crate::kinds::{KindInfo, SECRET};
use crate::pod::Metadata;
use crate::{
    Controller, Field, Kind, Object, Pass, Reader, Step, Stop, finalizers, json, labels, outage,
};

pub const KIND: Kind = &KindInfo::strimzi("KafkaUser", "kafkausers");
pub const CONTROLLER: Controller = Controller { batch: 100, ..Controller::new(KIND, reconcile) };
pub const FINALIZER: &str = "ottla.io/user";

/// The annotation of a user's Secret that tells which password the cluster has, since a cluster
/// cannot be asked.
const PASSWORD_APPLIED: &str = "ottla.io/password-applied";
/// The limit of X.509.
const COMMON_NAME_MAX: usize = 64;
/// The fields of `quotas`, with their names in Kafka.
const QUOTAS: [(&str, &str); 4] = [
    ("producerByteRate", "producer_byte_rate"),
    ("consumerByteRate", "consumer_byte_rate"),
    ("requestPercentage", "request_percentage"),
    ("controllerMutationRate", "controller_mutation_rate"),
];

enum Authentication {
    None,
    /// With the Secret and the key that hold the password, unless it is generated.
    Scram(Option<(String, String)>),
    /// With the days of validity and renewal, unless they are those of the clients CA.
    Tls(Option<(i64, i64)>),
    TlsExternal,
}

struct Spec {
    authentication: Authentication,
    acls: BTreeSet<Acl>,
    quotas: BTreeMap<String, f64>,
    template: Metadata,
}

impl Spec {
    fn read(pass: &Pass<'_>, cluster: Cluster<'_>) -> Step<Self> {
        let reader = Reader::new(pass.object.spec());
        // A misspelt field would remove a password, a denial or a quota.
        let spec = reader.root().strict();
        let authorization = spec.get("authorization");
        authorization.get("type").one_of(&["simple"]);
        let acls = acl::read(&authorization.get("acls"));
        if !acls.is_empty() && !cluster.has_authorization() {
            let kafka = cluster.kafka.name();
            authorization.error(format!("needs spec.kafka.authorization in Kafka {kafka}"));
        }
        let found = Self {
            authentication: read_authentication(pass, &spec.get("authentication")),
            acls,
            quotas: read_quotas(&spec.get("quotas")),
            template: Metadata::of_template(&spec.get("template").get("secret")),
        };
        pass.accept(&reader).map(|()| found)
    }
}

fn read_authentication(pass: &Pass<'_>, field: &Field<'_>) -> Authentication {
    if !field.is_set() {
        return Authentication::None;
    }
    match field.get("type").required().one_of(&["tls", "tls-external", "scram-sha-512"]) {
        Some("tls") => {
            if pass.name().len() > COMMON_NAME_MAX {
                field.error(format!("tls needs a name of at most {COMMON_NAME_MAX} characters"));
            }
            let days = ["validityDays", "renewalDays"].map(|name| field.get(name).int(1..=36_500));
            match days {
                [None, None] => {}
                [Some(validity), Some(renewal)] if renewal < validity => {}
                _ => field.error("needs both validityDays and a smaller renewalDays, or neither"),
            }
            Authentication::Tls(days[0].zip(days[1]))
        }
        Some("scram-sha-512") if field.get("password").is_set() => {
            let source = field.get("password").get("valueFrom").get("secretKeyRef");
            source.get("optional").ignore("the Secret must exist");
            let [name, key] = ["name", "key"].map(|name| source.get(name).required().string());
            Authentication::Scram(name.zip(key))
        }
        Some("scram-sha-512") => Authentication::Scram(None),
        Some(_) => Authentication::TlsExternal,
        None => Authentication::None,
    }
}

/// Reads `quotas`, by their names in Kafka.
pub(crate) fn read_quotas(quotas: &Field<'_>) -> BTreeMap<String, f64> {
    let quota = |(field, name): (&str, &str)| {
        let field = quotas.get(field);
        let value = field.float()?;
        if value <= 0.0 {
            field.error("must be positive");
        }
        Some((name.to_owned(), value))
    };
    QUOTAS.into_iter().filter_map(quota).collect()
}

fn reconcile(pass: &Pass<'_>) -> Step {
    let Some(cluster) = finalizers::cluster(pass)? else { return Ok(()) };
    let describe = Describe {
        cluster: cluster.reference(),
        names: vec![pass.name().to_owned(), format!("CN={}", pass.name())],
        has_acls: cluster.has_authorization(),
    };
    if pass.object.is_deleting() {
        for (name, actual) in describe.names.iter().zip(pass.call(&describe)?) {
            alter(pass, cluster, name, changes(&actual, &User::default()))?;
        }
        revoke_certificates(pass, cluster, &describe.names[1])?;
        return pass.set_finalizer(FINALIZER, false);
    }
    let spec = Spec::read(pass, cluster)?;
    let password = store_credentials(pass, cluster, &spec)?;
    pass.set_finalizer(FINALIZER, true)?;
    let has_certificate =
        matches!(spec.authentication, Authentication::Tls(_) | Authentication::TlsExternal);
    let username = &describe.names[usize::from(has_certificate)];
    let wanted = User { acls: spec.acls, quotas: spec.quotas, has_password: password.is_some() };
    let applied = secret::current(pass).zip(password).map(|(secret, password)| {
        let cluster_id = &cluster.kafka.status()["clusterId"];
        (secret, json::hash(&json!([secret.uid(), cluster_id, password])), password)
    });
    let is_current = |(secret, hash, _): &(&Object, String, String)| {
        secret.annotation(PASSWORD_APPLIED) == Some(hash)
    };
    let found = if applied.as_ref().is_none_or(is_current) {
        outage::describe(pass, &describe)?.unwrap_or_default()
    } else {
        pass.call(&describe)?
    };
    for (name, actual) in describe.names.iter().zip(found) {
        if name != username {
            alter(pass, cluster, name, changes(&actual, &User::default()))?;
            continue;
        }
        alter(pass, cluster, name, changes(&actual, &wanted))?;
        // Last, so that nobody logs in before the quotas and denials apply.
        if let Some(applied @ (secret, hash, password)) = &applied {
            if !actual.has_password || !is_current(applied) {
                alter(pass, cluster, name, vec![Change::SetPassword(password.clone())])?;
            }
            pass.patch(secret, json!({"metadata": {"annotations": {PASSWORD_APPLIED: hash}}}))?;
        }
    }
    pass.status("username", username.as_str());
    Ok(())
}

/// Keeps the certificates of a deleted user from logging in as the next user of that name.
fn revoke_certificates(pass: &Pass<'_>, cluster: Cluster<'_>, name: &str) -> Step {
    if pass.object.spec()["authentication"]["type"] != "tls" {
        return Ok(());
    }
    // Kubernetes deletes the Secret only later, and a new user would adopt the revoked certificate.
    if let Some(secret) = secret::current(pass).filter(|secret| pass.owns(secret)) {
        pass.delete(secret)?;
    }
    alter(pass, cluster, name, vec![Change::RevokeCertificates])
}

/// Brings the Secret up to date, and returns the password if the user has one.
fn store_credentials(pass: &Pass<'_>, cluster: Cluster<'_>, spec: &Spec) -> Step<Option<String>> {
    let password = match &spec.authentication {
        Authentication::Scram(source) => {
            Some(secret::store_password(pass, cluster, &spec.template, source.as_ref())?)
        }
        Authentication::Tls(days) => {
            secret::store_certificate(pass, cluster, &spec.template, *days)?;
            None
        }
        Authentication::None | Authentication::TlsExternal => {
            pass.status("secret", Value::Null);
            let own = secret::current(pass).filter(|secret| pass.owns(secret));
            return own.map_or(Ok(()), |secret| pass.delete(secret)).map(|()| None);
        }
    };
    pass.status("secret", pass.name());
    Ok(password)
}

/// Returns what makes `actual` like `wanted`, except for setting a password. New ACLs come before
/// the old ones go, so that neither access nor a denial has a gap.
fn changes(actual: &User, wanted: &User) -> Vec<Change> {
    let removes_password = actual.has_password && !wanted.has_password;
    // Without a password, its ACLs count as those of a deleted user until they are granted again.
    let grants_again = actual.has_password != wanted.has_password;
    let is_added = |acl: &&Acl| grants_again || !actual.acls.contains(*acl);
    let added: Vec<Acl> = wanted.acls.iter().filter(is_added).cloned().collect();
    let removed: Vec<Acl> = actual.acls.difference(&wanted.acls).cloned().collect();
    let quota = |(_, name): (&str, &str)| {
        let value = wanted.quotas.get(name);
        (value != actual.quotas.get(name)).then(|| (name.to_owned(), value.copied()))
    };
    let quotas: Vec<_> = QUOTAS.into_iter().filter_map(quota).collect();
    let changes = [
        removes_password.then_some(Change::RemovePassword),
        (!added.is_empty()).then_some(Change::AddAcls(added)),
        (!removed.is_empty()).then_some(Change::RemoveAcls(removed)),
        (!quotas.is_empty()).then_some(Change::Quotas(quotas)),
    ];
    changes.into_iter().flatten().collect()
}

fn alter(pass: &Pass<'_>, cluster: Cluster<'_>, name: &str, changes: Vec<Change>) -> Step {
    if changes.is_empty() {
        return Ok(());
    }
    pass.call(&Alter { cluster: cluster.reference(), name: name.to_owned(), changes })
}

/// Returns a KafkaUser that the operator creates for another resource.
pub(crate) fn resource(name: &str, cluster: &str, authentication: &str, acls: &[Value]) -> Value {
    json!({
        "metadata": {"name": name, "labels": {labels::CLUSTER: cluster, labels::MANAGED: "true"}},
        "spec": {
            "authentication": {"type": authentication},
            "authorization": (!acls.is_empty()).then(|| json!({"type": "simple", "acls": acls})),
        },
    })
}

/// Stops until a KafkaUser is ready, and returns its Secret.
pub(crate) fn credentials<'a>(pass: &Pass<'a>, user: &Object) -> Step<&'a Object> {
    let secret = pass.get_in(SECRET, user.namespace(), user.name());
    secret.filter(|_| user.is_ready() && user.is_observed()).ok_or_else(|| {
        let condition = user.condition("NotReady").map(|it| json::text(&it["message"]));
        let why = condition.map_or_else(String::new, |message| format!(": {message}"));
        Stop::not_ready("UserNotReady", format!("KafkaUser {} is not ready{why}", user.name()))
    })
}
