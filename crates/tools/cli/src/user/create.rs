//! `ottla user create`.

use client_core::{Error as ClientError, QuotaOp, Revocation};
use kafka_tools::error::Error;
use wire::{ErrorCode, Str};

use super::super::Context;
use super::authorization::Rules;
use super::password::NewPassword;
use super::{authorization, check_not_reserved, has_password, is_super_user, principal, quotas};

/// The permissions and quotas of a new user.
#[derive(Debug, clap::Args)]
pub struct Create {
    /// The name of the user.
    name: String,
    /// The prefix of the topics, groups and transactional IDs that the user may use, without a
    /// wildcard. Can be repeated. Without it or `--like`, the user gets no ACLs.
    #[arg(long, value_name = "TEXT")]
    prefix: Vec<String>,
    /// Copies the ACLs and quotas of another user.
    #[arg(long, value_name = "USER")]
    like: Option<String>,
    /// The produce quota per broker, in bytes per second, such as 10MB.
    #[arg(long, value_name = "BYTES", value_parser = crate::units::size)]
    produce_rate: Option<u64>,
    /// The consume quota per broker, in bytes per second.
    #[arg(long, value_name = "BYTES", value_parser = crate::units::size)]
    consume_rate: Option<u64>,
    /// The request quota: request handling time per broker, as a percentage of one thread.
    #[arg(long, value_name = "PERCENT")]
    request_percentage: Option<f64>,
    /// The controller mutation quota: partitions created or deleted per second.
    #[arg(long, value_name = "PARTITIONS")]
    mutation_rate: Option<f64>,
    /// Writes the client properties to a file that only you can read, instead of printing the
    /// password.
    #[arg(long, value_name = "FILE")]
    save: Option<String>,
}

impl Create {
    /// Creates the user. The password comes last: nobody can log in before permissions and quotas
    /// hold. If the cluster rejects a step, the earlier ones are undone.
    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Error> {
        let name = &self.name;
        check_name(name).map_err(Error::Refused)?;
        self.prefix.iter().try_for_each(|prefix| check_prefix(prefix)).map_err(Error::Refused)?;
        if context.admin.cluster().tenant().await?.is_some() {
            check_not_reserved(name)?;
        }
        if has_password(context, name).await? {
            return Err(Error::Refused(format!(
                "user {name} already exists; to change its password, run `ottla user password {name}`"
            )));
        }
        if is_super_user(context, name).await? {
            return Err(Error::Refused(format!(
                "{name} is in super.users, so ACLs would not apply to it; choose another name"
            )));
        }
        let user = Str::copy_from(name);
        context.admin.check_user_name(&user).await?;
        let known = context.admin.describe_principals(&[(user.clone(), Str::new())]).await?;
        if known.iter().flatten().any(|it| !it.exists && it.has_unknown_groups) {
            context.terminal.print_error(format!(
                "warning: LDAP is unavailable; an LDAP user named {name} would be locked out"
            ));
        }
        let existing = authorization::all(context).await?;
        let (rules, ops) = self.permissions(context, &existing).await?;
        let undo = Undo::of(context, &user, (&existing, &rules), &ops).await?;
        let password = NewPassword::generate(context, name, self.save.as_deref()).await?;
        if let Err(error) = self.grant(context, &rules, ops).await {
            password.discard(context);
            undo.run(context).await;
            return Err(error);
        }
        let activated = password.activate(context).await;
        // After any other error the user may exist.
        if matches!(
            activated,
            Err(Error::Client(ClientError::Refused { code: ErrorCode::PolicyViolation, .. }))
        ) {
            undo.run(context).await;
        }
        activated?;
        warn_of_tenants(context, name, &rules).await;
        if let Some(path) = &self.save {
            context
                .terminal
                .print_error(format!("created user {name}; client properties saved to {path}"));
        }
        let mut revocations = known.iter().flatten().filter_map(Revocation::of);
        if revocations.any(|it| matches!(it, Revocation::Disabled { .. })) {
            context.terminal.print_error(format!(
                "warning: the name {name} is disabled, so the user cannot log in until you run: \
                 ottla user enable {name}"
            ));
        }
        report_other_acls(context, name, &existing, &rules).await
    }

    /// Returns the ACLs and quotas that the user is to get.
    async fn permissions(
        &self,
        context: &Context<'_>,
        existing: &Rules,
    ) -> Result<(Rules, Vec<QuotaOp>), Error> {
        let (mut rules, mut ops, own) = (Vec::new(), self.quotas(), principal(&self.name));
        if let Some(like) = &self.like {
            rules = authorization::of(existing, &principal(like));
            if rules.is_empty() {
                let mut text = format!("{like} has no ACLs to copy");
                if is_super_user(context, like).await? {
                    text += &format!(
                        ": it is in super.users; to change its password, run `ottla user password {like}`"
                    );
                }
                return Err(Error::Refused(text));
            }
            rules.iter_mut().for_each(|(_, rule)| authorization::transfer(rule, &own));
            for (key, value) in quotas(context, &Str::copy_from(like)).await? {
                if !ops.iter().any(|op| op.key == key) {
                    ops.push(QuotaOp { key, value: Some(value) });
                }
            }
        }
        for (pattern, rule) in self.prefix.iter().flat_map(|it| authorization::on_prefix(it, &own))
        {
            client_core::check_entered_acl(&pattern, &rule)?;
            rules.push((pattern, rule));
        }
        Ok((rules, ops))
    }

    async fn grant(
        &self,
        context: &Context<'_>,
        rules: &Rules,
        ops: Vec<QuotaOp>,
    ) -> Result<(), Error> {
        // ACLs first: without an authorizer nothing is left behind.
        authorization::add(context, rules).await?;
        if !ops.is_empty() {
            let entity = vec![(Str::from_static("user"), Some(Str::copy_from(&self.name)))];
            context.admin.alter_quotas(entity, ops).await?;
        }
        Ok(())
    }

    fn quotas(&self) -> Vec<QuotaOp> {
        let given = [
            ("producer_byte_rate", self.produce_rate.map(|rate| rate as f64)),
            ("consumer_byte_rate", self.consume_rate.map(|rate| rate as f64)),
            ("request_percentage", self.request_percentage),
            ("controller_mutation_rate", self.mutation_rate),
        ];
        let given = given.into_iter().filter(|(_, value)| value.is_some());
        given.map(|(key, value)| QuotaOp { key: Str::from_static(key), value }).collect()
    }
}

/// Tells what a new user may do besides `granted`. `before` are all ACLs before its creation.
async fn report_other_acls(
    context: &mut Context<'_>,
    name: &str,
    before: &Rules,
    granted: &Rules,
) -> Result<(), Error> {
    let mut older = authorization::of(before, &principal(name));
    older.retain(|rule| !granted.contains(rule));
    if !older.is_empty() {
        // Those of a deleted user have just ended.
        let remaining = authorization::all(context).await?;
        older.retain(|rule| remaining.contains(rule));
    }
    if !older.is_empty() {
        let resources = authorization::in_words(&older);
        let warning = format!("warning: user {name} also has existing ACLs: {resources}");
        context.terminal.print_error(warning);
    } else if granted.is_empty() {
        let hint = format!("user {name} has no ACLs yet; see `ottla role grant --help`");
        context.terminal.print_error(hint);
    }
    Ok(())
}

/// Takes back the ACLs and quotas that a creation adds. Those that the name already had stay.
struct Undo {
    user: Str,
    rules: Rules,
    quotas: Vec<QuotaOp>,
}

impl Undo {
    async fn of(
        context: &Context<'_>,
        user: &Str,
        (existing, added): (&Rules, &Rules),
        ops: &[QuotaOp],
    ) -> Result<Self, Error> {
        let before = if ops.is_empty() { Vec::new() } else { quotas(context, user).await? };
        let restore = |op: &QuotaOp| QuotaOp {
            key: op.key.clone(),
            value: before.iter().find(|(key, _)| *key == op.key).map(|(_, value)| *value),
        };
        let rules = added.iter().filter(|rule| !existing.contains(rule)).cloned().collect();
        Ok(Self { user: user.clone(), rules, quotas: ops.iter().map(restore).collect() })
    }

    async fn run(self, context: &mut Context<'_>) {
        let Self { user, rules, quotas } = self;
        let mut undone = context.admin.delete_all_acls(&rules).await;
        if undone.is_ok() && !quotas.is_empty() {
            let entity = vec![(Str::from_static("user"), Some(user.clone()))];
            undone = context.admin.alter_quotas(entity, quotas).await;
        }
        // What the cluster refuses to remove, it has also refused to add.
        if undone.is_err_and(|error| !matches!(error, ClientError::Refused { .. })) {
            context.terminal.print_error(format!(
                "warning: ACLs or quotas may be left; run `ottla user delete {user}`"
            ));
        }
    }
}

async fn warn_of_tenants(context: &mut Context<'_>, user: &str, rules: &Rules) {
    if context.admin.cluster().known_tenant().is_some() {
        return;
    }
    let tenants = match client_core::unless_withheld(context.admin.describe_tenants().await) {
        Ok(tenants) => tenants.unwrap_or_default(),
        Err(error) => {
            let text = format!("warning: the access of user {user} to tenants is unknown: {error}");
            return context.terminal.print_error(text);
        }
    };
    for tenant in tenants.iter().filter(|it| it.state != "deleted").map(|it| &it.name) {
        if rules.iter().any(|acl| authorization::opens_tenant(acl, tenant)) {
            context
                .terminal
                .print_error(format!("warning: user {user} has access to tenant {tenant}"));
        }
    }
}

pub(in super::super) fn check_name(name: &str) -> Result<(), String> {
    client_core::new_user::name_problem(name).map_or(Ok(()), Err)
}

/// An ACL matches a prefix literally, so a pattern or a list would match no topic.
fn check_prefix(prefix: &str) -> Result<(), String> {
    let stem = prefix.trim_end_matches('*');
    let reason = if stem.is_empty() {
        "use kafka-acls to grant access to all resources".to_owned()
    } else if stem.contains(',') {
        "repeat --prefix for each one".to_owned()
    } else if stem.contains(['*', '?']) {
        "a prefix has no wildcards".to_owned()
    } else if stem != prefix {
        format!("a prefix has no wildcards; use --prefix {stem}")
    } else {
        return Ok(());
    };
    Err(format!("'{prefix}' is not a valid prefix: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_prefixes_that_mean_something_else_are_rejected() {
        for name in ["*", "ANONYMOUS", "", "a b", "a;b", "a\"b"] {
            assert!(check_name(name).is_err(), "{name}");
        }
        for prefix in ["", "*", "team.*", "*.logs", "a.,b.", "t?"] {
            assert!(check_prefix(prefix).is_err(), "{prefix}");
        }
        assert!(check_prefix("team.*").is_err_and(|error| error.ends_with("--prefix team.")));
        assert_eq!((check_name("ann@example.com"), check_prefix("team.")), (Ok(()), Ok(())));
    }
}
