//! KafkaTenant: a tenant with its limits and the password of its administrator.

pub mod calls;

use std::collections::BTreeMap;

use config::table;
use config::tenant::STATE;
use serde_json::{Value, json};

use self::calls::{Alter, Create, Delete, Describe, Tenant};
use crate::cluster::Cluster;
use crate::json::{items, text};
use crate::kinds::KindInfo;
use crate::link::calls::Subject;
use crate::link::standby::Standby;
use crate::secret_ref::{self, SecretRef, Secrets};
use crate::{
    Controller, Kind, Pass, Reader, Step, Stop, clients, declared, job_queue, topic, user,
};

pub const KIND: Kind = &KindInfo::ottla("KafkaTenant", "kafkatenants").optional();
pub const CONTROLLER: Controller = Controller {
    batch: 20,
    index: Some(declared::index),
    ..Controller::new(KIND, |pass| declared::reconcile(pass, apply, delete))
};

const PASSWORD_HASH: &str = "passwordHash";

struct Spec {
    name: String,
    settings: BTreeMap<String, String>,
    /// The administrator's stored name.
    login: String,
    password: Option<SecretRef>,
    /// With `None`, a suspension from the command line stays.
    state: Option<&'static str>,
    adopts: bool,
}

impl Spec {
    fn read(pass: &Pass<'_>) -> Step<Self> {
        let reader = Reader::new(pass.object.spec());
        // With a misspelt `config`, the tenant would lose its limits.
        let spec = reader.root().strict();
        declared::read(&spec);
        spec.get("local").bool();
        let (name, admin) = (declared::name(pass.object), spec.get("admin"));
        config::tenant::check_name(name).map_err(Stop::invalid)?;
        let user = admin.get("name").str().unwrap_or("admin");
        let is_legal = |c: char| c.is_ascii_alphanumeric() || ".-_@".contains(c);
        if !user.starts_with(char::is_alphanumeric)
            || !user.chars().all(is_legal)
            || user == "ANONYMOUS"
        {
            admin
                .get("name")
                .error("must begin with a letter or digit, and have only those and . - _ @");
        }
        let mut settings = clients::settings(&spec.get("config"));
        for (key, value) in &settings {
            let field = spec.get("config").get(key);
            match table::find(table::TENANT, key).map(|row| row.parse(value)) {
                _ if key == STATE => field.reject("use spec.suspended"),
                None => field.error("is not a setting of a tenant"),
                Some(Err(error)) => field.error(format!("is invalid: {error}")),
                Some(Ok(_)) => {}
            }
        }
        settings.entry("super.users".to_owned()).or_insert_with(|| format!("User:{user}"));
        let found = Self {
            name: name.to_owned(),
            settings,
            login: format!("{name}/{user}"),
            password: secret_ref::read(&admin.get("passwordSecret")),
            state: spec.get("suspended").bool().map(|it| if it { "suspended" } else { "active" }),
            adopts: spec.get("adopt").bool() == Some(true),
        };
        pass.accept(&reader).map(|()| found)
    }

    fn changes(&self, actual: &Tenant) -> BTreeMap<String, Option<String>> {
        // Without its key, the tenant's new topics would not be encrypted.
        let present = actual.settings.keys().filter(|key| *key != config::ENCRYPTION_KEY);
        let keys = present.chain(self.settings.keys());
        let differing = keys.filter(|key| actual.settings.get(*key) != self.settings.get(*key));
        let state = self.state.filter(|state| *state != actual.state);
        differing
            .map(|key| (key.clone(), self.settings.get(key).cloned()))
            .chain(state.map(|state| (STATE.to_owned(), Some(state.to_owned()))))
            .collect()
    }
}

fn apply(pass: &Pass<'_>, cluster: Cluster<'_>) -> Step {
    let spec = Spec::read(pass)?;
    let name = || spec.name.clone();
    let Some(standby) = Standby::check(pass, cluster, Subject::Tenant(name()))? else {
        return Ok(());
    };
    let tenant = match pass.call(&Describe { cluster: cluster.reference(), name: name() })? {
        Some(tenant) => tenant,
        None if standby.is_free() => {
            check_authorization(cluster)?;
            create(pass, cluster, &spec)?
        }
        None => return Ok(()),
    };
    declared::bind(pass, cluster, &[]);
    let changes = spec.changes(&tenant);
    if !changes.is_empty() {
        pass.call(&Alter { cluster: cluster.reference(), name: name(), changes })?;
    }
    pass.status("state", spec.state.unwrap_or(&tenant.state));
    pass.status("username", spec.login.as_str());
    release_password(pass, cluster, &spec);
    set_password(pass, cluster, &spec)?;
    // Last, so that a tenant that exists can still be suspended.
    check_authorization(cluster)
}

fn check_authorization(cluster: Cluster<'_>) -> Step {
    if cluster.has_authorization() {
        return Ok(());
    }
    let message = format!(
        "Kafka {} needs spec.kafka.authorization, or every client outside a tenant can access this one",
        cluster.kafka.name()
    );
    Err(Stop::not_ready("NoAuthorization", message))
}

/// Reports a password that the resource has set and no longer manages. Clients may still use it.
fn release_password(pass: &Pass<'_>, cluster: Cluster<'_>, spec: &Spec) {
    let old = text(&pass.object.status()["username"]);
    let is_managed = spec.password.is_some() && old == spec.login;
    if !is_managed && !declared::applied(pass, cluster, PASSWORD_HASH).is_null() {
        let message = format!("the password of {old} stays valid until you delete that user");
        pass.event("PasswordRetained", message);
        pass.status(PASSWORD_HASH, Value::Null);
    }
}

fn create(pass: &Pass<'_>, cluster: Cluster<'_>, spec: &Spec) -> Step<Tenant> {
    let super_users = items(&cluster.kafka.spec()["kafka"]["authorization"]["superUsers"]);
    let call = Create {
        cluster: cluster.reference(),
        name: spec.name.clone(),
        settings: spec.settings.clone(),
        adopts: spec.adopts,
        super_users: super_users.iter().map(|name| format!("User:{}", text(name))).collect(),
    };
    if let Some(outsiders) = pass.call(&call)? {
        pass.event("OutsideAccess", format!("existing ACLs give {outsiders} access to the tenant"));
    }
    Ok(Tenant { state: "active".to_owned(), settings: call.settings })
}

fn set_password(pass: &Pass<'_>, cluster: Cluster<'_>, spec: &Spec) -> Step {
    use user::calls::{Alter, Change, Describe};
    let Some(source) = &spec.password else { return Ok(()) };
    let mut secrets = Secrets::default();
    let password = secrets.get(pass, source)?;
    if password.is_empty() {
        return Err(Stop::invalid("the password in spec.admin.passwordSecret is empty"));
    }
    let (hash, name) = (secrets.hash(&json!(spec.login)), spec.login.clone());
    let describe =
        Describe { cluster: cluster.reference(), names: vec![name.clone()], has_acls: false };
    if hash != declared::applied(pass, cluster, PASSWORD_HASH)
        || !pass.call(&describe)?.iter().any(|user| user.has_password)
    {
        let changes = vec![Change::SetPassword(password)];
        pass.call(&Alter { cluster: cluster.reference(), name, changes })?;
    }
    pass.status(PASSWORD_HASH, hash);
    Ok(())
}

fn delete(pass: &Pass<'_>, cluster: Cluster<'_>) -> Step {
    let (name, kafka) = (declared::name(pass.object), cluster.kafka.name());
    if !Standby::check(pass, cluster, Subject::Tenant(name.to_owned()))?
        .is_some_and(|it| it.is_free())
    {
        return Ok(());
    }
    let prefix = format!("{name}.");
    let mut topics = pass.members(topic::KIND, kafka).into_iter();
    let mut queues = pass.members(job_queue::KIND, kafka).into_iter();
    let topic =
        topics.find(|it| topic::is_managed(it) && topic::topic_name(it).starts_with(&prefix));
    if let Some(other) = topic.or_else(|| queues.find(|it| it.spec()["tenant"] == name)) {
        let message =
            format!("{} {} belongs to the tenant; delete it first", other.kind.name, other.name());
        return Err(Stop::not_ready("ResourceConflict", message));
    }
    pass.call(&Delete { cluster: cluster.reference(), name: name.to_owned() })
}
