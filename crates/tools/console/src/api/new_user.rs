//! Creates a user as `ottla user create` does: with ACLs on prefixes, and with client settings.

use client_core::new_user::{
    ClientListener, name_problem, on_prefix, random_password, with_other_brokers,
};
use client_core::{Admin, Error as ClientError};
use security::Operation;
use serde::Deserialize;
use serde_json::{Value, json};
use web::Response;
use wire::{ErrorCode, Str};

use super::authorization::allows;
use super::settings::BROKER_RESOURCE;
use crate::call::{Call, json as answer};
use crate::error::Error;

const PASSWORD_CHARS_MIN: usize = 12;
const PREFIXES_MAX: usize = 100;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewUser {
    name: String,
    /// Generated if it is left out.
    password: Option<String>,
    #[serde(default)]
    prefixes: Vec<String>,
}

impl NewUser {
    fn problem(&self) -> Option<String> {
        if self.password.as_ref().is_some_and(|it| it.chars().count() < PASSWORD_CHARS_MIN) {
            return Some(format!("the password needs at least {PASSWORD_CHARS_MIN} characters"));
        }
        if self.prefixes.len() > PREFIXES_MAX {
            return Some(format!("at most {PREFIXES_MAX} prefixes are allowed"));
        }
        match self.prefixes.iter().find(|it| it.is_empty() || it.contains(['*', '?', ','])) {
            Some(it) => Some(format!("'{it}' is not a valid prefix: it is matched literally")),
            None => name_problem(&self.name),
        }
    }

    /// The password comes last, so that nobody logs in before the ACLs hold.
    async fn store(&self, admin: &Admin, password: &str) -> Result<(), Error> {
        let (user, principal) =
            (Str::copy_from(&self.name), Str::from(format!("User:{}", self.name)));
        if !admin.describe_scram(Some(std::slice::from_ref(&user))).await?.is_empty() {
            return Err(Error::new(409, format!("user {user} already exists")));
        }
        admin.check_user_name(&user).await?;
        let mut acls: Vec<_> =
            self.prefixes.iter().flat_map(|it| on_prefix(it, &principal)).collect();
        // The principal of a tenant's user has the tenant's prefix.
        if admin.cluster().known_tenant().is_none() {
            let super_users = match super_users(admin).await {
                // Creating a user does not need DescribeConfigs.
                Err(error) if error.status == 403 => Vec::new(),
                listed => listed?,
            };
            if super_users.contains(&principal.to_string()) {
                let text = format!("{user} is in super.users, so ACLs would not apply to it");
                return Err(Error::new(409, text));
            }
        }
        let existing = if acls.is_empty() { Vec::new() } else { admin.describe_acls(None).await? };
        // Those that a deleted user has left are granted again, or they would end with the password.
        let mut stored = if acls.is_empty() { Ok(()) } else { admin.add_entered_acls(&acls).await };
        let mut is_rejected = stored.is_err();
        if !is_rejected {
            stored = admin.set_password(&user, password).await;
            // After any other error the user may exist.
            is_rejected = matches!(
                stored,
                Err(ClientError::Refused { code: ErrorCode::PolicyViolation, .. })
            );
        }
        acls.retain(|acl| !existing.contains(acl));
        if is_rejected && !acls.is_empty() {
            // The first error is the one to report.
            _ = admin.delete_all_acls(&acls).await;
        }
        Ok(stored?)
    }
}

/// The principals in the `super.users` of one broker.
pub(super) async fn super_users(admin: &Admin) -> Result<Vec<String>, Error> {
    let id = admin.describe_cluster(false).await?.brokers.first().map(|it| it.broker_id);
    let id = Str::from(id.ok_or_else(|| Error::new(503, "no broker is online"))?.to_string());
    let entries = admin.describe_config_synonyms(BROKER_RESOURCE, &id).await?;
    let users = entries.iter().find(|it| it.name.as_str() == "super.users");
    let users = users.and_then(|it| it.value.as_deref()).unwrap_or_default();
    Ok(users.split(';').map(|user| user.trim().to_owned()).collect())
}

pub(crate) async fn create(mut call: Call) -> Result<Response, Error> {
    let new: NewUser = call.json().await?;
    if !allows(call.cluster().own_cluster_operations().await?, Operation::Alter) {
        return Err(Error::new(403, "This requires the 'alter' permission on the cluster"));
    }
    if call.console.is_of_tenant() && new.name.starts_with('_') {
        return Err(Error::bad_request(
            "names that start with _ are reserved for the tenant's services",
        ));
    }
    if let Some(problem) = new.problem() {
        return Err(Error::bad_request(problem));
    }
    let generated = random_password(call.cluster().env());
    new.store(&call.admin(), new.password.as_ref().unwrap_or(&generated)).await?;
    // A password that the caller chose is not sent back.
    let generated = new.password.is_none().then_some(generated);
    let user = match call.cluster().known_tenant() {
        Some(tenant) => format!("{tenant}/{}", new.name),
        None => new.name,
    };
    answer(&client_settings(&call, &user, generated.as_deref()).await)
}

pub(super) async fn client_settings(call: &Call, user: &str, generated: Option<&str>) -> Value {
    let password = generated.unwrap_or("PASSWORD");
    let mut listener = call.console.settings().client_listener.clone();
    if let Some(listener) = &mut listener {
        if let (None, Some(keys)) = (&listener.authority, &call.console.settings().node_keys) {
            let trusted = &keys.current().trusted;
            *listener =
                ClientListener::new(listener.servers.clone(), &listener.protocol, Some(trusted));
        }
        listener.servers = with_other_brokers(call.cluster(), &listener.servers).await;
    }
    let clients = listener.map(|listener| {
        json!({
            "java": listener.java(user, password),
            "librdkafka": listener.librdkafka(user, password),
            "environment": listener.environment(user, password),
        })
    });
    json!({"user": user, "password": generated, "clients": clients})
}
