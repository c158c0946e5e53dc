//! What the user who sends a request may do with connectors.

use client_core::{Cluster, OwnerError, UserLogin};
use connector::Settings;
use security::{Operation, Owner, ServiceResource, Source};
use web::Method;

use crate::Properties;
use crate::error::ApiError;
use crate::herder::Herder;
use crate::owner::{OF_NODE, OWNER, OWNER_ID};
use crate::tenancy::SafeSettings;

/// Every operation, as a bit field.
pub(crate) const ALL: i32 = -1;

/// The user who sends a request.
#[derive(Clone, Debug)]
pub struct Caller {
    pub login: UserLogin,
    /// A client with that login.
    pub cluster: Cluster,
    /// The user's authorized operations on the cluster, or on its tenant.
    pub on_cluster: i32,
    /// What a user who is no administrator may configure.
    pub safe: SafeSettings,
}

/// What a request needs on its connector, by the path below that. An unlisted one needs the most.
pub(crate) fn operation(method: &Method, rest: &[&str], exists: bool) -> Operation {
    match (method.as_str(), rest) {
        ("GET" | "HEAD", ["status" | "topics"] | ["tasks", _, "status"]) => Operation::Describe,
        ("GET" | "HEAD", _) => Operation::DescribeConfigs,
        ("DELETE", [] | ["slots"]) => Operation::Delete,
        ("PUT", ["config" | "sql-sink"]) if !exists => Operation::Create,
        (_, [.., "pause" | "resume" | "stop" | "restart" | "reset"]) => Operation::Alter,
        _ => Operation::AlterConfigs,
    }
}

/// The operations on a connector that need no ACL of its own, as a bit field. `is_own` says that it is
/// a tenant's connector whose owner the user may act as.
pub(crate) fn implied_operations(on_cluster: &dyn Fn(Operation) -> bool, is_own: bool) -> i32 {
    if is_own || on_cluster(Operation::Alter) {
        return ALL;
    }
    i32::from(on_cluster(Operation::Describe)) << Operation::Describe.code()
}

pub(crate) fn denied(operation: Operation, name: &str) -> ApiError {
    ApiError::new(403, format!("User is denied operation {operation:?} on connector '{name}'"))
}

pub(crate) fn owner_of(herder: &Herder, config: &Properties) -> Option<Owner> {
    herder.worker().settings().owner(|name| config.get(name).map(String::as_str)).ok()?
}

impl Caller {
    /// Whether the user manages all connectors of the cluster, or of its tenant.
    pub fn is_administrator(&self) -> bool {
        Operation::Alter.is_in(self.on_cluster)
    }

    fn is_of_tenant(&self) -> bool {
        self.cluster.known_tenant().is_some()
    }

    fn name(&self) -> &str {
        self.cluster.known_tenant_user().unwrap_or(&self.login.name)
    }

    /// Checks what the path of a request decides.
    pub(super) async fn authorize(
        &self,
        herder: &Herder,
        method: &Method,
        path: &[String],
    ) -> Result<(), ApiError> {
        let path: Vec<&str> = path.iter().map(String::as_str).collect();
        let needed = match path[..] {
            ["connectors", name, ref rest @ ..] => {
                let operation = operation(method, rest, herder.existing(name).is_ok());
                return self.require(herder, operation, name).await;
            }
            ["admin", ..] if self.is_of_tenant() => {
                return Err(ApiError::new(403, "the node's loggers are not available to tenants"));
            }
            [] | ["" | "health" | "connectors" | "services"] | ["connector-plugins", ..] => {
                return Ok(());
            }
            // Their handlers check the permissions on each connector.
            ["copies"] | ["copies", _] => return Ok(()),
            ["metrics"] => {
                let all = self.operations(herder, &herder.names()).await?;
                if all.iter().all(|it| Operation::Describe.is_in(*it)) {
                    Operation::Describe
                } else {
                    Operation::Alter
                }
            }
            _ => Operation::Alter,
        };
        if needed.is_in(self.on_cluster) {
            return Ok(());
        }
        Err(ApiError::new(403, format!("this requires the {needed:?} permission on the cluster")))
    }

    pub(crate) async fn require(
        &self,
        herder: &Herder,
        operation: Operation,
        name: &str,
    ) -> Result<(), ApiError> {
        if self.operations(herder, &[name.to_owned()]).await?.iter().any(|it| operation.is_in(*it))
        {
            return Ok(());
        }
        Err(denied(operation, name))
    }

    /// The user's operations on each connector, which need not exist.
    pub(crate) async fn operations(
        &self,
        herder: &Herder,
        names: &[String],
    ) -> Result<Vec<i32>, ApiError> {
        let asked = names.iter().map(|name| ServiceResource::Connector.acl_name(name)).collect();
        let mut all = Vec::with_capacity(names.len());
        for (name, acls) in names.iter().zip(self.cluster.permissions(asked).await?) {
            let is_own = !self.is_administrator() && self.has_in_tenant(herder, name).await?;
            let implied = implied_operations(&|it| it.is_in(self.on_cluster), is_own);
            all.push((acls.allowed | implied) & !acls.denied);
        }
        Ok(all)
    }

    /// In a tenant, every user may create connectors, and manages those whose owner it may act as.
    async fn has_in_tenant(&self, herder: &Herder, name: &str) -> Result<bool, ApiError> {
        if !self.is_of_tenant() {
            return Ok(false);
        }
        let Ok(config) = herder.existing(name) else { return Ok(true) };
        self.may_act_as_owner(herder, &config).await
    }

    /// Whether the user had a permission on a deleted connector. Its name is free for every user of
    /// a tenant, but what it has left is not.
    pub(super) async fn may_on_deleted(
        &self,
        herder: &Herder,
        operation: Operation,
        name: &str,
        config: &Properties,
    ) -> Result<bool, ApiError> {
        // The path of the request has decided for these users.
        if !self.is_of_tenant() || self.is_administrator() {
            return Ok(true);
        }
        let acls =
            self.cluster.permissions(vec![ServiceResource::Connector.acl_name(name)]).await?;
        if acls.iter().any(|it| operation.is_in(it.allowed)) {
            return Ok(true);
        }
        self.may_act_as_owner(herder, config).await
    }

    async fn may_act_as_owner(
        &self,
        herder: &Herder,
        config: &Properties,
    ) -> Result<bool, ApiError> {
        let Some((owner, name)) = owner_of(herder, config).zip(config.get(OWNER)) else {
            return Ok(false);
        };
        if owner.is(&self.login.owner()) {
            return Ok(true);
        }
        // Asked in this way first, a list causes no denials in the audit log.
        let acls =
            self.cluster.permissions(vec![ServiceResource::ServiceAccount.acl_name(name)]).await?;
        if !acls.iter().any(|it| Operation::Read.is_in(it.allowed)) {
            return Ok(false);
        }
        match self.cluster.service_account(name).await {
            Err(OwnerError::Brokers(error)) => Err(error.into()),
            account => Ok(account.is_ok_and(|it| owner.is(&it))),
        }
    }

    /// Checks a request to validate or test settings, which connects to what they name.
    pub(super) async fn check_trial(
        &self,
        herder: &Herder,
        config: &Properties,
    ) -> Result<(), ApiError> {
        if self.is_administrator() || self.is_of_tenant() {
            return Ok(());
        }
        let name = config.get("name").map_or("", String::as_str);
        let operation = operation(&Method::PUT, &["config"], herder.existing(name).is_ok());
        self.require(herder, operation, name).await?;
        self.check_settings(herder, config)
    }

    /// A tenant's worker checks the settings of all its users by itself.
    pub(crate) fn check_settings(
        &self,
        herder: &Herder,
        config: &Properties,
    ) -> Result<(), ApiError> {
        if self.is_administrator() || self.is_of_tenant() {
            return Ok(());
        }
        let plugin = herder
            .plugin(config)
            .ok_or_else(|| ApiError::bad("connector.class is missing or unknown"))?;
        let checked =
            self.safe.check(herder.worker().catalogue(), plugin, &Settings::from_iter(config));
        checked.map_err(|error| {
            let rule =
                "without Alter on the cluster, a user has the plugins and settings of a tenant";
            ApiError::new(403, format!("{rule}: {error}"))
        })
    }

    /// Gives a config its owner: the one that it names, or else the `previous` one, or the caller. Only
    /// an administrator outside tenants may leave a connector without one.
    pub(crate) async fn set_owner(
        &self,
        herder: &Herder,
        config: &mut Properties,
        previous: Option<&Properties>,
    ) -> Result<(), ApiError> {
        let is_kept = |it: &&Properties| {
            !config.contains_key(OWNER)
                || [OWNER, OWNER_ID].iter().all(|key| config.get(*key) == it.get(*key))
        };
        let kept = previous.filter(is_kept).and_then(|it| owner_of(herder, it).zip(it.get(OWNER)));
        let name =
            match config.get(OWNER).or_else(|| kept.as_ref().map(|it| it.1)).map(String::as_str) {
                None | Some("") if self.is_administrator() && !self.is_of_tenant() => {
                    config.shift_remove(OWNER_ID);
                    if herder.worker().settings().owner_without_login.is_some() {
                        config.insert(OWNER_ID.to_owned(), OF_NODE.to_owned());
                    }
                    return Ok(());
                }
                None if previous.is_some() => {
                    return Err(ApiError::new(
                        403,
                        format!(
                            "the connector has the node's permissions; set {OWNER} to change it"
                        ),
                    ));
                }
                name => name.unwrap_or_else(|| self.name()).to_owned(),
            };
        let owner = self.resolve(&name).await?;
        if kept.is_some_and(|(kept, _)| !kept.is(&owner)) {
            return Err(ApiError::bad(format!(
                "the connector's owner {name} was deleted; to give the connector to the new user of \
                 that name, set {OWNER} without {OWNER_ID}"
            )));
        }
        web::audit::detail("owner", owner.name);
        config.extend([(OWNER.to_owned(), name), (OWNER_ID.to_owned(), owner.identity)]);
        Ok(())
    }

    async fn resolve(&self, name: &str) -> Result<Owner, ApiError> {
        if name != self.name() {
            return self.cluster.service_account(name).await.map_err(|error| match error {
                OwnerError::Denied(_) => ApiError::new(403, error.to_string()),
                OwnerError::Unknown(_) => ApiError::bad(format!("{OWNER}: {name} does not exist")),
                OwnerError::Brokers(error) => error.into(),
            });
        }
        if self.login.source.as_deref() == Some(Source::Token.name()) {
            return Err(ApiError::bad(format!(
                "the permissions of {name} end with its token; set {OWNER} to a service account"
            )));
        }
        Ok(self.login.owner())
    }
}
